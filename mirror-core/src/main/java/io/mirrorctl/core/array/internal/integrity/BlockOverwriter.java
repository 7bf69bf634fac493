package io.mirrorctl.core.array.internal.integrity;

import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;

import com.google.common.collect.Maps;
import io.mirrorctl.core.array.internal.io.MemberWriteDispatcher;
import io.mirrorctl.core.array.internal.io.MirroredWriteOperation;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.bitmap.WriteIntentBitmap;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.block.WriteOption;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.stream.Collectors;

/**
 * Writes the copies that a repair has chosen to the other members.
 *
 * <p>Threading: any thread. The caller must hold the range lock and, if the array is shared, a
 * resync window.
 */
public record BlockOverwriter(
    WriteIntentBitmap bitmap,
    MemberWriteDispatcher writes,
    ChecksumIoInterceptor interceptor,
    ArrayChecksumManager checksums) {

  /** The copies of a range on the members that can read it. */
  record Copies(SectorRange range, Map<MirrorLeg, ByteBuffer> images) {
    /** Returns the range's part of each block that it touches, in ascending order. */
    List<SectorRange> blocks() {
      List<SectorRange> blocks = new ArrayList<>();
      for (long at = range.start(); at < range.end(); at = blocks.getLast().end()) {
        long block = at * SectorRange.SECTOR_BYTES / BLOCK_BYTES;
        blocks.add(ChecksumBlockSectorConverter.sectorsOf(block).intersection(range));
      }
      return blocks;
    }

    /** Returns each member's copy of a part of the range. */
    Map<MirrorLeg, ByteBuffer> of(SectorRange part) {
      int start = (int) (part.startBytes() - range.startBytes());
      return Maps.toMap(
          images.keySet(), leg -> images.get(leg).slice(start, (int) part.lengthBytes()));
    }
  }

  /**
   * The member whose copy of some sectors is kept.
   *
   * @param holders the members that already hold that copy
   */
  record Choice(SectorRange sectors, MirrorLeg source, Set<Member> holders) {
    /** Chooses among the copies of one block. */
    static Choice of(SectorRange block, Map<MirrorLeg, ByteBuffer> copies, MirrorLeg source) {
      return new Choice(
          block,
          source,
          Maps.filterValues(copies, copies.get(source)::equals).keySet().stream()
              .map(MirrorLeg::member)
              .collect(Collectors.toUnmodifiableSet()));
    }

    /** Appends this choice to a list in ascending order, or extends the last choice. */
    void addTo(List<Choice> choices) {
      long start = sectors.start();
      if (!choices.isEmpty()
          && choices.getLast().holders.equals(holders)
          && choices.getLast().sectors.end() == start) {
        start = choices.removeLast().sectors.start();
      }
      choices.add(new Choice(new SectorRange(start, sectors.end()), source, holders));
    }
  }

  /**
   * Writes a copy that matches a valid checksum to the given members, unless they hold it. The
   * write sets no bit in the bitmap, because a crash would then void the proof (invariant I15).
   */
  void writeProven(Copies copies, Choice choice, Collection<MirrorLeg> members) throws IOException {
    SectorRange range = choice.sectors();
    ByteBuffer data = copies.of(range).get(choice.source());
    try {
      for (MirrorLeg leg : members) {
        if (!choice.holders().contains(leg.member())) {
          boolean _ =
              checksums
                  .subsystem()
                  .orElseThrow()
                  .verifier()
                  .rewrite(leg.member(), range, data.duplicate());
        }
      }
    } finally {
      checksums.corruptionReporter().changeCounters().recordChange(range);
    }
  }

  /**
   * Archives the other copies, and writes the chosen one to each writable member that is not known
   * to hold it. Like a client's write, this sets bits in the bitmap and replaces the checksums.
   */
  void write(Copies copies, Choice choice) throws IOException {
    SectorRange range = choice.sectors();
    ByteBuffer data = copies.of(range).get(choice.source());
    copies
        .of(range)
        .forEach((leg, copy) -> {
          if (!choice.holders().contains(leg.member())) {
            checksums
                .damage()
                .discarded()
                .add(
                    new OverwrittenCopyArchiver.Copy(leg.member().uuid(), range, copy.duplicate()));
          }
        });
    bitmap.startWrite(range);
    boolean reachedAllMembers = false;
    try {
      Runnable recordChecksums = interceptor.beforeWrite(range.startBytes(), data);
      // The operation must run even if all members hold the data, because it ends the period of
      // another node that is the sole writer.
      writes
          .newWrite(
              range,
              MirroredWriteOperation.Durability.NONE,
              () -> {},
              leg -> {
                if (!choice.holders().contains(leg.member())) {
                  leg.member().write(range.startBytes(), data.duplicate(), WriteOption.NONE);
                }
              })
          .runUntilAcknowledgeable();
      recordChecksums.run();
      reachedAllMembers = true;
    } finally {
      checksums.corruptionReporter().changeCounters().recordChange(range);
      bitmap.endWrite(range, reachedAllMembers);
    }
  }
}

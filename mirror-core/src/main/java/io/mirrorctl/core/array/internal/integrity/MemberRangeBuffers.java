package io.mirrorctl.core.array.internal.integrity;

import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;

import com.google.common.collect.Maps;
import io.mirrorctl.core.array.internal.io.ReadRepair;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.member.ParallelMemberIo;
import io.mirrorctl.core.array.internal.membership.MemberIoQuiesceGate;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.checksum.BlockChecksums;
import io.mirrorctl.core.format.ChecksumKind;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.SortedMap;
import java.util.TreeMap;
import java.util.concurrent.Executor;

/**
 * In-memory copies (images) of one range, read from each in-sync member. The images are valid until
 * this object is closed. The caller must hold the range lock and a resync window, so that no other
 * node copies or writes the range.
 *
 * <p>Threading: one thread.
 */
public final class MemberRangeBuffers implements AutoCloseable {
  private final AlignedBuffers buffers = AlignedBuffers.shared();
  private final SectorRange range;
  private final Map<MirrorLeg, ByteBuffer> images = new LinkedHashMap<>();
  private final Set<MirrorLeg> substituted = new HashSet<>();
  private boolean isHole;

  private MemberRangeBuffers(SectorRange range) {

    this.range = range;
  }

  /** A reader that loads each member's copy of a range into memory. */
  public record Reader(
      MemberSetManager members, MemberIoQuiesceGate gate, ReadRepair repair, Executor io) {
    /**
     * Reads the range from all members that hold it. Sectors that a member cannot read are repaired
     * from another member, so every image is complete.
     *
     * @param skipsHole whether to return no images if the range is a hole on all members
     */
    public MemberRangeBuffers read(SectorRange range, boolean skipsHole) throws IOException {
      var copies = new MemberRangeBuffers(range);
      boolean read = false;
      try {
        for (ParallelMemberIo.Failure failure : readAll(copies, skipsHole)) {
          copies.substituted.add(failure.leg());
          repair.readInWindow(
              failure, range.startBytes(), copies.images.get(failure.leg()).duplicate());
        }
        read = true;
        return copies;
      } finally {
        if (!read) {
          copies.close();
        }
      }
    }

    private List<ParallelMemberIo.Failure> readAll(MemberRangeBuffers copies, boolean skipsHole)
        throws IOException {
      SectorRange range = copies.range;
      int length = (int) range.lengthBytes();
      gate.enter();
      try {
        List<MirrorLeg> legs =
            members.readable().stream()
                .filter(leg -> leg.member().canRead(range.startBytes(), length))
                .toList();
        copies.isHole =
            skipsHole
                && !legs.isEmpty()
                && legs.stream().allMatch(leg -> ParallelMemberIo.isHole(leg, range));
        if (copies.isHole) {
          return List.of(); // Holes are identical and contain no unreadable sectors.
        }
        for (MirrorLeg leg : legs) {
          copies.images.put(leg, copies.buffers.acquire(length));
        }
        return ParallelMemberIo.run(
            legs,
            leg -> leg.member().read(range.startBytes(), copies.images.get(leg).duplicate()),
            io);
      } finally {
        gate.exit();
      }
    }
  }

  public SectorRange range() {
    return range;
  }

  /**
   * Returns the buffer that holds each member's data. This method returns the original buffers, so
   * any changes that the caller makes affect this object.
   */
  public Map<MirrorLeg, ByteBuffer> images() {
    return Collections.unmodifiableMap(images);
  }

  /** Returns the members that had a read error, so that their images contain data of others. */
  Set<MirrorLeg> substituted() {
    return Collections.unmodifiableSet(substituted);
  }

  public boolean areEqual() {
    return areEqual(List.copyOf(images.values()));
  }

  /**
   * Returns whether all members have the same data for a block, which must lie within the range.
   */
  boolean areEqualAt(long block) {
    return areEqual(images.keySet().stream().map(leg -> blocks(leg, block, 1)).toList());
  }

  private static boolean areEqual(List<ByteBuffer> all) {
    return all.stream().skip(1).allMatch(image -> image.equals(all.getFirst()));
  }

  /**
   * Returns the part of a member's image that holds {@code count} blocks, starting at array block
   * {@code first}.
   */
  ByteBuffer blocks(MirrorLeg leg, long first, int count) {
    return images
        .get(leg)
        .slice((int) (first * BLOCK_BYTES - range.startBytes()), count * BLOCK_BYTES);
  }

  /** Returns the part of a member's image that holds these sectors. */
  ByteBuffer slice(MirrorLeg leg, SectorRange sectors) {
    return images
        .get(leg)
        .slice((int) (sectors.startBytes() - range.startBytes()), (int) sectors.lengthBytes());
  }

  /** Returns each member's copy of a block. */
  Map<MirrorLeg, ByteBuffer> copiesOf(long block) {
    return Maps.toMap(images.keySet(), leg -> blocks(leg, block, 1));
  }

  /**
   * Returns the {@code preferred} member if this object holds its image, and otherwise the first
   * member that has an image.
   */
  MirrorLeg preferredOrFirst(Optional<MirrorLeg> preferred) {
    return images.keySet().stream()
        .filter(leg -> preferred.isPresent() && leg.member() == preferred.get().member())
        .findFirst()
        .orElse(images.keySet().iterator().next());
  }

  /** Returns the ranges in which a member's data differs from the given blocks. */
  List<SectorRange> differingRanges(MirrorLeg leg, Map<Long, ByteBuffer> data) {
    return ChecksumBlockSectorConverter.sectorsWhere(
            range,
            block -> data.containsKey(block) && !data.get(block).equals(blocks(leg, block, 1)))
        .ranges();
  }

  /**
   * Returns whether the range is a hole on all members, in which case this object holds no buffers.
   */
  boolean isHole() {
    return isHole;
  }

  /** Returns the checksums of the whole blocks that are identical on all members. */
  public BlockChecksums commonChecksums(ChecksumKind kind) {
    if (images.isEmpty()) {
      return isHole ? BlockChecksums.ofZeroes(range) : BlockChecksums.none(range);
    }
    BlockChecksums values =
        BlockChecksums.of(kind, range.startBytes(), images.values().iterator().next());
    if (!areEqual()) {
      for (long block = values.firstBlock(); block < values.endBlock(); block++) {
        if (values.get(block) != BlockChecksums.NONE && !areEqualAt(block)) {
          values.set(block, BlockChecksums.NONE);
        }
      }
    }
    return values;
  }

  /** Returns, for each block, the members whose data does not match the given checksums. */
  public SortedMap<Long, List<MirrorLeg>> mismatches(BlockChecksums values) {
    SortedMap<Long, List<MirrorLeg>> wrong = new TreeMap<>();
    if (values.isEmpty()) {
      return wrong;
    }
    images.forEach((leg, image) -> {
      for (long block : values.mismatches(range.startBytes(), image)) {
        wrong.computeIfAbsent(block, _ -> new ArrayList<>()).add(leg);
      }
    });
    return wrong;
  }

  /** Returns whether different copies of a block match its checksum. */
  public boolean isAmbiguous(long block, BlockChecksums values) {
    return !areEqualAt(block)
        && RepairSourceSelector.isAmbiguous(copiesOf(block), values.get(block));
  }

  @Override
  public void close() {
    images.values().forEach(buffers::release);
    images.clear();
  }
}

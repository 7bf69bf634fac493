package io.mirrorctl.core.array.internal.integrity;

import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;

import io.mirrorctl.core.array.internal.integrity.ChecksumStorage.StoredPage;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.member.ParallelMemberIo;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.ChecksumArea;
import io.mirrorctl.core.format.ChecksumCodec.Page;
import java.io.IOException;
import java.util.ArrayList;
import java.util.BitSet;
import java.util.HashMap;
import java.util.List;
import java.util.Map;

/**
 * The rules that save writing the checksum pages of empty space; see docs/protocols/checksums.md.
 * The first page of a group, its <em>leader</em>, lists the pages that describe only zeroes and
 * whose blocks were left blank. A blank block alone means nothing, because a disk may have lost a
 * page.
 */
final class OmittedPages {
  /** The number of blank blocks between two pages that is worth a second request. */
  private static final int MIN_SKIPPED_BLOCKS = 32;

  private OmittedPages() {}

  /**
   * Reads pages without their leaders, and returns {@link Page#OMITTED} for any that may be
   * omitted.
   */
  interface BlockReader {
    List<StoredPage> read(int first, int count) throws IOException;
  }

  /** Reads pages. A blank page is empty unless its leader lists it. */
  static List<StoredPage> read(int first, int count, BlockReader reader) throws IOException {
    List<StoredPage> found = new ArrayList<>(reader.read(first, count));
    Map<Integer, BitSet> lists = new HashMap<>();
    var unlisted = new BitSet();
    for (int i = 0; i < count; i++) {
      if (found.get(i).newest().equals(Page.OMITTED)) {
        int leader = ChecksumArea.leaderOf(first + i);
        BitSet listed = lists.get(leader);
        if (listed == null) {
          StoredPage stored =
              leader >= first ? found.get(leader - first) : reader.read(leader, 1).getFirst();
          listed = stored.newest().omitted();
          lists.put(leader, listed);
        }
        unlisted.set(i, !listed.get(first + i - leader));
      }
    }
    if (!unlisted.isEmpty()) {
      // A page may have been written and removed from its list since its block was read.
      int from = unlisted.nextSetBit(0);
      List<StoredPage> again = reader.read(first + from, unlisted.length() - from);
      unlisted.stream().forEach(i -> found.set(i, emptyIfAbsent(again.get(i - from))));
    }
    return found;
  }

  private static StoredPage emptyIfAbsent(StoredPage page) {
    return page.newest().isAbsent()
        ? new StoredPage(Page.EMPTY, page.isDamaged(), page.readableCopiesDiffer())
        : page;
  }

  /**
   * Replaces adjacent pages of one group and updates their leader, without flushing. Only combined
   * pages are omitted, because the releases that know no lists cannot use those anyway.
   *
   * @param before the pages that the members have now
   */
  static void write(ChecksumStorage storage, int first, List<StoredPage> before, List<Page> pages)
      throws IOException {
    int index = ChecksumArea.leaderOf(first);
    boolean includesLeader = index == first;
    StoredPage stored = includesLeader ? before.getFirst() : storage.readPages(index, 1).getFirst();
    BitSet listed = stored.newest().omitted();
    int start = includesLeader ? 1 : 0;
    List<Page> others = new ArrayList<>();
    for (int i = start; i < pages.size(); i++) {
      Page page = pages.get(i);
      boolean omits =
          page.combined() && page.describesZeroes() && before.get(i).newest().isAbsent();
      listed.set(first + i - index, omits);
      others.add(omits ? Page.OMITTED : page);
    }
    if (!others.isEmpty()) {
      storage.writePages(first + start, others, _ -> true);
    }
    // The leader comes last, so that a concurrent reader finds each page or its entry in the list.
    if (includesLeader || stored.isDamaged() || !listed.equals(stored.newest().omitted())) {
      Page leader = includesLeader ? pages.getFirst() : stored.newest();
      storage.writePages(
          index, List.of(leader.withOmitted(stored.newest().number() + 1, listed)), _ -> true);
    }
  }

  /**
   * Returns the blocks of a write that a member needs. It needs no blank block where it has a hole.
   */
  static BitSet blocksToWrite(MirrorLeg leg, long offset, int count, BitSet blank) {
    var skippable = new BitSet();
    if (!blank.isEmpty()) {
      for (SectorRange hole :
          ParallelMemberIo.holes(
              leg, SectorRange.coveringBytes(offset, (long) count * BLOCK_BYTES))) {
        int from = (int) Math.ceilDiv(hole.startBytes() - offset, BLOCK_BYTES);
        int end = (int) ((hole.startBytes() + hole.lengthBytes() - offset) / BLOCK_BYTES);
        skippable.set(from, Math.max(from, end));
      }
      skippable.and(blank);
    }
    var needed = new BitSet();
    needed.set(0, count);
    for (int from = skippable.nextSetBit(0), end; from >= 0; from = skippable.nextSetBit(end)) {
      end = skippable.nextClearBit(from);
      if (from == 0 || end == count || end - from >= MIN_SKIPPED_BLOCKS) {
        needed.clear(from, end);
      }
    }
    return needed;
  }
}

package io.mirrorctl.core.checksum;

import io.mirrorctl.core.format.ChecksumCodec.Page;
import java.util.Arrays;
import java.util.BitSet;
import org.jspecify.annotations.Nullable;

/**
 * The changes to a checksum page that are not stored on the members yet. Each change either gives a
 * block a new checksum or marks the block as stale. A <em>stale</em> block was written without a
 * known checksum, so its checksum has to be computed from the data. Blocks are identified by their
 * index in the page.
 *
 * <p>Threading: guarded by the lock of {@link ChecksumTable}.
 */
final class PendingChecksumUpdates {
  /** The approximate memory use of an instance that holds no checksums, including its map entry. */
  private static final int BASE_BYTES = 120;

  private static final int BIT_SET_BYTES = 40;

  private int blocks;
  private boolean amendsStoredPage;

  /**
   * The blocks that were written without a known checksum (stale blocks), or null if there are
   * none. Any unstored checksum of a stale block is ignored.
   */
  private @Nullable BitSet stale;

  private long latestDraft;

  /** The indexes of the blocks that have unstored checksums, in ascending order. */
  private short[] indexes = new short[2];

  private int[] values = new int[2];
  private int count;
  private long changeCount;

  /**
   * Creates an instance that holds no checksums.
   *
   * @param blocks the number of blocks in the page
   * @param amends whether the stored page is valid for every block that has no unstored checksum
   */
  PendingChecksumUpdates(int blocks, boolean amends) {
    this.blocks = blocks;
    this.amendsStoredPage = amends;
  }

  /** Returns whether these changes amend the checksum page on disk, rather than replace it. */
  boolean amendsStoredPage() {
    return amendsStoredPage;
  }

  /**
   * Returns whether a complete checksum page can be built. Building one requires either a valid
   * page on disk or a new checksum for every block.
   */
  boolean isComplete() {
    return amendsStoredPage || count == blocks;
  }

  /** Returns a counter that increases whenever a checksum is recorded or invalidated. */
  long changeCount() {
    return changeCount;
  }

  int memoryBytes() {
    int staleBytes = stale == null ? 0 : BIT_SET_BYTES + stale.size() / Byte.SIZE;
    return BASE_BYTES + staleBytes + values.length * (Short.BYTES + Integer.BYTES);
  }

  boolean has(int index) {
    return find(index) >= 0;
  }

  /**
   * Returns a block's pending checksum, which has not been stored yet. Returns {@link
   * BlockChecksums#NONE} if the block is stale, which means that it was written without a known
   * checksum. If the block has no pending checksum, the result is the {@code otherwise} argument.
   */
  int get(int index, int otherwise) {
    if (isStale(index)) {
      return BlockChecksums.NONE;
    }
    int position = find(index);
    return position >= 0 ? values[position] : otherwise;
  }

  void put(int index, int value) {
    changeCount++;
    int position = find(index);
    if (position < 0) {
      position = -position - 1;
      makeRoom(position);
      indexes[position] = (short) index;
    }
    values[position] = value;
    if (stale != null) {
      stale.clear(index);
      stale = stale.isEmpty() ? null : stale;
    }
  }

  /**
   * Marks the blocks from {@code from} (inclusive) to {@code to} (exclusive) as stale, which means
   * that their checksums are unknown.
   */
  void invalidate(int from, int to) {
    changeCount++;
    if (stale == null) {
      stale = new BitSet(blocks);
    }
    stale.set(from, to);
  }

  boolean isStale(int index) {
    return stale != null && stale.get(index);
  }

  /**
   * Returns the next block that was written without a known checksum, or -1 if there is no such
   * block. The search starts at the given index.
   */
  int nextStale(int from) {
    return stale == null ? -1 : stale.nextSetBit(from);
  }

  int unstoredBlocks() {
    return count;
  }

  int staleBlocks() {
    return stale == null ? 0 : stale.cardinality();
  }

  /**
   * Returns whether the checksum page should be stored now. A page is ready to be stored only if it
   * is {@linkplain #isComplete complete}. The page can be stored while some of its blocks are stale
   * and have no checksum, but not if marking blocks as stale is its only change.
   */
  boolean isReadyToStore() {
    return isComplete() && (count > 0 || stale == null);
  }

  /** Discards all unstored checksums and marks their blocks as stale. */
  void invalidateUnstored() {
    for (int position = 0; position < count; position++) {
      invalidate(indexes[position], indexes[position] + 1);
    }
    truncate(0);
  }

  /**
   * Returns the number for a new draft of the checksum page. A draft is a version of the page that
   * has been prepared for writing. The new draft supersedes all earlier drafts.
   */
  long nextDraft() {
    return ++latestDraft;
  }

  /**
   * Records that a draft (version) of the page has been written, and removes the pending checksums
   * that the draft contains. Does nothing if a later draft exists, because the later draft might
   * already have been written to the members.
   */
  void rebase(long draft, Page stored) {
    if (draft != latestDraft) {
      return;
    }
    int remaining = 0;
    for (int position = 0; position < count; position++) {
      if (!isStale(indexes[position]) && values[position] != stored.value(indexes[position])) {
        indexes[remaining] = indexes[position];
        values[remaining++] = values[position];
      }
    }
    truncate(remaining);
    amendsStoredPage = true;
  }

  private void truncate(int remaining) {
    count = remaining;
    indexes = Arrays.copyOf(indexes, Math.max(2, count));
    values = Arrays.copyOf(values, indexes.length);
  }

  /** Sets the number of blocks after the array has grown. */
  void extend(int newBlocks) {
    blocks = newBlocks;
  }

  /**
   * Searches like {@link Arrays#binarySearch}, with fast paths for a full page and for checksums
   * that arrive in block order.
   */
  private int find(int index) {
    if (count == blocks) {
      return index;
    }
    if (count == 0 || indexes[count - 1] < index) {
      return -count - 1;
    }
    return Arrays.binarySearch(indexes, 0, count, (short) index);
  }

  private void makeRoom(int position) {
    if (count == values.length) {
      int capacity = Math.min(blocks, 4 * count);
      indexes = Arrays.copyOf(indexes, capacity);
      values = Arrays.copyOf(values, capacity);
    }
    System.arraycopy(indexes, position, indexes, position + 1, count - position);
    System.arraycopy(values, position, values, position + 1, count - position);
    count++;
  }
}

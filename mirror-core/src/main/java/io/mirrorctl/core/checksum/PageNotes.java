package io.mirrorctl.core.checksum;

import java.util.Arrays;

/**
 * The values that a page on the members does not have yet, by the index of their block in the page.
 *
 * <p>Threading: guarded by the table.
 */
final class PageNotes {
  /** About what one of these and its place in a map take without notes. */
  private static final int OWN_BYTES = 120;

  private final int blocks;
  private final boolean amends;

  /** Rising. */
  private short[] indexes = new short[2];

  private int[] values = new int[2];
  private int count;
  private long changes;

  /**
   * @param blocks how many the page has
   * @param amends whether the page on the members is right for all blocks without a note
   */
  PageNotes(int blocks, boolean amends) {
    this.blocks = blocks;
    this.amends = amends;
  }

  /** Whether the page on the members is right for all blocks without a note. */
  boolean amends() {
    return amends;
  }

  /** Whether a page can be put together that is right for all blocks. */
  boolean isComplete() {
    return amends || count == blocks;
  }

  /** Rises with each note. */
  long changes() {
    return changes;
  }

  int bytes() {
    return OWN_BYTES + values.length * (Short.BYTES + Integer.BYTES);
  }

  boolean has(int index) {
    return find(index) >= 0;
  }

  /** The note of a block, or else this value. */
  int get(int index, int otherwise) {
    int place = find(index);
    return place >= 0 ? values[place] : otherwise;
  }

  void put(int index, int value) {
    changes++;
    int place = find(index);
    if (place < 0) {
      place = -place - 1;
      makeRoom(place);
      indexes[place] = (short) index;
    }
    values[place] = value;
  }

  /** As {@link Arrays#binarySearch}; quick for a full page, and for notes that come in order. */
  private int find(int index) {
    if (count == blocks) {
      return index;
    }
    if (count == 0 || indexes[count - 1] < index) {
      return -count - 1;
    }
    return Arrays.binarySearch(indexes, 0, count, (short) index);
  }

  private void makeRoom(int place) {
    if (count == values.length) {
      int room = Math.min(blocks, 4 * count);
      indexes = Arrays.copyOf(indexes, room);
      values = Arrays.copyOf(values, room);
    }
    System.arraycopy(indexes, place, indexes, place + 1, count - place);
    System.arraycopy(values, place, values, place + 1, count - place);
    count++;
  }
}

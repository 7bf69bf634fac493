package io.mirrorctl.scsi;

import java.nio.ByteBuffer;
import java.util.ArrayDeque;
import java.util.Deque;

/**
 * Which blocks have storage, as the parameter data of GET LBA STATUS. A block of which a part is
 * mapped is mapped.
 */
final class BlockRuns {
  private static final int HEADER = 8;
  private static final int DESCRIPTOR = 16;

  /** However much room an initiator has. */
  private static final int MOST = 1024;

  private static final long LONGEST = 0xffffffffL;
  private static final byte DEALLOCATED = 1;

  /** Adjoining blocks of one kind. */
  private record Run(long first, long end, boolean mapped) {}

  private final int blockSize;
  private final int room;
  private final Deque<Run> runs = new ArrayDeque<>();
  private long end;

  /**
   * @param first block that is asked about
   * @param allocation bytes that the initiator has room for
   */
  BlockRuns(long first, int blockSize, long allocation) {
    this.end = first;
    this.blockSize = blockSize;
    this.room = Math.clamp((allocation - HEADER) / DESCRIPTOR, 1, MOST);
  }

  /** Whether there is room for more, of a unit of so many blocks. */
  boolean wantMore(long blocks) {
    return end < blocks && runs.size() <= room;
  }

  /** Everything up to this offset that was not added yet is mapped. */
  void addMapped(long offset) {
    add(offset / blockSize, true);
  }

  /** A hole that reaches from one offset to the other. */
  void addHole(long from, long to) {
    add(Math.ceilDiv(from, blockSize), true);
    add(to / blockSize, false);
  }

  private void add(long upTo, boolean mapped) {
    if (upTo <= end) {
      return;
    }
    Run last = runs.peekLast();
    if (last != null && last.mapped == mapped) {
      runs.removeLast();
      runs.add(new Run(last.first, upTo, mapped));
    } else {
      runs.add(new Run(end, upTo, mapped));
    }
    end = upTo;
  }

  /** From position 0 to the limit. */
  ByteBuffer encode() {
    ByteBuffer data = ByteBuffer.allocate(HEADER + room * DESCRIPTOR).position(HEADER);
    for (Run run : runs) {
      for (long at = run.first; at < run.end && data.hasRemaining(); at += LONGEST) {
        data.putLong(at).putInt((int) Math.min(LONGEST, run.end - at));
        data.put(run.mapped ? 0 : DEALLOCATED).put(new byte[3]);
      }
    }
    return data.putInt(0, data.position() - Integer.BYTES).flip();
  }
}

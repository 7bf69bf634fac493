package io.mirrorctl.scsi;

import static io.mirrorctl.scsi.Access.READ;
import static io.mirrorctl.scsi.Access.WRITE;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.scsi.protocol.CheckCondition;
import io.mirrorctl.scsi.protocol.Refusal;
import io.mirrorctl.scsi.protocol.ScsiResult;
import io.mirrorctl.scsi.protocol.Sense;
import io.mirrorctl.scsi.protocol.Span;
import io.mirrorctl.scsi.protocol.UnmapList;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.List;

/** Takes blocks back that initiators do not need any more, and reports which have storage. */
final class Provisioning {
  static final List<Opcode> COMMANDS =
      List.of(
          Opcode.of("UNMAP", "42 00 00000000 1f ffff 00", WRITE, Provisioning::unmap)
              .where(UnitShape::thin)
              .listing()
              .taking(task -> task.cdb().u16(7)),
          Opcode.of(
                  "GET LBA STATUS",
                  "9e/12 ffffffffffffffff ffffffff 00 00",
                  READ,
                  Provisioning::status)
              .at(Span.SIXTEEN_FROM));

  private static final int ALLOCATION_AT = 10;

  /** Even where the device has to write the zeroes, so much takes less than a second. */
  private static final int PIECE_BYTES = 32 << 20;

  private Provisioning() {}

  /** The blocks read as zeroes afterwards, whatever the device has a command for. */
  private static ScsiResult unmap(ScsiTask task) throws Refusal, IOException {
    LogicalUnit unit = task.unit();

    UnmapList list = UnmapList.read(task.parameters(), unit.blocks());
    int size = unit.blockSize();
    Medium.inPieces(
        task,
        list.blocks() * size,
        PIECE_BYTES,
        (at, length) ->
            list.part(
                at / size,
                length / size,
                (first, count) ->
                    unit.device().writeZeroes(first * size, count * size, WriteOption.NONE)));
    return ScsiResult.GOOD;
  }

  private static ScsiResult status(ScsiTask task) throws Refusal, IOException {
    LogicalUnit unit = task.unit();
    long all = unit.blocks();
    if (task.first() == all) {
      throw new CheckCondition(Sense.LBA_OUT_OF_RANGE);
    }
    long allocation = task.cdb().u32(ALLOCATION_AT);
    var runs = new BlockRuns(task.first(), unit.blockSize(), allocation);
    if (!unit.shape().thin()) {
      runs.addMapped(all * unit.blockSize());
    }
    for (long at = task.offset(); runs.wantMore(all); ) {
      task.checkGoesOn();
      for (BlockDevice.Extent extent : unit.device().extents(at, all * unit.blockSize() - at)) {
        at += extent.length();
        if (extent.hole()) {
          runs.addHole(at - extent.length(), at);
        } else {
          runs.addMapped(at);
        }
      }
    }
    ByteBuffer data = runs.encode();
    return ScsiResult.of(data, allocation);
  }

  /**
   * Which blocks have storage, as the parameter data of GET LBA STATUS. A block of which a part is
   * mapped is mapped.
   */
  static final class BlockRuns {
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
}

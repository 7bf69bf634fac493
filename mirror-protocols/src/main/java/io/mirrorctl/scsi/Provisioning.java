package io.mirrorctl.scsi;

import static io.mirrorctl.scsi.Access.READ;
import static io.mirrorctl.scsi.Access.WRITE;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.WriteOption;
import java.io.IOException;
import java.nio.ByteBuffer;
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
}

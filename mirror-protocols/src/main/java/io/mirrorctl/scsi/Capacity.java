package io.mirrorctl.scsi;

import static io.mirrorctl.scsi.Access.MEDIUM;

import java.nio.ByteBuffer;
import java.util.List;

/** How large a unit is. */
final class Capacity {
  static final List<Opcode> COMMANDS =
      List.of(
          Opcode.of("READ CAPACITY(10)", "25 00 ffffffff 0000 01 00", MEDIUM, Capacity::ten),
          Opcode.of(
              "READ CAPACITY(16)",
              "9e/10 ffffffffffffffff ffffffff 01 00",
              MEDIUM,
              Capacity::sixteen));

  private Capacity() {}

  private static ScsiResult ten(ScsiTask task) throws CheckCondition {
    if (!task.cdb().has(8, 1) && task.cdb().u32(2) != 0) {
      throw new CheckCondition(Sense.inCdb(2));
    }
    ByteBuffer data = ByteBuffer.allocate(8);
    data.putInt((int) Math.min(task.unit().blocks() - 1, 0xffffffffL));
    data.putInt(task.unit().blockSize());
    return ScsiResult.of(data.flip());
  }

  private static ScsiResult sixteen(ScsiTask task) throws CheckCondition {
    if (!task.cdb().has(14, 1) && task.cdb().u64(2) != 0) {
      throw new CheckCondition(Sense.inCdb(2));
    }
    UnitShape shape = task.unit().shape();
    ByteBuffer data = ByteBuffer.allocate(32);
    data.putLong(task.unit().blocks() - 1).putInt(shape.blockSize()).put((byte) 0);
    data.put((byte) Integer.numberOfTrailingZeros(shape.physicalBlockSize() / shape.blockSize()));
    data.put((byte) (shape.thin() ? 0xc0 : 0));
    return ScsiResult.of(data.clear(), task.cdb().u32(10));
  }
}

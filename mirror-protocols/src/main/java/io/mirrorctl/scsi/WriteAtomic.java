package io.mirrorctl.scsi;

import static io.mirrorctl.scsi.Access.WRITE;

import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import java.io.IOException;
import java.util.List;

/** Writes blocks of which all are there or none, whatever happens. */
final class WriteAtomic {
  static final List<Opcode> COMMANDS =
      List.of(
          Opcode.of(
                  "WRITE ATOMIC(16)",
                  "9c 18 ffffffffffffffff 0000 ffff 1f 00",
                  WRITE,
                  WriteAtomic::write)
              .where(UnitShape::atomic)
              .at(Span.SIXTEEN_SHORT)
              .taking(WriteAtomic::written));

  private WriteAtomic() {}

  private static long written(ScsiTask task) throws CheckCondition {
    if (task.blocks() > BlockLimits.ATOMIC) {
      throw task.wrongLength();
    }
    return task.bytes();
  }

  private static ScsiResult write(ScsiTask task) throws Refusal, IOException {
    if (task.data().limit() != task.bytes()) {
      throw task.wrongLength();
    }
    if (task.blocks() > 0) {
      try {
        task.unit().device().writeAtomically(task.offset(), task.data());
      } catch (DeviceException e) {
        if (e.failure() == IoFailure.NOT_SUPPORTED) { // it was taken away from the array
          throw new CheckCondition(Opcodes.INVALID_OPCODE);
        }
        throw e;
      }
    }
    return ScsiResult.GOOD;
  }
}

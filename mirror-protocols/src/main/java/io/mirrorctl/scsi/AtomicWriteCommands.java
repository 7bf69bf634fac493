package io.mirrorctl.scsi;

import static io.mirrorctl.scsi.CommandAccessType.WRITE;
import static io.mirrorctl.scsi.ScsiCommandDefinition.TransferLength.exactly;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.ClientLivenessCheck;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.scsi.protocol.BlockLimits;
import io.mirrorctl.scsi.protocol.CdbLayout;
import io.mirrorctl.scsi.protocol.CheckCondition;
import io.mirrorctl.scsi.protocol.ScsiResult;
import io.mirrorctl.scsi.protocol.ScsiStatusException;
import io.mirrorctl.scsi.protocol.Sense;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.List;

/**
 * The commands that change blocks atomically. Two commands, COMPARE AND WRITE and ORWRITE, read
 * blocks and then update them. No other initiator, node or NBD client can write to the blocks
 * between the read and the update. WRITE ATOMIC writes either all of its blocks or none, regardless
 * of failures.
 */
final class AtomicWriteCommands {
  static final List<ScsiCommandDefinition> COMMANDS =
      List.of(
          ScsiCommandDefinition.of(
                  "COMPARE AND WRITE",
                  "89 18 ffffffffffffffff 000000 ff 1f 00",
                  WRITE,
                  AtomicWriteCommands::compareAndWrite)
              .withLayout(CdbLayout.COMPARE_AND_WRITE)
              .withDataOut(exactly(AtomicWriteCommands::compareAndWriteLength))
              .nonIdempotent(),
          ScsiCommandDefinition.of(
                  "ORWRITE(16)",
                  "8b 18 ffffffffffffffff ffffffff 1f 00",
                  WRITE,
                  AtomicWriteCommands::orWrite)
              .withLayout(CdbLayout.SIXTEEN)
              .withDataOut(AtomicWriteCommands::writeLength),
          ScsiCommandDefinition.of(
                  "WRITE ATOMIC(16)",
                  "9c 18 ffffffffffffffff 0000 ffff 1f 00",
                  WRITE,
                  AtomicWriteCommands::writeAtomically)
              .onlyIf(LogicalUnitProperties::atomic)
              .withLayout(CdbLayout.WRITE_ATOMIC)
              .withDataOut(AtomicWriteCommands::atomicWriteLength));

  private static final int FUA = 0x08;

  private AtomicWriteCommands() {}

  private static long compareAndWriteLength(ScsiTask task) throws CheckCondition {
    return 2 * writeLength(task);
  }

  private static long writeLength(ScsiTask task) throws CheckCondition {
    if (task.bytes() > BlockLimits.MAX_TRANSFER_BYTES) {
      throw task.invalidLengthError();
    }
    return task.bytes();
  }

  private static ScsiResult compareAndWrite(ScsiTask task) throws ScsiStatusException, IOException {
    int length = (int) task.bytes();
    checkLength(task, 2 * length);
    ByteBuffer expected = task.data().slice(0, length);
    ByteBuffer replacement = task.data().slice(length, length);
    int[] mismatchOffset = new int[1];
    try {
      boolean same =
          update(
              task,
              current -> {
                mismatchOffset[0] = current.mismatch(expected);
                if (mismatchOffset[0] < 0) {
                  current.put(replacement);
                }
                return mismatchOffset[0] < 0;
              });
      if (!same) {
        throw new CheckCondition(Sense.MISCOMPARE.withInformation(mismatchOffset[0]));
      }
      return ScsiResult.GOOD;
    } catch (ClientLivenessCheck.ExpiredException e) {
      throw e; // Nothing was written.
    } catch (IOException | OutOfMemoryError e) {
      // The data may have been written, in which case a retry would report a false miscompare.
      if (mismatchOffset[0] < 0) {
        throw new CheckCondition(DeviceErrorToSenseMapper.NON_RETRYABLE);
      }
      throw e;
    }
  }

  private static ScsiResult orWrite(ScsiTask task) throws ScsiStatusException, IOException {
    int length = (int) task.bytes();
    checkLength(task, length);
    ByteBuffer operand = task.data().slice();
    boolean _ =
        update(
            task,
            current -> {
              for (int at = 0; at < length; at += Long.BYTES) {
                current.putLong(at, current.getLong(at) | operand.getLong(at));
              }
              return true;
            });
    return ScsiResult.GOOD;
  }

  private static void checkLength(ScsiTask task, int length) throws CheckCondition {
    if (task.data().limit() != length) {
      throw task.invalidLengthError();
    }
  }

  /**
   * Applies the update to the command's blocks. If the command has a length of zero, this method
   * does nothing and returns true.
   */
  private static boolean update(ScsiTask task, BlockDevice.Update update) throws IOException {
    int length = (int) task.bytes();
    return length == 0
        || task.unit()
            .device()
            .update(
                task.offset(),
                length,
                update,
                task.cdb().has(1, FUA) ? WriteOption.ONLY_DURABLE : WriteOption.NONE);
  }

  private static long atomicWriteLength(ScsiTask task) throws CheckCondition {
    if (task.blocks() > BlockLimits.MAX_ATOMIC_BLOCKS) {
      throw task.invalidLengthError();
    }
    return task.bytes();
  }

  private static ScsiResult writeAtomically(ScsiTask task) throws ScsiStatusException, IOException {
    checkLength(task, (int) task.bytes());
    if (task.blocks() > 0) {
      try {
        task.unit().device().writeAtomically(task.offset(), task.data());
      } catch (DeviceException e) {
        // Atomic writes have been disabled on the array.
        if (e.failure() == IoFailure.NOT_SUPPORTED) {
          throw new CheckCondition(OpcodeTable.INVALID_OPCODE);
        }
        throw e;
      }
    }
    return ScsiResult.GOOD;
  }
}

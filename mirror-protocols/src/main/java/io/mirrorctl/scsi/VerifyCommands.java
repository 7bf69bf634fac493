package io.mirrorctl.scsi;

import static io.mirrorctl.scsi.CommandAccessType.READ;
import static io.mirrorctl.scsi.CommandAccessType.WRITE;
import static io.mirrorctl.scsi.ScsiCommandDefinition.TransferLength.BLOCKS;

import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.scsi.protocol.CdbLayout;
import io.mirrorctl.scsi.protocol.CheckCondition;
import io.mirrorctl.scsi.protocol.ScsiResult;
import io.mirrorctl.scsi.protocol.ScsiStatusException;
import io.mirrorctl.scsi.protocol.Sense;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.List;

/** The VERIFY and WRITE AND VERIFY commands. */
final class VerifyCommands {
  private static final String CDB_10 = " 12 ffffffff 1f ffff 00";
  private static final String CDB_12 = " 12 ffffffff ffffffff 1f 00";
  private static final String CDB_16 = " 12 ffffffffffffffff ffffffff 1f 00";

  static final List<ScsiCommandDefinition> COMMANDS =
      List.of(
          defineVerify("VERIFY(10)", "2f" + CDB_10, CdbLayout.TEN),
          defineVerify("VERIFY(12)", "af" + CDB_12, CdbLayout.TWELVE),
          defineVerify("VERIFY(16)", "8f" + CDB_16, CdbLayout.SIXTEEN),
          defineWriteAndVerify("WRITE AND VERIFY(10)", "2e" + CDB_10, CdbLayout.TEN),
          defineWriteAndVerify("WRITE AND VERIFY(12)", "ae" + CDB_12, CdbLayout.TWELVE),
          defineWriteAndVerify("WRITE AND VERIFY(16)", "8e" + CDB_16, CdbLayout.SIXTEEN));

  /** The lower bit of BYTCHK, which means that the initiator sends the expected data. */
  private static final int COMPARE = 0x02;

  private VerifyCommands() {}

  private static ScsiCommandDefinition defineVerify(String name, String usage, CdbLayout layout) {
    return ScsiCommandDefinition.of(name, usage, READ, VerifyCommands::verify)
        .withLayout(layout)
        .withDataOut(task -> compares(task) ? BLOCKS.of(task) : 0);
  }

  private static ScsiCommandDefinition defineWriteAndVerify(
      String name, String usage, CdbLayout layout) {
    return ScsiCommandDefinition.of(name, usage, WRITE, VerifyCommands::writeAndVerify)
        .withLayout(layout)
        .withDataOut(BLOCKS);
  }

  private static boolean compares(ScsiTask task) {
    return task.cdb().has(1, COMPARE);
  }

  private static ScsiResult verify(ScsiTask task) throws ScsiStatusException, IOException {
    ScsiCommandBlockIo.checkWholeBlocks(task);
    readAndCompare(task, compares(task) ? task.data().limit() : task.bytes());
    return ScsiResult.GOOD;
  }

  private static ScsiResult writeAndVerify(ScsiTask task) throws ScsiStatusException, IOException {
    ScsiCommandBlockIo.checkWholeBlocks(task);
    new ScsiCommandBlockIo(task).write(task.data(), WriteOption.ONLY_DURABLE);
    readAndCompare(task, task.data().limit());
    return ScsiResult.GOOD;
  }

  /**
   * Reads the given number of bytes of the range, and compares them with the initiator's data if
   * the command requests a comparison.
   */
  private static void readAndCompare(ScsiTask task, long bytes)
      throws ScsiStatusException, IOException {
    ByteBuffer data = compares(task) ? task.data().duplicate() : null;
    new ScsiCommandBlockIo(task)
        .scan(
            bytes,
            (at, part) -> {
              if (data != null && !part.equals(data.slice(at, part.remaining()))) {
                throw new CheckCondition(Sense.MISCOMPARE);
              }
            });
  }
}

package io.mirrorctl.scsi;

import static io.mirrorctl.scsi.CommandAccessType.READ;
import static io.mirrorctl.scsi.CommandAccessType.WRITE;
import static io.mirrorctl.scsi.ScsiCommandDefinition.Amount.BLOCKS;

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
          verifying("VERIFY(10)", "2f" + CDB_10, CdbLayout.TEN),
          verifying("VERIFY(12)", "af" + CDB_12, CdbLayout.TWELVE),
          verifying("VERIFY(16)", "8f" + CDB_16, CdbLayout.SIXTEEN),
          writing("WRITE AND VERIFY(10)", "2e" + CDB_10, CdbLayout.TEN),
          writing("WRITE AND VERIFY(12)", "ae" + CDB_12, CdbLayout.TWELVE),
          writing("WRITE AND VERIFY(16)", "8e" + CDB_16, CdbLayout.SIXTEEN));

  /** The lower bit of BYTCHK, which means that the initiator sends the expected data. */
  private static final int COMPARE = 0x02;

  private VerifyCommands() {}

  private static ScsiCommandDefinition verifying(String name, String usage, CdbLayout span) {
    return ScsiCommandDefinition.of(name, usage, READ, VerifyCommands::verify)
        .at(span)
        .taking(task -> compares(task) ? BLOCKS.of(task) : 0);
  }

  private static ScsiCommandDefinition writing(String name, String usage, CdbLayout span) {
    return ScsiCommandDefinition.of(name, usage, WRITE, VerifyCommands::writeAndVerify)
        .at(span)
        .taking(BLOCKS);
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
   * the command requests that.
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

package io.mirrorctl.node.targets;

import io.mirrorctl.scsi.Nexus;
import io.mirrorctl.scsi.ScsiCommand;
import io.mirrorctl.scsi.protocol.ScsiResult;
import java.nio.ByteBuffer;
import java.util.HexFormat;
import org.jspecify.annotations.Nullable;

/** Sends SCSI commands through a session. */
final class ScsiCommandSender {

  static final String READY = "00 00000000 00";
  static final String WRITE = "2a 00 00000000 00 0001 00";

  private static final ScsiCommand.Caller WAITING_CALLER =
      new ScsiCommand.Caller() {
        @Override
        public boolean mayBegin() {
          return true;
        }

        @Override
        public long remainingValidityNanos() {
          return Long.MAX_VALUE;
        }

        @Override
        public long maxWaitNanos() {
          return Long.MAX_VALUE;
        }

        @Override
        public void onEnded(@Nullable ScsiResult result) {
          throw new AssertionError("executed commands end by returning");
        }
      };

  private ScsiCommandSender() {}

  static String outcome(Nexus session, int lun, String cdb) {
    return outcome(session, lun, cdb, "00".repeat(512));
  }

  static String outcome(Nexus session, String cdb, String data) {
    return outcome(session, 0, cdb, data);
  }

  /**
   * Returns the outcome of a command with data, after all pending unit attentions have been
   * delivered to the initiator.
   */
  static String outcome(Nexus session, int lun, String cdb, String data) {
    ByteBuffer list = ByteBuffer.wrap(HexFormat.of().parseHex(data));
    while (true) {
      ScsiCommand command =
          session.accept((long) lun << 48, HexFormat.of().parseHex(cdb.replace(" ", "")));
      ScsiResult result =
          command.execute(command.dataOutLength() == 0 ? null : list.rewind(), WAITING_CALLER);
      ByteBuffer sense = result.sense();
      if (sense == null) {
        return result.status().name();
      }
      String text = "%x/%04x".formatted(sense.get(2) & 0xf, sense.getShort(12));
      if (!text.startsWith("6/")) {
        return text;
      }
    }
  }
}

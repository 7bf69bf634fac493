package io.mirrorctl.iscsi;

import io.mirrorctl.iscsi.Login.LoginAnswer;
import io.mirrorctl.iscsi.Login.LoginRequest;
import io.mirrorctl.net.BlockingByteStream;
import io.mirrorctl.net.ProtocolViolation;
import java.io.IOException;
import java.nio.ByteBuffer;

/**
 * Decodes login request PDUs, and encodes and sends login response PDUs.
 *
 * <p>Threading: not thread-safe.
 */
final class LoginPduCodec {
  private static final int VERSION_MIN = 3;
  private static final int SESSION = 14;
  private static final int CONNECTION = 20;
  private static final int STATUS = 36;

  private final BlockingByteStream transport;

  /** The initiator task tag of the current request. */
  private int tag;

  private long isid;
  private int command;

  /** The status sequence number (StatSN) of the next response. */
  private int status = 1;

  LoginPduCodec(BlockingByteStream transport) {
    this.transport = transport;
  }

  /** Reads the rest of the request whose header has been read. */
  LoginRequest request(PduReader pdu) throws IOException {
    if (pdu.opcode() != PduConstants.LOGIN) {
      throw new ProtocolViolation(
          "expected a login request, received opcode 0x%02x".formatted(pdu.opcode()));
    }
    tag = pdu.u32(PduConstants.TASK_TAG);
    isid = pdu.u64(PduConstants.LUN) >>> 16;
    command = pdu.u32(PduConstants.COMMAND_NUMBER);
    return new LoginRequest(
        pdu.flags(), pdu.u8(VERSION_MIN), isid, pdu.u16(SESSION), pdu.u16(CONNECTION), pdu.data());
  }

  /** Returns the sequence number (CmdSN) of the first command after the login. */
  int command() {
    return command;
  }

  /** Returns the status sequence number (StatSN) of the next response. */
  int status() {
    return status;
  }

  /**
   * Sends the response to the most recent request.
   *
   * @param session the session's handle (TSIH), or 0 if there is no session yet
   */
  void send(LoginAnswer answer, int session) throws IOException {
    ByteBuffer text = answer.text();
    int length = text.remaining();
    ByteBuffer all =
        ByteBuffer.allocate(PduConstants.HEADER_BYTES + length + PduConstants.padding(length));
    all.put(0, (byte) PduConstants.LOGIN_RESPONSE)
        .put(PduConstants.FLAGS, (byte) answer.flags())
        .putInt(PduConstants.EXTRA_WORDS, length)
        .putLong(PduConstants.LUN, isid << 16 | session)
        .putInt(PduConstants.TASK_TAG, tag)
        .putInt(PduConstants.STATUS_NUMBER, status++)
        .putInt(PduConstants.EXPECTED_COMMAND, command)
        .putInt(PduConstants.HIGHEST_COMMAND, command + CommandWindow.SIZE - 1)
        .putShort(STATUS, (short) answer.status().code())
        .put(PduConstants.HEADER_BYTES, text, text.position(), length);
    transport.write(all);
  }
}

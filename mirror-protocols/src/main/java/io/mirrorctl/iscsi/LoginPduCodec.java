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
    if (pdu.opcode() != Pdu.LOGIN) {
      throw new ProtocolViolation(
          "expected a login request, received opcode 0x%02x".formatted(pdu.opcode()));
    }
    tag = pdu.u32(Pdu.TASK_TAG);
    isid = pdu.u64(Pdu.LUN) >>> 16;
    command = pdu.u32(Pdu.COMMAND_NUMBER);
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
    ByteBuffer all = ByteBuffer.allocate(Pdu.HEADER_BYTES + length + Pdu.padding(length));
    all.put(0, (byte) Pdu.LOGIN_RESPONSE)
        .put(Pdu.FLAGS, (byte) answer.flags())
        .putInt(Pdu.EXTRA_WORDS, length)
        .putLong(Pdu.LUN, isid << 16 | session)
        .putInt(Pdu.TASK_TAG, tag)
        .putInt(Pdu.STATUS_NUMBER, status++)
        .putInt(Pdu.EXPECTED_COMMAND, command)
        .putInt(Pdu.HIGHEST_COMMAND, command + CommandWindow.SIZE - 1)
        .putShort(STATUS, (short) answer.status().code())
        .put(Pdu.HEADER_BYTES, text, text.position(), length);
    transport.write(all);
  }
}

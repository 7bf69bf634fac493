package io.mirrorctl.iscsi;

import io.mirrorctl.iscsi.Login.LoginAnswer;
import io.mirrorctl.iscsi.Login.LoginRequest;
import io.mirrorctl.net.ProtocolViolation;
import io.mirrorctl.net.Transport;
import java.io.IOException;
import java.nio.ByteBuffer;

/**
 * Requests and responses of a login as they are on the line.
 *
 * <p>Threading: one thread.
 */
final class LoginResponses {
  private static final int VERSION_MIN = 3;
  private static final int SESSION = 14;
  private static final int CONNECTION = 20;
  private static final int STATUS = 36;

  private final Transport transport;

  /** Of the present request. */
  private int tag;

  private long isid;
  private int command;

  /** Number of the next response. */
  private int status = 1;

  LoginResponses(Transport transport) {
    this.transport = transport;
  }

  /** Takes the request whose header was read. */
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

  /** Number of the first command after the login. */
  int command() {
    return command;
  }

  /** Number of the next response. */
  int status() {
    return status;
  }

  /**
   * Answers the request that was taken last.
   *
   * @param session its number, once there is one; else 0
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

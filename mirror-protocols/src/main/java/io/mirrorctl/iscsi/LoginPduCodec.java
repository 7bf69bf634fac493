package io.mirrorctl.iscsi;

import io.mirrorctl.iscsi.LoginStateMachine.LoginRequest;
import io.mirrorctl.iscsi.LoginStateMachine.LoginResponse;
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
  private static final int TSIH = 14;
  private static final int CID = 20;
  private static final int STATUS = 36;

  private final BlockingByteStream transport;

  /** The initiator task tag of the current request. */
  private int tag;

  private long isid;
  private int cmdSn;

  /** The status sequence number (StatSN) of the next response. */
  private int statSn = 1;

  LoginPduCodec(BlockingByteStream transport) {
    this.transport = transport;
  }

  /** Reads the rest of the request whose header has been read. */
  LoginRequest readRequest(PduReader pdu) throws IOException {
    if (pdu.opcode() != PduConstants.LOGIN) {
      throw new ProtocolViolation(
          "expected a login request, received opcode 0x%02x".formatted(pdu.opcode()));
    }
    tag = pdu.u32(PduConstants.TASK_TAG);
    isid = pdu.u64(PduConstants.LUN) >>> 16;
    cmdSn = pdu.u32(PduConstants.CMD_SN);
    return new LoginRequest(
        pdu.flags(), pdu.u8(VERSION_MIN), isid, pdu.u16(TSIH), pdu.u16(CID), pdu.data());
  }

  /** Returns the sequence number (CmdSN) of the first command after the login. */
  int cmdSn() {
    return cmdSn;
  }

  /** Returns the status sequence number (StatSN) of the next response. */
  int statSn() {
    return statSn;
  }

  /**
   * Sends the response to the most recent request.
   *
   * @param tsih the session's handle (TSIH), or 0 if there is no session yet
   */
  void send(LoginResponse response, int tsih) throws IOException {
    ByteBuffer text = response.text();
    int length = text.remaining();
    ByteBuffer all =
        ByteBuffer.allocate(PduConstants.HEADER_BYTES + length + PduConstants.padding(length));
    all.put(0, (byte) PduConstants.LOGIN_RESPONSE)
        .put(PduConstants.FLAGS, (byte) response.flags())
        .putInt(PduConstants.TOTAL_AHS_LENGTH, length)
        .putLong(PduConstants.LUN, isid << 16 | tsih)
        .putInt(PduConstants.TASK_TAG, tag)
        .putInt(PduConstants.STAT_SN, statSn++)
        .putInt(PduConstants.EXP_CMD_SN, cmdSn)
        .putInt(PduConstants.MAX_CMD_SN, cmdSn + CommandWindow.SIZE - 1)
        .putShort(STATUS, (short) response.status().code())
        .put(PduConstants.HEADER_BYTES, text, text.position(), length);
    transport.write(all);
  }
}

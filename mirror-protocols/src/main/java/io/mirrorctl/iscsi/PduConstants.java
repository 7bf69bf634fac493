package io.mirrorctl.iscsi;

import java.nio.ByteBuffer;
import java.util.zip.CRC32C;

/**
 * The constants of iSCSI protocol data units (PDUs): the offsets of header fields, and the values
 * of those fields.
 */
final class PduConstants {
  static final int HEADER_BYTES = 48;

  /** The reserved tag of a PDU that belongs to no task or requires no response. */
  static final int NO_TAG = 0xffffffff;

  // Offsets of the fields that all or most headers have.
  static final int FLAGS = 1;
  static final int TOTAL_AHS_LENGTH = 4;
  static final int LUN = 8;
  static final int TASK_TAG = 16;
  static final int TRANSFER_TAG = 20;
  static final int CMD_SN = 24;
  static final int STAT_SN = 24;
  static final int EXP_CMD_SN = 28;
  static final int MAX_CMD_SN = 32;

  // Offsets of fields in specific PDU types.
  static final int RESPONSE_CODE = 2;
  static final int STATUS = 3;
  static final int EXPECTED_TRANSFER_LENGTH = 20;
  static final int CDB = 32;
  static final int CID = 20;
  static final int REFERENCED_TAG = 20;
  static final int REF_CMD_SN = 32;
  static final int DATA_SN = 36;
  static final int DATA_OFFSET = 40;
  static final int DESIRED_TRANSFER_LENGTH = 44;
  static final int RESIDUAL = 44;
  static final int EXP_DATA_SN = 36;
  static final int EVENT = 36;
  static final int TIME2WAIT = 40;

  // Initiator opcodes.
  static final int NOP_OUT = 0x00;
  static final int COMMAND = 0x01;
  static final int MANAGEMENT = 0x02;
  static final int LOGIN = 0x03;
  static final int TEXT = 0x04;
  static final int DATA_OUT = 0x05;
  static final int LOGOUT = 0x06;

  static final int OPCODE_MASK = 0x3f;
  static final int IMMEDIATE = 0x40;

  // Target opcodes.
  static final int NOP_IN = 0x20;
  static final int RESPONSE = 0x21;
  static final int MANAGEMENT_RESPONSE = 0x22;
  static final int LOGIN_RESPONSE = 0x23;
  static final int TEXT_RESPONSE = 0x24;
  static final int DATA_IN = 0x25;
  static final int LOGOUT_RESPONSE = 0x26;
  static final int R2T = 0x31;
  static final int ASYNC = 0x32;
  static final int REJECT = 0x3f;

  // Flags.
  static final int FINAL = 0x80;
  static final int CONTINUE = 0x40;
  static final int READS = 0x40;
  static final int WRITES = 0x20;
  static final int OVERFLOW = 0x04;
  static final int UNDERFLOW = 0x02;
  static final int WITH_STATUS = 0x01;

  // Reject reasons.
  static final int DATA_DIGEST_ERROR = 0x02;
  static final int PROTOCOL_ERROR = 0x04;
  static final int NOT_SUPPORTED = 0x05;
  static final int TOO_MANY_IMMEDIATE = 0x06;
  static final int TASK_IN_PROGRESS = 0x07;

  private PduConstants() {}

  /** Returns the number of padding bytes that extend the given length to a multiple of four. */
  static int padding(int bytes) {
    return -bytes & 3;
  }

  /**
   * Computes header and data digests. A header digest includes the additional header segments, and
   * a data digest includes the padding.
   *
   * <p>Threading: not thread-safe.
   */
  static final class Digest {
    static final int BYTES = 4;

    private final CRC32C crc = new CRC32C();

    /** Adds the remaining bytes of a buffer without changing the buffer's position. */
    Digest add(ByteBuffer bytes) {
      crc.update(bytes.duplicate());
      return this;
    }

    /**
     * Returns the digest of all added bytes, and resets the digest. The result is byte-swapped, so
     * that writing it to a big-endian buffer produces the wire format.
     */
    int finish() {
      int digest = Integer.reverseBytes((int) crc.getValue());
      crc.reset();
      return digest;
    }
  }
}

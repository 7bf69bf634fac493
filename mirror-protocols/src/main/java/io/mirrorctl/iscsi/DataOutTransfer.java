package io.mirrorctl.iscsi;

import io.mirrorctl.net.ProtocolViolation;

/**
 * Tracks the arrival of one command's write data. The initiator optionally starts with one
 * unsolicited Data-Out sequence. It then sends one sequence for each Ready To Transfer (R2T)
 * request from the target.
 *
 * <p>Threading: used by the reader thread, except for {@link #solicit}.
 */
final class DataOutTransfer {
  private int tag = PduConstants.NO_TAG;
  private int r2tCount;
  private int nextDataSn;
  private long offset;
  private boolean outOfSequence;

  /** The offset beyond which the current sequence must not extend. */
  private long end;

  /**
   * Whether the last PDU of the current sequence has arrived. {@link #solicit} writes this field
   * after the other fields, and the reader thread reads it before them. This ordering keeps the
   * reader thread from accepting a PDU for a sequence that is only partly initialized.
   */
  private volatile boolean sequenceComplete;

  /**
   * Returns the state for a command that starts with an unsolicited sequence.
   *
   * @param offset the offset of the first byte after the immediate data
   * @param end the limit for unsolicited data
   */
  static DataOutTransfer unsolicited(int offset, int end) {
    var data = new DataOutTransfer();
    data.offset = offset;
    data.end = end;
    return data;
  }

  /** Returns the Data-Out state for a command that has no unsolicited data. */
  static DataOutTransfer solicitedOnly() {
    return new DataOutTransfer();
  }

  /**
   * Starts a solicited sequence, and returns the number of its R2T. This number also serves as the
   * sequence's transfer tag.
   */
  int solicit(long from, int length) {
    tag = r2tCount++;
    nextDataSn = 0;
    offset = from;
    end = from + length;
    sequenceComplete = false;
    return tag;
  }

  /**
   * Validates a PDU of the current sequence.
   *
   * @return whether the PDU's data may be used; if earlier data is missing, the result is false for
   *     this PDU and all later PDUs
   */
  boolean check(PduReader pdu) throws ProtocolViolation {
    if (sequenceComplete || (offset == end && tag != PduConstants.NO_TAG)) {
      throw new ProtocolViolation("received data that was not requested");
    }
    if (pdu.u32(PduConstants.TRANSFER_TAG) != tag) {
      throw new ProtocolViolation("received data with the tag of another sequence");
    }
    sequenceComplete = pdu.has(PduConstants.FINAL);
    outOfSequence |=
        pdu.u32(PduConstants.DATA_SN) != nextDataSn
            || Integer.toUnsignedLong(pdu.u32(PduConstants.DATA_OFFSET)) != offset;
    if (outOfSequence) {
      return false;
    }
    nextDataSn++;
    offset += pdu.length();
    if (offset > end
        || (pdu.has(PduConstants.FINAL) && tag != PduConstants.NO_TAG && offset < end)) {
      throw new ProtocolViolation("a data sequence does not have the requested length");
    }
    return true;
  }

  /** Returns whether the last PDU of the current sequence has arrived. */
  boolean isSequenceComplete() {
    return sequenceComplete;
  }

  /** Returns the number of sequences that have been solicited. */
  int r2tCount() {
    return r2tCount;
  }
}

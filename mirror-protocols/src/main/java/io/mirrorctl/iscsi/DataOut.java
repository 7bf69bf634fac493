package io.mirrorctl.iscsi;

import io.mirrorctl.net.ProtocolViolation;

/**
 * The sequences in which the data of a command comes: one that is not asked for, perhaps, and then
 * one for each R2T.
 *
 * <p>Threading: used by the thread that reads, but for {@link #ask}.
 */
final class DataOut {
  private int tag = Pdu.NO_TAG;
  private int asked;
  private int number;
  private long at;
  private boolean broken;

  /** Where the present sequence ends at the latest. */
  private long end;

  /**
   * Whether the last message of the present sequence has come; written last and read first, as what
   * comes too early must not be taken for the next one.
   */
  private volatile boolean over;

  /**
   * A sequence that comes unasked.
   *
   * @param at the first byte, after the immediate data
   * @param end all that may come unasked
   */
  static DataOut unasked(int at, int end) {
    var data = new DataOut();
    data.at = at;
    data.end = end;
    return data;
  }

  /** Nothing comes unless asked for. */
  static DataOut whenAsked() {
    return new DataOut();
  }

  /** Asks for a sequence; returns its number, which is its tag as well. */
  int ask(long from, int length) {
    tag = asked++;
    number = 0;
    at = from;
    end = from + length;
    over = false;
    return tag;
  }

  /**
   * Checks a message of the present sequence.
   *
   * @return whether its data may be used; false if some before it is missing, from then on
   */
  boolean check(PduReader pdu) throws ProtocolViolation {
    if (over || (at == end && tag != Pdu.NO_TAG)) {
      throw new ProtocolViolation("data that nobody has asked for");
    }
    if (pdu.u32(Pdu.TRANSFER_TAG) != tag) {
      throw new ProtocolViolation("data with the tag of another sequence");
    }
    over = pdu.has(Pdu.FINAL);
    broken |=
        pdu.u32(Pdu.DATA_NUMBER) != number
            || Integer.toUnsignedLong(pdu.u32(Pdu.DATA_OFFSET)) != at;
    if (broken) {
      return false;
    }
    number++;
    at += pdu.length();
    if (at > end || (pdu.has(Pdu.FINAL) && tag != Pdu.NO_TAG && at < end)) {
      throw new ProtocolViolation("a data sequence does not have the requested length");
    }
    return true;
  }

  /** Whether the last message of the present sequence has come. */
  boolean isOver() {
    return over;
  }

  /** How many sequences were asked for. */
  int asked() {
    return asked;
  }
}

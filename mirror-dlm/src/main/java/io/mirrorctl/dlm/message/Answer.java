package io.mirrorctl.dlm.message;

import static com.google.common.base.Preconditions.checkArgument;

import io.mirrorctl.core.env.Api;
import io.mirrorctl.core.env.Internal;
import io.mirrorctl.dlm.store.Bytes;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;

/**
 * The response of a receiver that has processed a message. The response is encoded in at most 36
 * bytes. It is transmitted in a small data field (the note) of the receiver's {@code ack} lock; see
 * docs/reference/formats.md.
 */
@Api
public sealed interface Answer {
  /** The maximum size of an encoded answer, in bytes. */
  int MAX_BYTES = 36;

  /** The receiver has processed the message. */
  record Accepted() implements Answer {}

  /**
   * The receiver cannot apply the message and has applied no part of it. Only messages of type
   * {@code Proposal} can be refused.
   *
   * @param reason at most 36 bytes of UTF-8 without control characters; {@link #refused} truncates
   *     longer text
   */
  record Refused(String reason) implements Answer {
    public Refused {
      checkArgument(
          !reason.isEmpty()
              && Bytes.utf8(reason).size() <= MAX_BYTES
              && reason.codePoints().allMatch(Answer::isText),
          "invalid reason \"%s\": it must be text of 1 to %s bytes",
          reason,
          MAX_BYTES);
    }
  }

  /**
   * An answer to a {@link ClusterMessage.Hold} message. The receiver has processed the message, and
   * reports failed member disks or missed writes. The sender must take the report into account when
   * it changes the array's members.
   */
  @Internal
  record Lost(DiskFailureReport losses) implements Answer {
    /**
     * Reports that a departing node's writes might not have reached every disk. The node either
     * does not know which disks are affected or cannot report them.
     */
    public static final Lost UNKNOWN = new Lost(new DiskFailureReport(Bits256.NONE, true));

    public Lost {
      checkArgument(
          !losses.equals(DiskFailureReport.NONE),
          "the report contains no failing member and no missed write");
    }
  }

  /** Returns a refusal whose reason is truncated to fit into an answer. */
  static Refused refused(String reason) {
    var kept = new StringBuilder();
    int bytes = 0;
    for (int point : reason.codePoints().toArray()) {
      int shown = isText(point) ? point : '?';
      bytes += Bytes.utf8(Character.toString(shown)).size();
      if (bytes > MAX_BYTES) {
        break;
      }
      kept.appendCodePoint(shown);
    }
    return new Refused(kept.isEmpty() ? "no reason given" : kept.toString());
  }

  private static boolean isText(int point) {
    return !Character.isISOControl(point)
        && (point < Character.MIN_SURROGATE || point > Character.MAX_SURROGATE);
  }

  /** Encodes an answer. */
  @Internal
  static Bytes encode(Answer answer) {
    return switch (answer) {
      case Accepted() -> Bytes.EMPTY;
      case Refused(var reason) -> Bytes.utf8(reason);
      case Lost(var losses) -> {
        ByteBuffer b = ByteBuffer.allocate(1 + Bits256.SIZE / 8).order(ByteOrder.LITTLE_ENDIAN);
        b.put(0, losses.missed() ? MISSED : FAILING);
        MessageCodec.putBits(b, 1, losses.failing());
        yield Bytes.of(b);
      }
    };
  }

  /** Decodes an answer. Malformed input is treated as a refusal. */
  @Internal
  static Answer decode(Bytes note) {
    if (note.size() == 0) {
      return new Accepted();
    }
    ByteBuffer b = note.buffer().order(ByteOrder.LITTLE_ENDIAN);
    if (b.get(0) == FAILING || b.get(0) == MISSED) {
      DiskFailureReport losses =
          b.limit() == 1 + Bits256.SIZE / 8
              ? new DiskFailureReport(MessageCodec.getBits(b, 1), b.get(0) == MISSED)
              : DiskFailureReport.NONE;
      return losses.equals(DiskFailureReport.NONE)
          ? refused("unreadable answer " + note)
          : new Lost(losses);
    }
    return refused(note.text());
  }

  /**
   * The first byte of an encoded answer that lists failing member disks. A text answer never begins
   * with this byte.
   */
  @Internal byte FAILING = 1;

  /**
   * The first byte of an encoded answer if a write did not reach every member disk. Such an answer
   * also contains the list of failing members, which can be empty.
   */
  @Internal byte MISSED = 2;
}

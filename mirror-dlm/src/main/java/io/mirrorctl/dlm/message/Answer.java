package io.mirrorctl.dlm.message;

import static com.google.common.base.Preconditions.checkArgument;

import io.mirrorctl.dlm.store.Bytes;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;

/**
 * What a receiver answers when it has processed a message. On the wire: at most 36 bytes of the
 * note in its entry on its {@code ack}; see docs/reference/formats.md.
 */
public sealed interface Answer {
  /** Bytes of the longest answer. */
  int MAX_BYTES = 36;

  /** Processed. */
  record Accepted() implements Answer {}

  /**
   * Not possible here, and nothing of it is applied; an answer to a proposal only.
   *
   * @param reason at most 36 bytes of UTF-8 without control characters: {@link #refused} cuts
   */
  record Refused(String reason) implements Answer {
    public Refused {
      checkArgument(
          !reason.isEmpty()
              && Bytes.utf8(reason).size() <= MAX_BYTES
              && reason.codePoints().allMatch(Answer::isText),
          "\"%s\" is no reason of 1 to %s bytes",
          reason,
          MAX_BYTES);
    }
  }

  /** Processed, and the change has to go by this: an answer to {@link ClusterMessage.Hold}. */
  record Lost(MemberReport losses) implements Answer {
    /** Of a node on its way out, which does not know, or cannot report, what its writes missed. */
    public static final Lost UNTOLD = new Lost(new MemberReport(Bits256.NONE, true));

    public Lost {
      checkArgument(!losses.equals(MemberReport.NONE), "nothing is lost");
    }
  }

  /** A refusal with as much of the reason as an answer can hold. */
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

  /** The bytes of an answer. */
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

  /** Reads an answer; one that no version of ours writes counts as a refusal. */
  static Answer decode(Bytes note) {
    if (note.size() == 0) {
      return new Accepted();
    }
    ByteBuffer b = note.buffer().order(ByteOrder.LITTLE_ENDIAN);
    if (b.get(0) == FAILING || b.get(0) == MISSED) {
      MemberReport losses =
          b.limit() == 1 + Bits256.SIZE / 8
              ? new MemberReport(MessageCodec.bits(b, 1), b.get(0) == MISSED)
              : MemberReport.NONE;
      return losses.equals(MemberReport.NONE)
          ? refused("unreadable answer " + note)
          : new Lost(losses);
    }
    return refused(note.text());
  }

  /** First byte of a note that names members that fail; no text begins with it. */
  byte FAILING = 1;

  /** The same where a write has not reached every member, and there may be none to name. */
  byte MISSED = 2;
}

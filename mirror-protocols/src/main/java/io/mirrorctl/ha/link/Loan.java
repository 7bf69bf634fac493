package io.mirrorctl.ha.link;

import static com.google.common.base.Preconditions.checkArgument;

import java.nio.ByteBuffer;

/** A buffer of this head that the other one can reach, until the loan ends. */
public interface Loan {

  /** What the other head may do with it. */
  enum Access {
    READ,
    WRITE
  }

  /** Where it is, to be sent to the other head. */
  Place place();

  /** When this returns, the other head reaches the buffer no more. May be called again. */
  void end();

  /**
   * Bytes in a buffer that a head has lent to the other one. On the wire it takes 16 bytes.
   *
   * @param buffer its number
   * @param use how often a buffer with this number had been lent then, so that what comes late does
   *     not reach what lies there now
   */
  record Place(int buffer, int use, int offset, int length) {
    public static final int BYTES = 16;

    /** Some of these bytes. */
    public Place part(int from, int bytes) {
      checkArgument(
          from >= 0 && bytes >= 0 && bytes <= length - from, "%s+%s of %s", from, bytes, this);
      return new Place(buffer, use, offset + from, bytes);
    }

    /** Reads one by relative gets. Nothing of it has been checked. */
    public static Place read(ByteBuffer from) {
      return new Place(from.getInt(), from.getInt(), from.getInt(), from.getInt());
    }

    /** Writes it by relative puts. */
    public void write(ByteBuffer into) {
      into.putInt(buffer).putInt(use).putInt(offset).putInt(length);
    }
  }
}

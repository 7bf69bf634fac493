package io.mirrorctl.ha.link;

import static com.google.common.base.Preconditions.checkArgument;

import java.nio.ByteBuffer;

/**
 * A buffer that this head has lent to the other head. The other head can access the buffer until
 * {@code revoke} is called.
 */
public interface PeerAccessibleBuffer {

  /** The access that the other head has to the buffer. */
  enum Access {
    READ,
    WRITE
  }

  /** Returns the location of the buffer, to be sent to the other head. */
  Region region();

  /**
   * Ends the loan. When this method returns, the other head can no longer access the buffer. This
   * method is idempotent.
   */
  void revoke();

  /**
   * A range of bytes in a buffer that one head has made accessible to the other head. A region is
   * encoded in 16 bytes.
   *
   * @param buffer the number of the buffer
   * @param generation a counter that increases each time this buffer number is lent; the counter
   *     prevents a late request from accessing a later buffer with the same number
   */
  record Region(int buffer, int generation, int offset, int length) {
    public static final int BYTES = 16;

    /** Returns a subrange of this region. */
    public Region part(int from, int bytes) {
      checkArgument(
          from >= 0 && bytes >= 0 && bytes <= length - from, "%s+%s of %s", from, bytes, this);
      return new Region(buffer, generation, offset + from, bytes);
    }

    /** Reads a region from the buffer's current position, without validating the region. */
    public static Region read(ByteBuffer from) {
      return new Region(from.getInt(), from.getInt(), from.getInt(), from.getInt());
    }

    /** Encodes this region's four fields into the given buffer at its current position. */
    public void write(ByteBuffer into) {
      into.putInt(buffer).putInt(generation).putInt(offset).putInt(length);
    }
  }
}

package io.mirrorctl.iscsi;

import java.nio.ByteBuffer;
import java.util.zip.CRC32C;

/**
 * The checksum after a header, which covers its additional segments, and after data, which covers
 * the padding.
 *
 * <p>Threading: one thread.
 */
final class Digest {
  static final int BYTES = 4;

  private final CRC32C crc = new CRC32C();

  /** Takes what remains in a buffer, which stays as it is. */
  Digest add(ByteBuffer bytes) {
    crc.update(bytes.duplicate());
    return this;
  }

  /** The digest of all that was added, as a big-endian buffer puts it and gets it; begins anew. */
  int end() {
    int digest = Integer.reverseBytes((int) crc.getValue());
    crc.reset();
    return digest;
  }
}

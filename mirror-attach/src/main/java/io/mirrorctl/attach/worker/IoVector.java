package io.mirrorctl.attach.worker;

import java.nio.ByteBuffer;

/** A reusable {@code iovec} array that describes a header and its payload. */
final class IoVector {
  static final int COUNT = 2;

  private final ByteBuffer entries = LibcFunction.struct(COUNT * 16);
  private final long address = LibcFunction.address(entries);

  void set(long header, int headerBytes, long payload, int payloadBytes) {
    entries
        .putLong(0, header)
        .putLong(8, headerBytes)
        .putLong(16, payload)
        .putLong(24, payloadBytes);
  }

  long address() {
    return address;
  }
}

package io.mirrorctl.cli.demo;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.security.MessageDigest;
import java.security.NoSuchAlgorithmException;
import java.util.HexFormat;

/**
 * A source of data for the mirror, addressed by offset.
 *
 * <p>Threading: safe to call from any thread.
 */
@FunctionalInterface
interface DemoDataSource {
  /**
   * The granularity of requests in bytes. Every mirror accepts this granularity, whatever the
   * sector size of its disks.
   */
  int UNIT = 4096;

  int PIECE = 1 << 20;

  /** Fills the buffer from the given offset. */
  void read(long offset, ByteBuffer into) throws IOException;

  /** Returns this data with every bit inverted. */
  default DemoDataSource inverted() {
    return (offset, into) -> {
      int start = into.position();
      read(offset, into);
      int at = start;
      for (; at + Long.BYTES <= into.position(); at += Long.BYTES) {
        into.putLong(at, ~into.getLong(at));
      }
      for (; at < into.position(); at++) {
        into.put(at, (byte) ~into.get(at));
      }
    };
  }

  /** A consumer of the pieces of the data. */
  @FunctionalInterface
  interface Pieces {
    /**
     * Accepts one piece.
     *
     * @param piece the piece, from its position to its limit
     */
    void take(long offset, ByteBuffer piece) throws IOException;
  }

  /**
   * Reads the data in whole units, and passes its first {@code length} bytes to the consumer in
   * order.
   */
  default void each(long length, Pieces pieces) throws IOException {
    ByteBuffer block = ByteBuffer.allocateDirect(PIECE);
    for (long at = 0; at < length; at += PIECE) {
      long left = length - at;
      block.clear().limit((int) Math.min(PIECE, Math.ceilDiv(left, (long) UNIT) * UNIT));
      read(at, block);
      block.flip().limit((int) Math.min(block.limit(), left));
      pieces.take(at, block);
    }
  }

  /** Returns the SHA-256 of the first {@code length} bytes. */
  default String sha256(long length) throws IOException {
    MessageDigest digest = sha256();
    each(length, (_, piece) -> digest.update(piece));
    return HexFormat.of().formatHex(digest.digest());
  }

  static MessageDigest sha256() {
    try {
      return MessageDigest.getInstance("SHA-256");
    } catch (NoSuchAlgorithmException e) {
      throw new IllegalStateException("every Java runtime must support SHA-256", e);
    }
  }
}

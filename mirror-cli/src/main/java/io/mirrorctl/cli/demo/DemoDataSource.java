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
  int UNIT_BYTES = 4096;

  int PIECE_BYTES = 1 << 20;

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

  /** A consumer that receives the data one buffer at a time. */
  @FunctionalInterface
  interface PieceConsumer {
    /**
     * Accepts one buffer of data.
     *
     * @param piece the data, between the buffer's position and its limit
     */
    void accept(long offset, ByteBuffer piece) throws IOException;
  }

  /**
   * Passes the first {@code length} bytes to the consumer, in order and one buffer at a time. Reads
   * are rounded up to a multiple of {@link #UNIT_BYTES}.
   */
  default void forEachPiece(long length, PieceConsumer consumer) throws IOException {
    ByteBuffer block = ByteBuffer.allocateDirect(PIECE_BYTES);
    for (long at = 0; at < length; at += PIECE_BYTES) {
      long left = length - at;
      block
          .clear()
          .limit((int) Math.min(PIECE_BYTES, Math.ceilDiv(left, (long) UNIT_BYTES) * UNIT_BYTES));
      read(at, block);
      block.flip().limit((int) Math.min(block.limit(), left));
      consumer.accept(at, block);
    }
  }

  /** Returns the SHA-256 of the first {@code length} bytes. */
  default String sha256(long length) throws IOException {
    MessageDigest digest = sha256();
    forEachPiece(length, (_, piece) -> digest.update(piece));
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

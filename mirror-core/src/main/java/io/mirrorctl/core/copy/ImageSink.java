package io.mirrorctl.core.copy;

import java.io.IOException;
import java.nio.ByteBuffer;

/**
 * The receiver of a raw image, which arrives in pieces with ascending offsets. Whatever no piece
 * covers contains zeroes.
 */
@FunctionalInterface
public interface ImageSink {
  /** The maximum length of a piece. */
  int MAX_PIECE_BYTES = 1 << 20;

  /**
   * Receives the next piece. An exception ends the transfer.
   *
   * @param offset a multiple of 4096
   * @param data whole blocks of 4096 bytes, which are valid only during the call. An empty piece
   *     only shows how far the transfer has come
   */
  void accept(long offset, ByteBuffer data) throws IOException;

  /** Passes an empty piece. */
  default void advanceTo(long offset) throws IOException {
    accept(offset, ByteBuffer.allocate(0));
  }
}

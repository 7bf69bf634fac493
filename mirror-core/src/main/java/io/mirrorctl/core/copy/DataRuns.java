package io.mirrorctl.core.copy;

import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;

import io.mirrorctl.core.format.BlankDiskScanner;
import java.io.IOException;
import java.nio.ByteBuffer;

/** Separates the data of a piece from its blocks of zeroes, so that a copy stays sparse. */
public final class DataRuns {
  private DataRuns() {}

  /** Passes each run of blocks that are not all zeroes to a sink. The buffer is not changed. */
  public static void forEach(long offset, ByteBuffer piece, ImageSink sink) throws IOException {
    ByteBuffer data = piece.slice();
    int start = 0;
    for (int at = 0; at <= data.limit(); at += BLOCK_BYTES) {
      if (at == data.limit() || BlankDiskScanner.isZero(data.slice(at, BLOCK_BYTES))) {
        if (start < at) {
          sink.accept(offset + start, data.slice(start, at - start));
        }
        start = at + BLOCK_BYTES;
      }
    }
  }
}

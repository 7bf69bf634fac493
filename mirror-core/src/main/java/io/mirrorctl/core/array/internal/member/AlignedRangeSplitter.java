package io.mirrorctl.core.array.internal.member;

import java.io.IOException;

/** Divides a byte range into aligned subranges. */
public final class AlignedRangeSplitter {
  private AlignedRangeSplitter() {}

  /** An operation on one subrange. */
  public interface Operation {
    void apply(long offset, long length) throws IOException;
  }

  /**
   * Runs an operation on each subrange of a range. The boundaries between subranges are multiples
   * of {@code size}.
   */
  public static void forEach(long start, long end, long size, Operation operation)
      throws IOException {
    for (long at = start; at < end; ) {
      long pieceEnd = Math.min(end, (at / size + 1) * size);
      operation.apply(at, pieceEnd - at);
      at = pieceEnd;
    }
  }
}

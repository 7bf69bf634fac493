package io.mirrorctl.core.block;

import java.io.IOException;

/** The search for the end of a hole in a sparse device. */
public final class Holes {
  private Holes() {}

  /**
   * Returns a position such that the device reads as zeroes from {@code offset} up to there. For a
   * file, this is where its next data begins, or its size. Unlike {@link BlockDevice#extents}, the
   * search never has to pass the extents of a fragmented file's data.
   */
  public static long nextData(BlockDevice device, long offset) throws IOException {
    if (offset >= device.sizeBytes()) {
      return device.sizeBytes();
    }
    if (device instanceof FileDevice file) {
      return file.nextData(offset);
    }
    BlockDevice.Extent first = device.extents(offset, device.sizeBytes() - offset).getFirst();
    return first.zero() ? offset + first.length() : offset;
  }
}

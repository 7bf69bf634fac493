package io.mirrorctl.core.bitmap;

import static com.google.common.base.Preconditions.checkArgument;

import io.mirrorctl.core.format.BitmapGeometry;
import java.nio.ByteBuffer;

/**
 * One page of a bitmap slot that is being written to the members.
 *
 * @param index the position in the slot; the page starts {@code index * 4096} bytes after the start
 *     of the slot, and page 0 holds the header
 * @param image a read-only direct buffer of 4096 bytes, aligned to 4096, from position 0 to its
 *     limit. The buffer is reused once the storage call that writes it has returned. Threads that
 *     write it to several members concurrently must each use a {@link ByteBuffer#duplicate}
 */
public record BitmapPage(int index, ByteBuffer image) {

  /** The size of a page in bytes, regardless of a member's sector size. */
  public static final int BYTES = BitmapGeometry.PAGE_BYTES;

  public BitmapPage {
    checkArgument(image.remaining() == BYTES, "page %s has %s bytes", index, image.remaining());
  }

  /** Returns the byte offset from the start of the slot. */
  public long offsetBytes() {
    return (long) index * BYTES;
  }
}

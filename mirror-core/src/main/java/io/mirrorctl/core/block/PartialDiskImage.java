package io.mirrorctl.core.block;

import com.google.common.collect.ImmutableList;
import java.io.Closeable;
import java.lang.foreign.MemorySegment;
import java.nio.ByteBuffer;

/**
 * A sparse in-memory image of a disk. It contains selected parts of the disk at their original
 * offsets, and all other ranges read as zeroes. With this image, the host's libblkid can probe a
 * disk that is not a local file. By choosing what to put into the image, the caller also controls
 * which parts of the disk libblkid sees.
 *
 * <p>Threading: confined to one thread.
 */
public final class PartialDiskImage implements Closeable {
  private final int fd = Libc.memfdCreate("mirrorctl-disk");
  private boolean intact;
  private boolean blank = true;

  /** Creates a blank image of a disk of the given size. */
  public PartialDiskImage(long bytes) {
    this.intact = fd >= 0 && Libc.truncate(fd, bytes) == 0;
  }

  /** Returns whether the host has the library that can probe these images. */
  public static boolean isSupported() {
    return LibblkidBinding.installed().isPresent();
  }

  /**
   * Adds the data that is stored at {@code offset} on the disk.
   *
   * @param bytes a direct buffer
   */
  public void add(long offset, ByteBuffer bytes) {
    blank = false;
    intact = intact && Libc.pwrite(fd, MemorySegment.ofBuffer(bytes), offset) == bytes.remaining();
  }

  /**
   * Returns the names of the signatures that libblkid finds in the image, such as {@code
   * zfs_member} or {@code mac partition table}. The list is empty if the library finds nothing,
   * fails, or is not installed.
   */
  public ImmutableList<String> signatures() {
    return LibblkidBinding.installed()
        .filter(_ -> intact && !blank)
        .map(library -> ImmutableList.copyOf(library.probeTypes(fd)))
        .orElse(ImmutableList.of());
  }

  @Override
  public void close() {
    if (fd >= 0) {
      Libc.close(fd);
    }
  }
}

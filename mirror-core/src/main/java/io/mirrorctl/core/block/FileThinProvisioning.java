package io.mirrorctl.core.block;

import static io.mirrorctl.core.block.Libc.FALLOC_KEEP_SIZE;
import static io.mirrorctl.core.block.Libc.FALLOC_PUNCH_HOLE;
import static io.mirrorctl.core.block.Libc.FALLOC_ZERO_RANGE;

import io.mirrorctl.core.block.BlockDevice.Extent;
import java.util.ArrayList;
import java.util.EnumSet;
import java.util.List;
import java.util.Set;

/**
 * The discard and zeroing operations for a regular file. Discarding a range punches a hole. Zeroing
 * normally punches a hole too. If a zeroed range must stay allocated, its extents are marked as
 * unwritten instead. The kernel waits for the file's direct I/O to complete before it discards or
 * zeroes a range. The kernel also zeroes partial file system blocks at the edges of the range.
 *
 * <p>On a non-local file system, this class punches holes to discard a range, but never to zero a
 * range.
 */
final class FileThinProvisioning implements ThinProvisioningOperations {
  private static final int PUNCH = FALLOC_PUNCH_HOLE | FALLOC_KEEP_SIZE;
  private static final int ZERO = FALLOC_ZERO_RANGE | FALLOC_KEEP_SIZE;
  private static final int MAX_EXTENTS = 1024;

  private final String name;
  private final DeviceFileHandle file;
  private final boolean canPunchHoles;

  /**
   * Creates the discard and zeroing operations for an open file.
   *
   * @param writable whether holes may be punched in the file
   */
  FileThinProvisioning(String name, DeviceFileHandle file, boolean writable) {
    this.name = name;
    this.file = file;
    // Probe past the end of the file, where there is no data.
    long pastEnd = Math.ceilDiv(file.status().sizeBytes(), 1L << 20) << 20;
    this.canPunchHoles = writable && Libc.fallocate(file.descriptor(), PUNCH, pastEnd, 4096) == 0;
  }

  @Override
  public Set<DeviceFeature> features() {
    if (!canPunchHoles) {
      return Set.of();
    }
    return file.local()
        ? EnumSet.of(DeviceFeature.DISCARD, DeviceFeature.DISCARD_ZEROES, DeviceFeature.FAST_ZEROES)
        : EnumSet.of(DeviceFeature.DISCARD);
  }

  @Override
  public int discard(int fd, long offset, long length) {
    return canPunchHoles ? Libc.fallocate(fd, PUNCH, offset, length) : 0;
  }

  @Override
  public int zero(int fd, long offset, long length, Set<WriteOption> options) {
    if (!file.local()) {
      return Errno.EOPNOTSUPP.result();
    }
    boolean keep = options.contains(WriteOption.KEEP_ALLOCATED);
    return Libc.fallocate(fd, keep ? ZERO : PUNCH, offset, length);
  }

  @Override
  public List<Extent> extents(int fd, long offset, long length) throws DeviceException {
    if (!file.local()) {
      return List.of(new Extent(length, false, false));
    }
    int unit = file.minBlockBytes();
    List<Extent> extents = new ArrayList<>();
    long end = offset + length;
    long at = offset;
    while (at < end && extents.size() < MAX_EXTENTS) {
      long data = Libc.lseek(fd, at, Libc.SEEK_DATA);
      if (Errno.EINVAL.is(data) || Errno.EOPNOTSUPP.is(data)) {
        // The allocation is unknown, so report everything as data.
        extents.add(new Extent(end - at, false, false));
        return List.copyOf(extents);
      }
      if (Errno.ENXIO.is(data)) {
        data = end; // The rest of the file is a hole.
      }
      checkSeek(data, at);
      data = Math.min(end, data - data % unit);
      if (data > at) {
        extents.add(new Extent(data - at, true, true));
        at = data;
      } else {
        long hole = Libc.lseek(fd, at, Libc.SEEK_HOLE);
        checkSeek(hole, at);
        hole = Math.min(end, Math.max(at + unit, Math.ceilDiv(hole, unit) * unit));
        extents.add(new Extent(hole - at, false, false));
        at = hole;
      }
    }
    return List.copyOf(extents);
  }

  private void checkSeek(long result, long at) throws DeviceException {
    if (result < 0) {
      throw Errno.exception(result, "lseek to the next extent after %d of %s".formatted(at, name));
    }
  }
}

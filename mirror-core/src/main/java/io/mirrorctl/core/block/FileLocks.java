package io.mirrorctl.core.block;

import com.google.common.hash.Hashing;
import java.nio.charset.StandardCharsets;

/**
 * The file locks that prevent conflicting use of a disk or image.
 *
 * <p>The locks are open file description (OFD) locks on byte ranges. Unlike POSIX locks, OFD locks
 * also conflict between two descriptors of the same process. Closing another descriptor of the file
 * does not release an OFD lock. All locks are in a region far beyond any data:
 *
 * <pre>
 * exclusive         write lock on the whole region
 * shared by C       read lock on the one byte that the hash of C selects
 * mutex             brief write lock on byte 0 of the region
 * </pre>
 *
 * <p>To claim a file for shared use, a cluster first locks its own byte and then checks that no
 * other byte is locked. If two clusters race, at least one sees the other's lock and is refused. It
 * is possible that both clusters are refused.
 *
 * <p>QEMU takes read locks on an image to announce how it is using the image. QEMU numbers its
 * permissions: 0 for consistent reads, 1 for writes, and 3 for resizing. QEMU locks byte 100 + p if
 * it uses permission p, and byte 200 + p if it denies permission p to others. When mirrorctl opens
 * a file for writing, it locks the bytes that deny the write and resize permissions to others. The
 * open fails if QEMU already has the file open for writing. An exclusive open also locks the byte
 * which shows that the write permission is in use. Such an open fails if QEMU denies that
 * permission to others.
 */
final class FileLocks {
  private static final long REGION_START = 1L << 62;
  private static final long REGION_BYTES = 1L << 61;

  private static final long QEMU_WRITES = 101;
  private static final long QEMU_DENIES_WRITES = 201;
  private static final long QEMU_DENIES_RESIZE = 203;

  private FileLocks() {}

  /**
   * Returns whether a lock's starting offset is in the region reserved for mirrorctl's file locks.
   */
  static boolean isInClaimRegion(long firstByte) {
    return firstByte >= REGION_START;
  }

  /**
   * Claims the open file by taking the locks that the access mode requires.
   *
   * @throws DeviceException of kind {@link IoFailure#BUSY} if another user has claimed the file
   */
  static void acquire(int fd, FileStatus file, String name, DeviceAccess access)
      throws DeviceException {
    switch (access) {
      case DeviceAccess.ReadOnly _ -> {}
      case DeviceAccess.Exclusive _ -> acquireExclusive(fd, file, name);
      case DeviceAccess.SharedBy shared -> acquireShared(fd, file, name, shared);
    }
  }

  private static void acquireExclusive(int fd, FileStatus file, String name)
      throws DeviceException {
    if (!tryLock(fd, name, Libc.LOCK_WRITE, REGION_START, REGION_BYTES)) {
      throw unlockAndRefuse(fd, file, name);
    }
    if (!tryLock(fd, name, Libc.LOCK_READ, QEMU_WRITES, 1)
        || conflicts(fd, name, QEMU_DENIES_WRITES, 1)) {
      throw unlockAndRefuse(fd, file, name);
    }
    denyQemuWrites(fd, file, name);
  }

  private static void acquireShared(
      int fd, FileStatus file, String name, DeviceAccess.SharedBy access) throws DeviceException {
    long clusterByte = REGION_START + lockOffsetOf(access.cluster());
    if (!tryLock(fd, name, Libc.LOCK_READ, clusterByte, 1)
        || conflicts(fd, name, REGION_START + 1, clusterByte - REGION_START - 1)
        || conflicts(fd, name, clusterByte + 1, REGION_START + REGION_BYTES - clusterByte - 1)) {
      throw unlockAndRefuse(fd, file, name);
    }
    denyQemuWrites(fd, file, name);
  }

  /**
   * Acquires a mutex shared by all nodes that use the file, waiting if necessary. A process holds
   * the mutex for only two system calls. The wait is therefore noticeable only if another process
   * is suspended while it holds the mutex.
   */
  static void lockMutex(int fd, String name) throws DeviceException {
    check(Libc.waitForLock(fd, Libc.LOCK_WRITE, REGION_START, 1), name);
  }

  static void unlockMutex(int fd) {
    Libc.setLock(fd, Libc.LOCK_NONE, REGION_START, 1);
  }

  /**
   * Prevents QEMU from writing to the file. If a QEMU process tries to lock the file for writing at
   * the same moment, at least one of the two processes detects the conflict.
   */
  private static void denyQemuWrites(int fd, FileStatus file, String name) throws DeviceException {
    if (!tryLock(fd, name, Libc.LOCK_READ, QEMU_DENIES_WRITES, 1)
        || !tryLock(fd, name, Libc.LOCK_READ, QEMU_DENIES_RESIZE, 1)
        || conflicts(fd, name, QEMU_WRITES, 1)) {
      throw unlockAndRefuse(fd, file, name);
    }
  }

  /**
   * Returns the offset of the byte to lock for the given cluster. The offset is relative to the
   * start of the lock region. The first two bytes and the last byte of the region are never chosen,
   * so the locked byte has neighbors on both sides.
   */
  private static long lockOffsetOf(String cluster) {
    long hash = Hashing.sha256().hashString(cluster, StandardCharsets.UTF_8).asLong();
    return 2 + Long.remainderUnsigned(hash, REGION_BYTES - 3);
  }

  private static boolean tryLock(int fd, String name, short type, long start, long length)
      throws DeviceException {
    int result = Libc.setLock(fd, type, start, length);
    if (Errno.EAGAIN.is(result) || Errno.EACCES.is(result)) {
      return false;
    }
    check(result, name);
    return true;
  }

  private static boolean conflicts(int fd, String name, long start, long length)
      throws DeviceException {
    int result = Libc.wouldConflict(fd, Libc.LOCK_WRITE, start, length);
    check(result, name);
    return result == 1;
  }

  private static void check(int result, String name) throws DeviceException {
    if (result < 0) {
      throw Errno.exception(
          result, "locking " + name + " (members need a file system with byte-range locks)");
    }
  }

  private static DeviceException unlockAndRefuse(int fd, FileStatus file, String name) {
    // Release this descriptor's locks first, so that the error message does not list this process
    // as a holder.
    Libc.setLock(fd, Libc.LOCK_NONE, 0, Long.MAX_VALUE);
    return new DeviceException(IoFailure.BUSY, DeviceHolderFinder.fileInUseMessage(file, name))
        .selfExplanatory();
  }
}

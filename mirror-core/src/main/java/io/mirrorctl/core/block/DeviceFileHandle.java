package io.mirrorctl.core.block;

import static io.mirrorctl.core.block.SectorRange.SECTOR_BYTES;

import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.lang.foreign.Arena;
import java.lang.foreign.MemorySegment;
import java.lang.foreign.ValueLayout;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Optional;

/**
 * An open regular file or block device, with its detected properties. The handle holds the file
 * locks that its access mode requires.
 *
 * @param sizeBytes the size, rounded down to a multiple of {@code minBlockBytes} bytes
 * @param memoryAlign the required alignment of a buffer's address
 * @param direct whether I/O bypasses the page cache
 * @param durableWrites whether a write with RWF_DSYNC can be trusted to be durable
 * @param local whether only this host's kernel serves the file; see {@link FileSystem#isLocal}
 */
record DeviceFileHandle(
    int descriptor,
    FileStatus status,
    long sizeBytes,
    int minBlockBytes,
    int preferredBlockBytes,
    int memoryAlign,
    boolean direct,
    boolean durableWrites,
    boolean local) {

  private static final int MAX_BLOCK_BYTES = 4096;

  private static final int MAX_ATTEMPTS = 30;
  private static final Duration RETRY_DELAY = Duration.ofMillis(10);

  /**
   * Opens a file and takes the locks that the access mode requires.
   *
   * @param preferDirect whether to use direct I/O if the file supports it
   */
  static DeviceFileHandle open(Path path, DeviceAccess access, boolean preferDirect)
      throws IOException {
    FileStatus found = FileStatus.of(path);
    if (!found.isRegularFile() && !found.isBlockDevice()) {
      throw new DeviceException(
          IoFailure.INVALID,
          "%s is %s; a member must be a regular file or a block device"
              .formatted(path, found.kind()));
    }
    boolean direct = preferDirect && found.directOffsetAlign() != 0;
    int fd = direct ? openWithFlags(path, found, access, Libc.O_DIRECT) : -1;
    if (!direct || Errno.EINVAL.is(fd)) {
      direct = false;
      fd = openWithFlags(path, found, access, 0);
    }
    if (fd < 0) {
      throw openFailure(path, found, access, fd);
    }
    boolean claimed = false;
    try {
      DeviceFileHandle file = claim(fd, path, found, access, direct);
      claimed = true;
      return file;
    } finally {
      if (!claimed) {
        Libc.close(fd);
      }
    }
  }

  private static int openWithFlags(Path path, FileStatus file, DeviceAccess access, int flags) {
    int mode = access instanceof DeviceAccess.ReadOnly ? Libc.O_RDONLY : Libc.O_RDWR;
    boolean exclusive = file.isBlockDevice() && access instanceof DeviceAccess.Exclusive;
    return exclusive ? openExclusively(path, file, flags | mode) : Libc.open(path, flags | mode);
  }

  private static int openExclusively(Path path, FileStatus disk, int flags) {
    return openExclusively(path, disk, flags, DeviceFileHandle::pauseBeforeRetry);
  }

  private static void pauseBeforeRetry() {
    try {
      Env.system().sleep(RETRY_DELAY);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }

  /**
   * Opens a disk exclusively, and retries briefly if the disk is busy. A disk can stay busy for a
   * moment after a process that used Linux AIO has closed it.
   *
   * @param pause waits between two attempts
   */
  static int openExclusively(Path path, FileStatus disk, int flags, Runnable pause) {
    int fd = Libc.open(path, flags | Libc.O_EXCL);
    for (int left = MAX_ATTEMPTS;
        Errno.EBUSY.is(fd) && left > 0 && !DeviceHolderFinder.isMountedOrHeld(disk);
        left--) {
      pause.run();
      fd = Libc.open(path, flags | Libc.O_EXCL);
    }
    return fd;
  }

  private static DeviceException openFailure(
      Path path, FileStatus file, DeviceAccess access, int result) {
    if (Errno.EBUSY.is(result) && file.isBlockDevice()) {
      return new DeviceException(
              IoFailure.BUSY, DeviceHolderFinder.deviceInUseMessage(file, path.toString()))
          .selfExplanatory();
    }
    String purpose = access instanceof DeviceAccess.ReadOnly ? "reading" : "writing";
    return Errno.exception(result, "opening %s for %s".formatted(path, purpose));
  }

  private static DeviceFileHandle claim(
      int fd, Path path, FileStatus found, DeviceAccess access, boolean direct) throws IOException {
    String name = path.toString();
    FileStatus file = FileStatus.of(fd, name);
    if (!file.isSameFile(found)) {
      throw new DeviceException(
              IoFailure.GONE,
              name + " was replaced by another file while it was being opened; try again")
          .selfExplanatory();
    }
    FileLocks.acquire(fd, file, name, access);
    if (file.isRegularFile() && !(access instanceof DeviceAccess.ReadOnly)) {
      checkNotLoopBacking(path);
    }
    if (file.isBlockDevice()) {
      return ofBlockDevice(fd, path, file, access, direct);
    }
    return ofRegularFile(fd, name, file, direct);
  }

  private static void checkNotLoopBacking(Path path) throws DeviceException {
    Optional<String> loop = DeviceHolderFinder.findLoopDevice(path);
    if (loop.isPresent()) {
      throw new DeviceException(
              IoFailure.BUSY,
              "%1$s is in use as the backing file of %2$s; detach that first (losetup --detach %2$s)"
                  .formatted(path, loop.get()))
          .selfExplanatory();
    }
  }

  private static DeviceFileHandle ofBlockDevice(
      int fd, Path path, FileStatus file, DeviceAccess access, boolean direct)
      throws DeviceException {
    String name = path.toString();
    if (access instanceof DeviceAccess.SharedBy) {
      checkNotMounted(fd, path, file);
    }
    if (!(access instanceof DeviceAccess.ReadOnly) && queryIoctl(fd, Libc.BLKROGET, name) != 0) {
      throw new DeviceException(
              IoFailure.READ_ONLY,
              ("%1$s is a read-only device; make it writable (blockdev --setrw %1$s), or use"
                      + " it read-only (assemble --readonly)")
                  .formatted(name))
          .selfExplanatory();
    }
    int logical = (int) queryIoctl(fd, Libc.BLKSSZGET, name);
    int physical = (int) queryIoctl(fd, Libc.BLKPBSZGET, name);
    int minBlockBytes = Math.max(SECTOR_BYTES, logical);
    int memoryAlign = file.directMemoryAlign() > 0 ? file.directMemoryAlign() : minBlockBytes;
    long size = alignedSize(queryIoctl(fd, Libc.BLKGETSIZE64, name), minBlockBytes, name);
    int preferredBlockBytes = Math.max(MAX_BLOCK_BYTES, Math.max(minBlockBytes, physical));
    return new DeviceFileHandle(
        fd, file, size, minBlockBytes, preferredBlockBytes, memoryAlign, direct, direct, true);
  }

  private static DeviceFileHandle ofRegularFile(
      int fd, String name, FileStatus file, boolean direct) throws DeviceException {
    FileSystem system = FileSystem.of(Libc.fileSystemMagic(fd));
    int minBlockBytes = SECTOR_BYTES;
    int memoryAlign = 1;
    if (direct && file.directOffsetAlign() > 0) {
      // Once a file has shared blocks, XFS asks for writes of whole blocks. That is only a
      // preference, because it accepts smaller writes and passes them through the page cache.
      int align = system == FileSystem.XFS ? file.directReadAlign() : file.directOffsetAlign();
      minBlockBytes = Math.max(SECTOR_BYTES, align);
      memoryAlign = file.directMemoryAlign();
    } else if (direct) {
      minBlockBytes = probeBlockSize(fd, file.sizeBytes());
      memoryAlign = minBlockBytes;
    }
    long size = alignedSize(file.sizeBytes(), minBlockBytes, name);
    int preferredBlockBytes =
        Math.max(minBlockBytes, Math.clamp(file.preferredBytes(), MAX_BLOCK_BYTES, 1 << 20));
    return new DeviceFileHandle(
        fd,
        file,
        size,
        minBlockBytes,
        Integer.highestOneBit(preferredBlockBytes),
        memoryAlign,
        direct,
        direct && system.honoursDurableWrites(),
        system.isLocal());
  }

  /** Returns the block size that a {@link PartialWriteLock} needs, or 0 if the file needs none. */
  int copyOnWriteBlockBytes(String name) throws DeviceException {
    if (!direct
        || !status.isRegularFile()
        || !local
        || FileSystem.of(Libc.fileSystemMagic(descriptor)) != FileSystem.XFS) {
      return 0;
    }
    long bytes = Libc.fileSystemBlockBytes(descriptor);
    if (bytes < 0) {
      throw Errno.exception(bytes, "fstatfs of " + name);
    }
    return (int) bytes;
  }

  /** Returns whether the kernel can use this buffer for I/O without a copy. */
  boolean canUseDirectly(ByteBuffer buffer) {
    return buffer.isDirect() && buffer.alignmentOffset(buffer.position(), memoryAlign) == 0;
  }

  /** Returns the current size, rounded down to a multiple of the minimum request size. */
  long measureSize(String name) throws DeviceException {
    long bytes =
        status.isBlockDevice()
            ? queryIoctl(descriptor, Libc.BLKGETSIZE64, name)
            : FileStatus.of(descriptor, name).sizeBytes();
    return alignedSize(bytes, minBlockBytes, name);
  }

  /**
   * Finds the minimum request size for direct I/O by trying reads of increasing size. This method
   * is needed on kernels that do not report the minimum size.
   */
  private static int probeBlockSize(int fd, long fileBytes) {
    try (Arena arena = Arena.ofConfined()) {
      MemorySegment buffer = arena.allocate(MAX_BLOCK_BYTES, MAX_BLOCK_BYTES);
      int unit = SECTOR_BYTES;
      while (unit < MAX_BLOCK_BYTES) {
        long offset = fileBytes >= 2L * unit ? unit : 0;
        if (!Errno.EINVAL.is(Libc.pread(fd, buffer.asSlice(0, unit), offset))) {
          return unit;
        }
        unit *= 2;
      }
      return unit;
    }
  }

  private static long alignedSize(long bytes, int unit, String name) throws DeviceException {
    if (bytes < unit) {
      throw new DeviceException(
          IoFailure.INVALID,
          bytes == 0
              ? name + " is empty; set the size of a file with truncate -s SIZE FILE"
              : "%s has %d bytes, less than one sector of %d bytes".formatted(name, bytes, unit));
    }
    return bytes - bytes % unit;
  }

  /**
   * Checks that a shared disk is not mounted. The check opens the disk exclusively for a moment. A
   * node cannot keep the disk open exclusively, because other nodes need it too. The check
   * therefore runs only once, after the disk has been locked. The nodes take turns running the
   * check, because a node would otherwise mistake another node's exclusive open for a mount.
   */
  private static void checkNotMounted(int fd, Path path, FileStatus file) throws DeviceException {
    int exclusiveFd;
    FileLocks.lockMutex(fd, path.toString());
    try {
      exclusiveFd = openExclusively(path, file, Libc.O_RDONLY);
      if (exclusiveFd >= 0) {
        Libc.close(exclusiveFd);
      }
    } finally {
      FileLocks.unlockMutex(fd);
    }
    if (exclusiveFd < 0) {
      throw openFailure(path, file, new DeviceAccess.Exclusive(), exclusiveFd);
    }
  }

  private static long queryIoctl(int fd, long request, String name) throws DeviceException {
    try (Arena arena = Arena.ofConfined()) {
      MemorySegment value = arena.allocate(8, 8);
      int result = Libc.ioctl(fd, request, value);
      if (result < 0) {
        throw Errno.exception(result, "ioctl 0x%x of %s".formatted(request, name));
      }
      return request == Libc.BLKGETSIZE64
          ? value.get(ValueLayout.JAVA_LONG, 0)
          : value.get(ValueLayout.JAVA_INT, 0);
    }
  }

  /**
   * The file systems that are known to honor requests such as hole punching, instead of treating
   * them as hints. Each file system is identified by its statfs(2) magic number.
   *
   * <p>FUSE, network file systems and others pass requests to a server, which might carry them out
   * only in part. For example, QEMU's FUSE export treats hole punching as a hint and keeps the
   * data. A FUSE server might also ignore the flag that marks a write as durable. On a file system
   * that this enum does not list, the device writes zeroes explicitly and makes writes durable with
   * a separate flush. The device also reports every range as allocated.
   */
  enum FileSystem {
    EXT(0xef53, true),
    XFS(0x58465342, true),
    BTRFS(0x9123683e, true),
    F2FS(0xf2f52010, false),
    TMPFS(0x01021994, false),
    OVERLAYFS(0x794c7630, false),
    ZFS(0x2fc12fc1, false),
    OTHER(0, false);

    private final int magic;
    private final boolean durableWrites;

    FileSystem(int magic, boolean durableWrites) {
      this.magic = magic;
      this.durableWrites = durableWrites;
    }

    static FileSystem of(long magic) {
      for (FileSystem known : values()) {
        if (known.magic == (int) magic) {
          return known;
        }
      }
      return OTHER;
    }

    /** Returns whether a direct write with RWF_DSYNC is durable when the system call returns. */
    boolean honoursDurableWrites() {
      return durableWrites;
    }

    /**
     * Returns whether the file is local, which means that this host's kernel handles its I/O
     * without involving a server. In a local file, holes read as zeroes and can be distinguished
     * from data. Flushing a local file also covers the writes of every other process that uses it.
     */
    boolean isLocal() {
      return this != OTHER;
    }
  }
}

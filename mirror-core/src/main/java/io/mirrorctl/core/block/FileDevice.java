package io.mirrorctl.core.block;

import static com.google.common.base.Preconditions.checkArgument;

import com.google.common.collect.Sets;
import com.google.errorprone.annotations.FormatMethod;
import com.google.errorprone.annotations.FormatString;
import io.mirrorctl.core.block.AioBatch.BlockingPolicy;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.lang.foreign.MemorySegment;
import java.nio.ByteBuffer;
import java.nio.ReadOnlyBufferException;
import java.nio.file.Path;
import java.util.EnumSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.Consumer;
import org.jspecify.annotations.Nullable;

/**
 * A regular file or block device on this host.
 *
 * <p>I/O is direct and bypasses the page cache, so that a node reads what other hosts have written.
 * If the file system does not support direct I/O, the device uses the page cache; see {@link
 * #direct}. With the page cache, one failed flush makes all later flushes and durable writes fail,
 * because the kernel drops the data that it could not write. The same applies to every file on a
 * local file system, which may use the page cache even for direct I/O.
 *
 * <p>Buffers: suitably aligned direct buffers, including all buffers from {@link AlignedBuffers},
 * are used without copying. Other buffers are copied. A buffer's position is unchanged when a
 * request fails.
 *
 * <p>Durability: on block devices, ext4, XFS and btrfs, a write with {@link WriteOption#DURABLE}
 * uses RWF_DSYNC. Devices that support FUA execute an RWF_DSYNC write without a full flush. On
 * other file systems, a durable write is followed by fdatasync. A zeroing or discard request with
 * {@code DURABLE} is also followed by fdatasync.
 *
 * <p>Zeroing a range of a file punches a hole. With {@link WriteOption#KEEP_ALLOCATED}, the file
 * system keeps the range allocated and marks it as unwritten instead. A block device uses its own
 * zeroing command if it has one. If no faster method is available, explicit zeroes are written. A
 * discard punches a hole in a file. On a block device, a discard zeroes the range in a way that
 * deallocates storage. If the storage supports neither method, a discard does nothing.
 *
 * <p>Threading: calls block uninterruptibly in the kernel. Use platform threads, because a virtual
 * thread would block its carrier. A thread that is interrupted before its request starts gets
 * {@link InterruptedIOException} and stays interrupted. An interrupt never harms the device.
 */
public final class FileDevice implements KernelDisk {
  private static final int MAX_REQUEST_BYTES = AlignedBuffers.MAX_BUFFER_BYTES;

  /**
   * The maximum number of bytes that one system call zeroes or discards. Long ranges are split
   * because the kernel blocks other I/O to the file during each call.
   */
  private static final long RANGE_PIECE_BYTES = 256L << 20;

  private final String name;
  private final DeviceFileHandle file;
  private final RefCountedDescriptor descriptor;
  private final TruncationDetector truncationDetector;
  private final DevicePathVerifier pathVerifier;
  private final BlockingPolicy blockingPolicy;
  private final BlockingFileIo io;
  private final PartialWriteLock partialWriteLock;
  private final ChangeWatch changeWatch = new ChangeWatch();
  private final FlushFailureTracker flushFailures;
  private final BlockSizes sizes;
  private final ThinProvisioningOperations provisioning;
  private final boolean readOnly;
  private final boolean inMemory;
  private final AtomicLong sizeBytes;

  /**
   * The features that the device is currently known to support. The set can change, because a disk
   * can reject a command that it has advertised.
   */
  private volatile Set<DeviceFeature> features;

  private volatile Consumer<DiskCalls> closeHook = _ -> {};

  private volatile boolean fileSystemFailed;

  private FileDevice(Path path, DeviceFileHandle file, DeviceAccess access) throws DeviceException {
    this.name = path.toString();
    this.file = file;
    this.descriptor =
        new RefCountedDescriptor(file.descriptor(), name) {
          @Override
          void close(int number) {
            closeHook.accept((request, argument) -> Libc.ioctl(number, request, argument));
            flushFailures.close();
            super.close(number);
          }
        };
    this.blockingPolicy = new BlockingPolicy(name, file.status());
    this.sizes =
        new BlockSizes(file.minBlockBytes(), file.preferredBlockBytes(), MAX_REQUEST_BYTES);
    this.sizeBytes = new AtomicLong(file.sizeBytes());
    this.truncationDetector = new TruncationDetector(name, file, sizeBytes::get);
    this.partialWriteLock = new PartialWriteLock(file.copyOnWriteBlockBytes(name));
    this.readOnly = access instanceof DeviceAccess.ReadOnly;
    this.pathVerifier = new DevicePathVerifier(path, file, readOnly);
    this.inMemory = pathVerifier.isInMemory();
    this.provisioning =
        file.status().isBlockDevice()
            ? BlockDeviceThinProvisioning.of(file.status(), access, this)
            : new FileThinProvisioning(name, file, !readOnly);
    Set<DeviceFeature> found = EnumSet.noneOf(DeviceFeature.class);
    if (readOnly) {
      found.add(DeviceFeature.READ_ONLY);
    } else {
      found.addAll(provisioning.features());
    }
    if (file.local()) {
      found.add(DeviceFeature.SHARED_FLUSH);
    }
    this.features = Sets.immutableEnumSet(found);
    // The tracker opens a descriptor, so no step that can fail may follow it.
    this.flushFailures = new FlushFailureTracker(name, file, readOnly);
    this.io = new BlockingFileIo(name, file, sizeBytes::get, flushFailures);
  }

  /**
   * Opens a regular file or block device. The size is measured now, and again by {@link
   * #remeasure}. A partial sector at the end of a file is ignored.
   *
   * @throws DeviceException of kind BUSY if the file is in use, with a message that names the users
   *     that this process can see; READ_ONLY if the file is not writable; GONE if it does not
   *     exist; INVALID if it is empty, or neither a file nor a block device; or NOT_SUPPORTED if
   *     its file system does not support locks
   */
  public static FileDevice open(Path path, DeviceAccess access) throws IOException {
    return open(path, access, true);
  }

  /** Like {@link #open}, but uses the page cache even if direct I/O is possible. */
  static FileDevice openBuffered(Path path, DeviceAccess access) throws IOException {
    return open(path, access, false);
  }

  private static FileDevice open(Path path, DeviceAccess access, boolean direct)
      throws IOException {
    DeviceFileHandle file = DeviceFileHandle.open(path, access, direct);
    try {
      return new FileDevice(path, file, access);
    } catch (DeviceException | RuntimeException | Error e) {
      Libc.close(file.descriptor());
      throw e;
    }
  }

  @Override
  public String name() {
    return name;
  }

  @Override
  public long sizeBytes() {
    return sizeBytes.get();
  }

  @Override
  public long remeasure() throws IOException {
    int _ = beginRequest("remeasure", 0, 0, 0);
    try {
      return sizeBytes.accumulateAndGet(file.measureSize(name), Math::max);
    } finally {
      descriptor.leave();
    }
  }

  @Override
  public BlockSizes blockSizes() {
    return sizes;
  }

  @Override
  public Set<DeviceFeature> features() {
    return features;
  }

  /** Returns whether the data is stored only in memory, so that a reboot erases it. */
  public boolean isInMemory() {
    return inMemory;
  }

  /**
   * Measures how much a writable sparse file can still grow, and the free space on its file system.
   * The call can block while it waits for the file system.
   */
  public Optional<SparseFileSpaceUsage> space() throws IOException {
    return pathVerifier.space();
  }

  /** Returns whether I/O bypasses the page cache. */
  public boolean direct() {
    return file.direct();
  }

  @Override
  public void read(long offset, ByteBuffer into) throws IOException {
    if (into.isReadOnly()) {
      throw new ReadOnlyBufferException();
    }
    int fd = beginRequest("read", offset, into.remaining(), MAX_REQUEST_BYTES);
    try {
      io.read(fd, into, offset);
      truncationDetector.check(fd);
    } finally {
      descriptor.leave();
    }
    into.position(into.limit());
  }

  @Override
  public void write(long offset, ByteBuffer from, Set<WriteOption> options) throws IOException {
    int fd = beginWrite("write", offset, from.remaining(), MAX_REQUEST_BYTES);
    try (var _ = changeWatch.begin(offset, from.remaining());
        var _ = partialWriteLock.acquire(offset, from.remaining())) {
      io.write(fd, from, offset, options.contains(WriteOption.DURABLE));
    } finally {
      descriptor.leave();
    }
    from.position(from.limit());
  }

  @Override
  public boolean start(Batch batch, long offset, ByteBuffer buffer, Transfer transfer) {
    int bytes = buffer.remaining();
    long blocker = blockingPolicy.blockerOf(transfer);
    boolean mayBlock = blocker != AioBatch.NON_BLOCKING;
    boolean canUseAio =
        batch instanceof AioBatch aio
            && file.direct()
            // Use asynchronous I/O only on known file systems, because others may block while they
            // wait for a server.
            && file.durableWrites()
            && file.canUseDirectly(buffer)
            && isValidRequest(offset, bytes, MAX_REQUEST_BYTES)
            && (!mayBlock || aio.acceptsBlockingRequests())
            && (transfer.isWrite() ? !readOnly : !buffer.isReadOnly())
            && (io.supportsDsync() || !transfer.isDurable());
    if (!canUseAio) {
      return false;
    }
    int fd = descriptor.tryEnter();
    if (fd < 0) {
      return false;
    }
    PartialWriteLock.Hold hold =
        transfer.isWrite() ? tryAdmitWrite(offset, bytes) : PartialWriteLock.NOT_NEEDED;
    if (hold == null) {
      descriptor.leave();
      return false;
    }
    int flags = mayBlock ? 0 : AioBatch.RWF_NOWAIT;
    if (transfer.isDurable()) {
      flags |= AioBatch.RWF_DSYNC;
    }
    boolean added =
        ((AioBatch) batch)
            .add(
                transfer.isWrite() ? AioBatch.OP_WRITE : AioBatch.OP_READ,
                fd,
                offset,
                buffer,
                flags,
                blocker,
                () -> mayBegin(transfer, fd),
                result -> {
                  hold.close();
                  Transfer.Outcome outcome = outcome(transfer, fd, offset, bytes, result);
                  descriptor.leave();
                  if (!mayBlock) {
                    blockingPolicy.recordNonBlockingResult(transfer, result);
                  }
                  transfer.ended(outcome);
                });
    if (!added) {
      hold.close();
      descriptor.leave();
    }
    return added;
  }

  /** Admits an asynchronous write, or returns null if it would have to wait. */
  private PartialWriteLock.@Nullable Hold tryAdmitWrite(long offset, int bytes) {
    ChangeWatch.Change change = changeWatch.tryBegin(offset, bytes);
    if (change == null) {
      return null;
    }
    PartialWriteLock.Hold hold = partialWriteLock.tryAcquire(offset, bytes);
    if (hold == null) {
      change.close();
      return null;
    }
    return () -> {
      hold.close();
      change.close();
    };
  }

  /** A write to a truncated file stays unfinished, and its blocking retry reports the failure. */
  private boolean mayBegin(Transfer transfer, int fd) {
    try {
      return (!transfer.isWrite() || truncationDetector.isIntactForGroup(fd))
          && transfer.mayBegin();
    } catch (OutOfMemoryError _) { // The rest of the batch must still be submitted.
      return false;
    }
  }

  /** Returns the outcome of a read or write, given its result from the kernel. */
  private Transfer.Outcome outcome(Transfer transfer, int fd, long offset, int bytes, int result) {
    if (!transfer.isWrite() && !truncationDetector.isIntactForGroup(fd)) {
      return new Transfer.Failed(truncationDetector.failure());
    }
    if (result == bytes) {
      return transfer.isDurable() ? flushFailures.confirmDurable() : Transfer.Outcome.DONE;
    }
    // Older kernels return EINVAL for unknown flags.
    if (result >= 0
        || Errno.EAGAIN.is(result)
        || Errno.EINTR.is(result)
        || Errno.EOPNOTSUPP.is(result)
        || Errno.EINVAL.is(result)) {
      return Transfer.Outcome.UNFINISHED;
    }
    String call = transfer.isWrite() ? "write" : "read";
    return new Transfer.Failed(Errno.exception(result, io.describe(call, bytes, offset)));
  }

  @Override
  public void flush() throws IOException {
    int fd = beginRequest("flush", 0, 0, 0);
    try {
      io.sync(fd);
    } finally {
      descriptor.leave();
    }
  }

  /**
   * Adds a flush to a batch. Batched flushes require direct I/O, because flushes through the page
   * cache must be serialized.
   */
  @Override
  public boolean startFlush(Batch batch, Transfer flush) {
    if (!(batch instanceof AioBatch aio) || !file.direct()) {
      return false;
    }
    int fd = descriptor.tryEnter();
    if (fd < 0) {
      return false;
    }
    boolean added =
        aio.addFlush(
            fd,
            flush::mayBegin,
            result -> {
              Transfer.Outcome outcome =
                  result == 0 ? flushFailures.confirmDurable() : outcomeOfFlush(result, name);
              if (outcome instanceof Transfer.Failed(DeviceException cause)) {
                flushFailures.onFailure(cause);
              }
              descriptor.leave();
              flush.ended(outcome);
            });
    if (!added) {
      descriptor.leave();
    }
    return added;
  }

  /**
   * Returns the outcome of a flush that did not succeed. Retrying a flush is allowed only if the
   * flush never started. The kernel reports a write error only once, so the retry of a failed flush
   * would wrongly succeed.
   */
  static Transfer.Outcome outcomeOfFlush(int result, String name) {
    return Errno.EAGAIN.is(result)
        ? Transfer.Outcome.UNFINISHED
        : new Transfer.Failed(Errno.exception(result, "fdatasync of " + name));
  }

  @Override
  public void discard(long offset, long length, Set<WriteOption> options) throws IOException {
    int fd = beginWrite("discard", offset, length, Long.MAX_VALUE);
    try (var _ = changeWatch.begin(offset, length)) {
      long end = offset + length;
      for (long at = offset; at < end; at = endOfPiece(at, end)) {
        discard(fd, at, endOfPiece(at, end) - at);
      }
      if (options.contains(WriteOption.DURABLE)) {
        io.sync(fd);
      }
    } finally {
      descriptor.leave();
    }
  }

  private void discard(int fd, long offset, long length) throws DeviceException {
    LeaseCheckedWrite.check();
    int result = provisioning.discard(fd, offset, length);
    if (Errno.EOPNOTSUPP.is(result)) {
      features =
          Sets.immutableEnumSet(
              Sets.difference(
                  features, EnumSet.of(DeviceFeature.DISCARD, DeviceFeature.DISCARD_ZEROES)));
      // The device has advertised that a discard zeroes the range, so zero the range explicitly.
      zero(fd, offset, length, WriteOption.NONE);
    } else {
      io.checkResult(result, "discard", length, offset);
    }
  }

  @Override
  public void writeZeroes(long offset, long length, Set<WriteOption> options) throws IOException {
    int fd = beginWrite("write zeroes of", offset, length, Long.MAX_VALUE);
    try (var _ = changeWatch.begin(offset, length)) {
      long end = offset + length;
      for (long at = offset; at < end; at = endOfPiece(at, end)) {
        zero(fd, at, endOfPiece(at, end) - at, options);
      }
      if (options.contains(WriteOption.DURABLE)) {
        io.sync(fd);
      }
    } finally {
      descriptor.leave();
    }
  }

  @Override
  public List<Extent> extents(long offset, long length) throws IOException {
    checkArgument(length > 0, "extents of %s bytes", length);
    int fd = beginRequest("extents", offset, length, Long.MAX_VALUE);
    try {
      return provisioning.extents(fd, offset, length);
    } finally {
      descriptor.leave();
    }
  }

  /** Implements {@link Holes#nextData}. */
  long nextData(long offset) throws IOException {
    int fd = beginRequest("the search for data in", offset, 0, 0);
    try {
      long data =
          file.local() && file.status().isRegularFile()
              ? Libc.lseek(fd, offset, Libc.SEEK_DATA)
              : offset;
      if (data < 0 && !Errno.ENXIO.is(data)) {
        throw Errno.exception(data, "lseek to the data after %d of %s".formatted(offset, name));
      }
      truncationDetector.check(fd);
      return data < 0 ? sizeBytes() : Math.min(data, sizeBytes());
    } finally {
      descriptor.leave();
    }
  }

  /**
   * Makes a range of another file on the same file system share the blocks of a range of this file.
   * All I/O to both files waits meanwhile, for a time that grows with the number of extents.
   */
  public void cloneTo(DirectoryFile target, long offset, long targetOffset, long length)
      throws IOException {
    checkArgument(length > 0, "a clone of %s bytes", length); // The kernel would clone everything.
    int fd = beginRequest("clone", offset, length, Long.MAX_VALUE);
    try {
      target.cloneFrom(fd, offset, targetOffset, length);
    } finally {
      descriptor.leave();
    }
  }

  /** Makes a range share the blocks of another file, without announcing that as a change. */
  void cloneFrom(FileDevice source, long sourceOffset, long offset, long length)
      throws IOException {
    int fd = beginWrite("clone", offset, length, Long.MAX_VALUE);
    try {
      // The descriptor is only lent, and stays open.
      source.cloneTo(new DirectoryFile(fd, name), sourceOffset, offset, length);
    } finally {
      descriptor.leave();
    }
  }

  /** Returns the first page of the extents of a regular file, cut to the given range. */
  public List<MappedExtent> map(long offset, long length) throws IOException {
    return map(offset, length, MappedExtent.PAGE_EXTENTS);
  }

  /** Works like {@link #map(long, long)}, with a page of the given number of extents. */
  public List<MappedExtent> map(long offset, long length, int limit) throws IOException {
    int fd = beginRequest("mapping", offset, length, Long.MAX_VALUE);
    try {
      return MappedExtent.read(fd, name, offset, length, limit, false).stream()
          .map(extent -> extent.from(offset).until(offset + length))
          .toList();
    } finally {
      descriptor.leave();
    }
  }

  /** Returns the number of writes, zeroings and discards that have begun. */
  public long changes() {
    return changeWatch.changes();
  }

  ChangeWatch changeWatch() {
    return changeWatch;
  }

  @Override
  public int ioctl(long request, MemorySegment argument) throws DeviceException {
    int fd = enter();
    try {
      return Libc.ioctl(fd, request, argument);
    } finally {
      descriptor.leave();
    }
  }

  @Override
  public void atEnd(Consumer<DiskCalls> task) {
    closeHook = task;
  }

  @Override
  public Optional<String> checkPath() throws IOException {
    if (fileSystemFailed) {
      return Optional.empty();
    }
    // A stalled path lookup must not delay close(), so the descriptor is validated only afterwards.
    Optional<String> fault = pathVerifier.check();
    int _ = enter();
    descriptor.leave();
    // Do not report a path fault for an unplugged disk, because the disk fails anyway and has no
    // data left to save.
    return fault.filter(_ -> trouble().isEmpty());
  }

  @Override
  public boolean isUnplugged() {
    int fd = descriptor.tryEnter();
    if (fd < 0) {
      return fileSystemFailed;
    }
    try {
      return truncationDetector.isUnplugged(fd);
    } finally {
      descriptor.leave();
    }
  }

  @Override
  public Optional<String> trouble() {
    int fd = descriptor.tryEnter();
    if (fd < 0) {
      return fileSystemFailed ? Optional.of(describeShutdown()) : Optional.empty();
    }
    try {
      return truncationDetector.describeFault(fd);
    } finally {
      descriptor.leave();
    }
  }

  /**
   * Closes the file if its file system has shut down, so that the file system can be unmounted. The
   * device then behaves like an unplugged disk. It never reopens the file, whose unflushed writes
   * may be lost.
   */
  public void releaseIfShutDown() throws IOException {
    int fd = descriptor.tryEnter();
    if (fd < 0) {
      return;
    }
    try {
      if (!OpenDirectory.failsWithIoError(Path.of("/proc/self/fd/" + fd))) {
        return;
      }
    } finally {
      descriptor.leave();
    }
    fileSystemFailed = true;
    descriptor.close();
  }

  private String describeShutdown() {
    return "the file system of %s has shut down".formatted(name);
  }

  private int enter() throws DeviceException {
    try {
      return descriptor.enter();
    } catch (DeviceException e) {
      throw fileSystemFailed ? new DeviceException(IoFailure.GONE, describeShutdown()) : e;
    }
  }

  /** Returns the file status that {@code statx} reported when the device was opened. */
  FileStatus status() {
    return file.status();
  }

  /**
   * Waits for requests in flight, and then closes the file and releases its locks. If the wait is
   * interrupted, the file is closed when the last request in flight completes.
   */
  @Override
  public void close() throws IOException {
    descriptor.close();
  }

  @Override
  public String toString() {
    return name;
  }

  private int beginWrite(String operation, long offset, long length, long maxLength)
      throws IOException {
    if (readOnly) {
      throw new DeviceException(IoFailure.READ_ONLY, name + " was opened for reading only");
    }
    int fd = beginRequest(operation, offset, length, maxLength);
    boolean intact = false;
    try {
      truncationDetector.check(fd);
      intact = true;
      return fd;
    } finally {
      if (!intact) {
        descriptor.leave();
      }
    }
  }

  /**
   * Validates a request and returns the file descriptor on which to execute it. The caller must
   * call {@link RefCountedDescriptor#leave} afterwards.
   */
  private int beginRequest(String operation, long offset, long length, long maxLength)
      throws IOException {
    if (offset < 0 || length < 0 || offset > sizeBytes() - length) {
      throw invalidRequest(operation, offset, length, "the device has %d bytes", sizeBytes());
    }
    if (((offset | length) & (sizes.minimum() - 1)) != 0) {
      throw invalidRequest(operation, offset, length, "its sectors have %d bytes", sizes.minimum());
    }
    if (length > maxLength) {
      throw invalidRequest(
          operation, offset, length, "no request may be longer than %d bytes", maxLength);
    }
    int fd = enter();
    if (Thread.currentThread().isInterrupted()) {
      descriptor.leave();
      throw new InterruptedIOException(
          "interrupted before the %s of %d bytes at offset %d of %s"
              .formatted(operation, length, offset, name));
    }
    return fd;
  }

  private boolean isValidRequest(long offset, long length, long maxLength) {
    return offset >= 0
        && length > 0
        && length <= maxLength
        && offset <= sizeBytes() - length
        && ((offset | length) & (sizes.minimum() - 1)) == 0;
  }

  @FormatMethod
  private DeviceException invalidRequest(
      String operation, long offset, long length, @FormatString String why, long number) {
    return new DeviceException(
        IoFailure.INVALID,
        "%s %d bytes at %d of %s: ".formatted(operation, length, offset, name)
            + why.formatted(number));
  }

  /**
   * Returns the end offset of the current step when a range is zeroed or discarded in steps. Ranges
   * are divided at multiples of {@link #RANGE_PIECE_BYTES}, so the storage's allocation units are
   * never split.
   */
  private static long endOfPiece(long at, long end) {
    return Math.min(end, (at / RANGE_PIECE_BYTES + 1) * RANGE_PIECE_BYTES);
  }

  private void zero(int fd, long offset, long length, Set<WriteOption> options)
      throws DeviceException {
    LeaseCheckedWrite.check();
    int result = provisioning.zero(fd, offset, length, options);
    if (!Errno.EOPNOTSUPP.is(result) || options.contains(WriteOption.FAST_ONLY)) {
      io.checkResult(result, "write zeroes of", length, offset);
      return;
    }
    io.writeZeroes(fd, offset, length);
  }
}

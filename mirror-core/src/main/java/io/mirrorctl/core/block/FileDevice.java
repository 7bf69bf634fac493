package io.mirrorctl.core.block;

import static com.google.common.base.Preconditions.checkArgument;

import com.google.common.collect.Sets;
import com.google.errorprone.annotations.FormatMethod;
import com.google.errorprone.annotations.FormatString;
import io.mirrorctl.core.block.AioBatch.CallerWait;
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
import java.util.function.Supplier;

/**
 * A regular file or block device of this host.
 *
 * <p>I/O is direct, past the page cache, so that what a node reads is what other hosts wrote. Where
 * the file system has no direct I/O it goes through the page cache, {@link #direct} says so, and
 * after a failed flush all later ones fail too, since the kernel drops what it could not write.
 *
 * <p>Buffers: direct ones at suitably aligned addresses (all of {@link AlignedBuffers}) are read
 * into and written from in place; others are copied on the way. A buffer's position is unchanged
 * when a request fails.
 *
 * <p>Durable: a write with {@link WriteOption#DURABLE} uses RWF_DSYNC, which devices with FUA serve
 * without a whole flush, on block devices, ext4, XFS and btrfs; elsewhere fdatasync follows. Zeroes
 * and discards are followed by fdatasync.
 *
 * <p>Zeroes: on a file a hole is punched, or with {@link WriteOption#KEEP_ALLOCATED} the range is
 * marked unwritten; on a block device its own command is used if it has one. Where there is no such
 * way zeroes are written. A discard punches a hole in a file, zeroes a block device in a way that
 * gives storage back, and is nothing where neither exists.
 *
 * <p>Threading: calls block in the kernel, uninterruptibly, and a virtual thread blocks its
 * carrier; use platform threads. A thread interrupted before its request stays interrupted and gets
 * {@link InterruptedIOException}; the device is not harmed by interrupts at any time.
 */
public final class FileDevice implements KernelDisk {
  private static final int MAXIMUM = AlignedBuffers.LARGEST;

  /**
   * The kernel holds other I/O to a file while it zeroes or punches, so that goes by pieces too.
   */
  private static final long RANGE_PIECE = 256L << 20;

  private final String name;
  private final OpenFile file;
  private final Descriptor descriptor;
  private final FileLength length;
  private final OpenedPath openedPath;
  private final CallerWait callerWait;
  private final BlockingIo io;
  private final BlockSizes sizes;
  private final Allocation allocation;
  private final boolean readOnly;
  private final boolean inMemory;
  private final AtomicLong sizeBytes;

  /** As far as is known: a disk may turn out to refuse a command that it has advertised. */
  private volatile Set<DeviceFeature> features;

  private volatile Consumer<DiskCalls> last = _ -> {};

  private FileDevice(Path path, OpenFile file, DeviceAccess access) {
    this.name = path.toString();
    this.file = file;
    this.descriptor =
        new Descriptor(file.descriptor(), name) {
          @Override
          void close(int number) {
            last.accept((request, argument) -> Libc.ioctl(number, request, argument));
            super.close(number);
          }
        };
    this.callerWait = new CallerWait(name, file.status());
    this.sizes = new BlockSizes(file.minimum(), file.preferred(), MAXIMUM);
    this.sizeBytes = new AtomicLong(file.sizeBytes());
    this.length = new FileLength(name, file, sizeBytes::get);
    this.io = new BlockingIo(name, file, sizeBytes::get);
    this.readOnly = access instanceof DeviceAccess.ReadOnly;
    this.openedPath = new OpenedPath(path, file, readOnly);
    this.inMemory = openedPath.isInMemory();
    this.allocation =
        file.status().isBlockDevice()
            ? DiskAllocation.of(file.status(), access, this)
            : new FileAllocation(name, file, !readOnly);
    Set<DeviceFeature> found = EnumSet.noneOf(DeviceFeature.class);
    if (readOnly) {
      found.add(DeviceFeature.READ_ONLY);
    } else {
      found.addAll(allocation.features());
    }
    if (file.local()) {
      found.add(DeviceFeature.SHARED_FLUSH);
    }
    this.features = Sets.immutableEnumSet(found);
  }

  /**
   * Opens a regular file or block device. Its size is taken now, and again by {@link #remeasure}; a
   * part of a sector at the end of a file is left out.
   *
   * @throws DeviceException BUSY if the claim is refused, naming the users that can be seen to have
   *     it; READ_ONLY if it cannot be written; GONE if there is no such file; INVALID if it is
   *     neither file nor block device, or empty; NOT_SUPPORTED if its file system has no locks
   */
  public static FileDevice open(Path path, DeviceAccess access) throws IOException {
    return open(path, access, true);
  }

  /** As {@link #open}, by the page cache even where direct I/O is possible. */
  static FileDevice openBuffered(Path path, DeviceAccess access) throws IOException {
    return open(path, access, false);
  }

  private static FileDevice open(Path path, DeviceAccess access, boolean direct)
      throws IOException {
    OpenFile file = OpenFile.open(path, access, direct);
    try {
      return new FileDevice(path, file, access);
    } catch (RuntimeException | Error e) {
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
    int _ = begin("remeasure", 0, 0, 0);
    try {
      return sizeBytes.accumulateAndGet(file.sizeNow(name), Math::max);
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

  /** Measures the space of a writable regular file. This can block on the file system. */
  public Optional<FileSpace> space() throws IOException {
    return openedPath.space();
  }

  /** Whether I/O goes past the page cache. */
  public boolean direct() {
    return file.direct();
  }

  @Override
  public void read(long offset, ByteBuffer into) throws IOException {
    if (into.isReadOnly()) {
      throw new ReadOnlyBufferException();
    }
    int fd = begin("read", offset, into.remaining(), MAXIMUM);
    try {
      io.read(fd, into, offset);
      length.check(fd);
    } finally {
      descriptor.leave();
    }
    into.position(into.limit());
  }

  @Override
  public void write(long offset, ByteBuffer from, Set<WriteOption> options) throws IOException {
    int fd = beginChange("write", offset, from.remaining(), MAXIMUM);
    try {
      io.write(fd, from, offset, options.contains(WriteOption.DURABLE));
    } finally {
      descriptor.leave();
    }
    from.position(from.limit());
  }

  @Override
  public boolean start(Batch batch, long offset, ByteBuffer buffer, Transfer transfer) {
    int bytes = buffer.remaining();
    long holder = callerWait.holder(transfer);
    boolean mayHold = holder != AioBatch.NOBODY;
    boolean possible =
        batch instanceof AioBatch aio
            && file.direct()
            && file.durableWrites() // a file system that is known; others may wait for a server
            && file.suits(buffer)
            && isRight(offset, bytes, MAXIMUM)
            && (!mayHold || aio.takesHolders())
            && (transfer.isWrite() ? !readOnly : !buffer.isReadOnly())
            && (io.hasDurableWrites() || !transfer.isDurable());
    if (!possible) {
      return false;
    }
    int fd = descriptor.tryEnter();
    if (fd < 0) {
      return false;
    }
    if (transfer.isWrite() && !length.isWhole(fd)) {
      descriptor.leave();
      return false;
    }
    int flags = mayHold ? 0 : AioBatch.RWF_NOWAIT;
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
                holder,
                transfer::mayBegin,
                result -> {
                  boolean isCut = !transfer.isWrite() && !length.isWhole(fd);
                  descriptor.leave();
                  if (!mayHold) {
                    callerWait.refusedToWait(transfer, result);
                  }
                  String call = transfer.isWrite() ? "write" : "read";
                  if (isCut) {
                    transfer.ended(new Transfer.Failed(length.failure()));
                  } else if (result == bytes) {
                    transfer.ended(Transfer.Outcome.DONE);
                  } else {
                    transfer.ended(outcome(result, () -> io.describe(call, bytes, offset)));
                  }
                });
    if (!added) {
      descriptor.leave();
    }
    return added;
  }

  /** Of what was not done whole. */
  private static Transfer.Outcome outcome(int result, Supplier<String> what) {
    if (result >= 0
        || Errno.EAGAIN.is(result)
        || Errno.EINTR.is(result)
        || Errno.EOPNOTSUPP.is(result)
        || Errno.EINVAL.is(result)) { // older kernels say so of flags that they do not know
      return Transfer.Outcome.UNFINISHED;
    }
    return new Transfer.Failed(Errno.exception(result, what.get()));
  }

  @Override
  public void flush() throws IOException {
    int fd = begin("flush", 0, 0, 0);
    try {
      io.sync(fd);
    } finally {
      descriptor.leave();
    }
  }

  /** What goes through the page cache is flushed by one thread at a time. */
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
              descriptor.leave();
              flush.ended(outcomeOfFlush(result, name));
            });
    if (!added) {
      descriptor.leave();
    }
    return added;
  }

  /**
   * Only a flush that was not begun is to be tried again: the kernel reports only once what it
   * could not write, and the next flush succeeds.
   */
  static Transfer.Outcome outcomeOfFlush(int result, String name) {
    if (result == 0) {
      return Transfer.Outcome.DONE;
    }
    return Errno.EAGAIN.is(result)
        ? Transfer.Outcome.UNFINISHED
        : new Transfer.Failed(Errno.exception(result, "fdatasync of " + name));
  }

  @Override
  public void discard(long offset, long length, Set<WriteOption> options) throws IOException {
    int fd = beginChange("discard", offset, length, Long.MAX_VALUE);
    try {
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
    LeasedChange.check();
    int result = allocation.discard(fd, offset, length);
    if (Errno.EOPNOTSUPP.is(result)) {
      features =
          Sets.immutableEnumSet(
              Sets.difference(
                  features, EnumSet.of(DeviceFeature.DISCARD, DeviceFeature.DISCARD_ZEROES)));
      zero(fd, offset, length, WriteOption.NONE); // callers were promised that it zeroes
    } else {
      io.check(result, "discard", length, offset);
    }
  }

  @Override
  public void writeZeroes(long offset, long length, Set<WriteOption> options) throws IOException {
    int fd = beginChange("write zeroes of", offset, length, Long.MAX_VALUE);
    try {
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
    int fd = begin("extents", offset, length, Long.MAX_VALUE);
    try {
      return allocation.extents(fd, offset, length);
    } finally {
      descriptor.leave();
    }
  }

  @Override
  public int ioctl(long request, MemorySegment argument) throws DeviceException {
    int fd = descriptor.enter();
    try {
      return Libc.ioctl(fd, request, argument);
    } finally {
      descriptor.leave();
    }
  }

  @Override
  public void atEnd(Consumer<DiskCalls> task) {
    last = task;
  }

  @Override
  public Optional<String> checkPath() throws IOException {
    // A stalled path lookup must not delay close(), so the descriptor is validated only afterwards.
    Optional<String> fault = openedPath.check();
    int _ = descriptor.enter();
    descriptor.leave();
    // A disk that has been unplugged fails, and there is nothing left to save.
    return fault.filter(_ -> trouble().isEmpty());
  }

  @Override
  public Optional<String> trouble() {
    int fd = descriptor.tryEnter();
    if (fd < 0) {
      return Optional.empty();
    }
    try {
      return length.trouble(fd);
    } finally {
      descriptor.leave();
    }
  }

  /** What {@code statx} said when it was opened. */
  FileStatus status() {
    return file.status();
  }

  /**
   * Waits for requests in flight and gives up the claim. If the wait is interrupted, the last of
   * them does it.
   */
  @Override
  public void close() throws IOException {
    descriptor.close();
  }

  @Override
  public String toString() {
    return name;
  }

  private int beginChange(String what, long offset, long length, long longest) throws IOException {
    if (readOnly) {
      throw new DeviceException(IoFailure.READ_ONLY, name + " was opened for reading only");
    }
    int fd = begin(what, offset, length, longest);
    boolean isWhole = false;
    try {
      this.length.check(fd);
      isWhole = true;
      return fd;
    } finally {
      if (!isWhole) {
        descriptor.leave();
      }
    }
  }

  /** The descriptor for a request that is right; {@link Descriptor#leave} must follow. */
  private int begin(String what, long offset, long length, long longest) throws IOException {
    if (offset < 0 || length < 0 || offset > sizeBytes() - length) {
      throw wrong(what, offset, length, "the device has %d bytes", sizeBytes());
    }
    if (((offset | length) & (sizes.minimum() - 1)) != 0) {
      throw wrong(what, offset, length, "its sectors have %d bytes", sizes.minimum());
    }
    if (length > longest) {
      throw wrong(what, offset, length, "no request may be longer than %d bytes", longest);
    }
    int fd = descriptor.enter();
    if (Thread.currentThread().isInterrupted()) {
      descriptor.leave();
      throw new InterruptedIOException(
          "interrupted before %s %d bytes at %d of %s".formatted(what, length, offset, name));
    }
    return fd;
  }

  private boolean isRight(long offset, long length, long longest) {
    return offset >= 0
        && length > 0
        && length <= longest
        && offset <= sizeBytes() - length
        && ((offset | length) & (sizes.minimum() - 1)) == 0;
  }

  @FormatMethod
  private DeviceException wrong(
      String what, long offset, long length, @FormatString String why, long number) {
    return new DeviceException(
        IoFailure.INVALID,
        "%s %d bytes at %d of %s: ".formatted(what, length, offset, name) + why.formatted(number));
  }

  /** Pieces end at multiples of their size, so that no unit of the storage below is cut. */
  private static long endOfPiece(long at, long end) {
    return Math.min(end, (at / RANGE_PIECE + 1) * RANGE_PIECE);
  }

  private void zero(int fd, long offset, long length, Set<WriteOption> options)
      throws DeviceException {
    LeasedChange.check();
    int result = allocation.zero(fd, offset, length, options);
    if (!Errno.EOPNOTSUPP.is(result) || options.contains(WriteOption.FAST_ONLY)) {
      io.check(result, "write zeroes of", length, offset);
      return;
    }
    io.writeZeroes(fd, offset, length);
  }
}

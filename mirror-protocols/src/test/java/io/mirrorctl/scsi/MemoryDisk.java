package io.mirrorctl.scsi;

import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.BlockSizes;
import io.mirrorctl.core.block.ClientLivenessCheck;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.DeviceFeature;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.Transfer;
import io.mirrorctl.core.block.WriteOption;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.BitSet;
import java.util.EnumSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import org.jspecify.annotations.Nullable;

/**
 * A thin in-memory disk that records its changes and fails on demand. A request that violates the
 * {@link BlockDevice} contract fails the test.
 */
final class MemoryDisk implements BlockDevice {
  static final int BLOCK = 512;
  private static final int MAX_REQUEST_BYTES = 64 << 10;

  /** The requests that the disk has received, such as {@code write 512+1024 durable}. */
  final List<String> calls = new ArrayList<>();

  private final List<Runnable> inFlight = new ArrayList<>();

  /** Whether the disk accepts asynchronous requests, which {@link #finish} completes. */
  boolean acceptsAsync;

  /**
   * The reason why the disk is unavailable and has no size, like an array that is not running; null
   * if the disk is available.
   */
  volatile @Nullable IoFailure unavailableReason;

  /** The number of bytes at the end of the disk that are not visible yet. */
  volatile int hidden;

  private volatile long losses;
  private final byte[] content;
  private final BitSet allocated = new BitSet();
  private final BitSet broken = new BitSet();
  private final Set<DeviceFeature> features;
  private IoFailure failure = IoFailure.MEDIUM;
  private int requestsUntilOom;
  private Optional<IoFailure> pendingFailure = Optional.empty();

  MemoryDisk(int bytes) {
    this(bytes, EnumSet.of(DeviceFeature.DISCARD, DeviceFeature.DISCARD_ZEROES));
  }

  MemoryDisk(int bytes, Set<DeviceFeature> features) {
    this.content = new byte[bytes];
    this.features = Set.copyOf(features);
  }

  /** Requests that touch this block fail from now on. */
  synchronized void fail(long block, IoFailure with) {
    broken.set((int) block);
    failure = with;
  }

  /** Makes one request fail for lack of memory: the next request, or a later one. */
  synchronized void failWithoutMemory(int which) {
    requestsUntilOom = which;
  }

  /** Makes the next update or flush take effect and then report a failure. */
  synchronized void failAfterwards(IoFailure with) {
    pendingFailure = Optional.of(with);
  }

  /** Simulates a loss of unflushed writes, which one flush reports. */
  synchronized void lose(IoFailure with) {
    losses = losses + 1;
    failAfterwards(with);
  }

  private void throwPendingFailure() throws DeviceException {
    if (pendingFailure.isPresent()) {
      IoFailure with = pendingFailure.get();
      pendingFailure = Optional.empty();
      throw new DeviceException(with, "done, perhaps");
    }
  }

  /** Clears all injected failures. */
  synchronized void heal() {
    broken.clear();
  }

  synchronized byte[] content() {
    return content.clone();
  }

  synchronized List<String> takeCalls() {
    List<String> taken = List.copyOf(calls);
    calls.clear();
    return taken;
  }

  private void call(String what, long offset, long length, Set<WriteOption> options)
      throws DeviceException {
    if (offset < 0 || length <= 0 || offset + length > content.length || length % BLOCK != 0) {
      throw new AssertionError("%s of %d at %d".formatted(what, length, offset));
    }
    calls.add(
        "%s %d+%d%s"
            .formatted(
                what, offset, length, options.contains(WriteOption.DURABLE) ? " durable" : ""));
    if (requestsUntilOom > 0 && --requestsUntilOom == 0) {
      throw new OutOfMemoryError("as the test wants it");
    }
    int bad = broken.nextSetBit((int) (offset / BLOCK));
    if (bad >= 0 && bad < (offset + length) / BLOCK) {
      throw new DeviceException(failure, "block %d of the test is broken".formatted(bad));
    }
  }

  synchronized boolean isAllocated(int block) {
    return allocated.get(block);
  }

  private void allocate(long offset, long length, boolean now) {
    allocated.set((int) (offset / BLOCK), (int) ((offset + length) / BLOCK), now);
  }

  @Override
  public synchronized void read(long offset, ByteBuffer into) throws IOException {
    checkLength(into);
    call("read", offset, into.remaining(), WriteOption.NONE);
    into.put(content, (int) offset, into.remaining());
  }

  @Override
  public synchronized void write(long offset, ByteBuffer from, Set<WriteOption> options)
      throws IOException {
    checkLength(from);
    int length = from.remaining();
    ClientLivenessCheck.check();
    call("write", offset, length, options);
    from.get(content, (int) offset, length);
    allocate(offset, length, true);
  }

  private static void checkLength(ByteBuffer buffer) {
    if (buffer.remaining() > MAX_REQUEST_BYTES) {
      throw new AssertionError("a request of %d bytes".formatted(buffer.remaining()));
    }
  }

  @Override
  public synchronized void writeAtomically(long offset, ByteBuffer from) throws IOException {
    if (!features.contains(DeviceFeature.ATOMIC_WRITES)) {
      throw new DeviceException(IoFailure.NOT_SUPPORTED, "no atomic writes");
    }
    int length = from.remaining();
    ClientLivenessCheck.check();
    call("atomic", offset, length, WriteOption.NONE);
    from.get(content, (int) offset, length);
    allocate(offset, length, true);
  }

  @Override
  public synchronized boolean update(
      long offset, int length, Update update, Set<WriteOption> options) throws IOException {
    call("update", offset, length, options);
    byte[] held = Arrays.copyOfRange(content, (int) offset, (int) offset + length);
    boolean written = update.apply(ByteBuffer.wrap(held));
    if (written) {
      ClientLivenessCheck.check();
      System.arraycopy(held, 0, content, (int) offset, length);
      allocate(offset, length, true);
    }
    throwPendingFailure();
    return written;
  }

  @Override
  public boolean start(Batch batch, long offset, ByteBuffer buffer, Transfer transfer) {
    if (acceptsAsync) {
      batch.onSubmit(() -> inFlight.add(() -> transfer.ended(run(offset, buffer, transfer))));
    }
    return acceptsAsync;
  }

  private Transfer.Outcome run(long offset, ByteBuffer buffer, Transfer transfer) {
    if (!transfer.mayBegin()) {
      return Transfer.Outcome.UNFINISHED;
    }
    try {
      if (transfer.isWrite()) {
        write(offset, buffer, transfer.isDurable() ? WriteOption.ONLY_DURABLE : WriteOption.NONE);
      } else {
        read(offset, buffer);
      }
      return Transfer.Outcome.DONE;
    } catch (DeviceException e) {
      return new Transfer.Failed(e);
    } catch (IOException e) {
      throw new AssertionError(e);
    }
  }

  /** Executes the submitted asynchronous requests, and returns their number. */
  int finish() {
    List<Runnable> all = List.copyOf(inFlight);
    inFlight.clear();
    all.forEach(Runnable::run);
    return all.size();
  }

  @Override
  public synchronized void flush() throws IOException {
    calls.add("flush");
    throwPendingFailure();
  }

  @Override
  public long losses() {
    return losses;
  }

  @Override
  public synchronized void discard(long offset, long length, Set<WriteOption> options)
      throws IOException {
    ClientLivenessCheck.check();
    call("discard", offset, length, options);
    Arrays.fill(content, (int) offset, (int) (offset + length), (byte) 0);
    allocate(offset, length, false);
  }

  @Override
  public synchronized void writeZeroes(long offset, long length, Set<WriteOption> options)
      throws IOException {
    ClientLivenessCheck.check();
    call("zero", offset, length, options);
    Arrays.fill(content, (int) offset, (int) (offset + length), (byte) 0);
    allocate(offset, length, options.contains(WriteOption.KEEP_ALLOCATED));
  }

  @Override
  public synchronized List<Extent> extents(long offset, long length) throws IOException {
    IoFailure why = unavailableReason;
    if (why != null) {
      throw new DeviceException(why, "away, as the test wants it");
    }
    var extents = new ArrayList<Extent>();
    int end = (int) ((offset + length) / BLOCK);
    for (int at = (int) (offset / BLOCK); at < end; ) {
      boolean data = allocated.get(at);
      int next = data ? allocated.nextClearBit(at) : allocated.nextSetBit(at);
      int until = next < 0 ? end : Math.min(next, end);
      extents.add(new Extent((long) (until - at) * BLOCK, !data, !data));
      at = until;
    }
    return extents;
  }

  @Override
  public String name() {
    return "memory";
  }

  @Override
  public long sizeBytes() {
    return unavailableReason != null ? 0 : content.length - hidden;
  }

  @Override
  public BlockSizes blockSizes() {
    return new BlockSizes(BLOCK, 4096, MAX_REQUEST_BYTES);
  }

  @Override
  public Set<DeviceFeature> features() {
    return features;
  }

  @Override
  public void close() {}
}

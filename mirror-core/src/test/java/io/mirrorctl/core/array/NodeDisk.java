package io.mirrorctl.core.array;

import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.BlockSizes;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.DeviceFeature;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.LeasedDevice;
import io.mirrorctl.core.block.Transfer;
import io.mirrorctl.core.block.VolatileCacheDevice;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimOperation;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.atomic.AtomicInteger;
import org.jspecify.annotations.Nullable;

/**
 * One node's path to a shared disk. It can break while the other nodes' paths work, can be observed
 * or stopped at any operation, and ends with the node's lease.
 */
public final class NodeDisk implements VolatileCacheDevice {
  private volatile BlockDevice leased;
  private final TestLease lease;
  private final boolean supportsAsync;
  private final AtomicInteger inFlight;
  private volatile SimDisk.Hook hook = _ -> {};
  private volatile IoFailure broken;
  private volatile long sizeBytes;
  private volatile boolean remote;
  private volatile boolean retryExtensionCancelled;
  private volatile @Nullable ConnectionCheck admission;

  /**
   * Creates a path.
   *
   * @param disk the disk; if it is a {@link AsyncBatchDisk}, requests can also be started without a
   *     thread
   * @param inFlight counts the node's operations on all disks
   */
  public NodeDisk(BlockDevice disk, TestLease lease, AtomicInteger inFlight) {
    this.leased = new LeasedDevice(disk, lease);
    this.lease = lease;
    this.supportsAsync = disk instanceof AsyncBatchDisk;
    this.inFlight = inFlight;
    this.sizeBytes = disk.sizeBytes();
  }

  /** Marks the disk as remote, so that this node alone can lose its connection. */
  public NodeDisk remote() {
    remote = true;
    return this;
  }

  @Override
  public Optional<String> trouble() {
    return leased.trouble();
  }

  @Override
  public boolean isRemote() {
    return remote;
  }

  @Override
  public void cancelRetryExtension() {
    retryExtensionCancelled = true;
  }

  public boolean wasRetryExtensionCancelled() {
    return retryExtensionCancelled;
  }

  @Override
  public void setConnectionCheck(ConnectionCheck next) {
    admission = next;
  }

  /** Redirects this path to another disk without the node noticing. */
  public void redirectTo(BlockDevice disk) {
    leased = new LeasedDevice(disk, lease);
  }

  /**
   * Simulates a reconnect that reaches the given disk, and throws if that disk must not be used.
   */
  public void simulateReconnect(SimDisk found) throws IOException {
    Objects.requireNonNull(admission, "the array asks for no proof").check(found);
  }

  /** Sets the disk size that this node sees. */
  public void setSizeBytes(long bytes) {
    sizeBytes = bytes;
  }

  public void failWith(IoFailure failure) {
    broken = failure;
  }

  /** Repairs the path and returns whether it was broken. */
  public boolean heal() {
    boolean was = broken != null;
    broken = null;
    return was;
  }

  @Override
  public void acknowledgeLoss() {
    if (broken == IoFailure.VOLATILE_LOSS) {
      broken = null;
    }
  }

  /** Sets a hook that is called before every operation, before the lease is checked. */
  public void hook(SimDisk.Hook next) {
    hook = next;
  }

  private interface Io {
    void run() throws IOException;
  }

  private void execute(
      SimOperation.Kind kind, long offset, long length, Set<WriteOption> options, Io io)
      throws IOException {
    inFlight.incrementAndGet();
    try {
      hook.before(new SimOperation(kind, offset, length, options));
      IoFailure failure = broken;
      if (failure != null) {
        throw new DeviceException(failure, name() + " is out of this node's reach");
      }
      io.run();
    } finally {
      inFlight.decrementAndGet();
    }
  }

  @Override
  public String name() {
    return leased.name();
  }

  @Override
  public long sizeBytes() {
    return sizeBytes;
  }

  @Override
  public BlockSizes blockSizes() {
    return leased.blockSizes();
  }

  @Override
  public Set<DeviceFeature> features() {
    return leased.features();
  }

  @Override
  public void read(long offset, ByteBuffer into) throws IOException {
    execute(
        SimOperation.Kind.READ,
        offset,
        into.remaining(),
        WriteOption.NONE,
        () -> leased.read(offset, into));
  }

  @Override
  public void write(long offset, ByteBuffer from, Set<WriteOption> options) throws IOException {
    execute(
        SimOperation.Kind.WRITE,
        offset,
        from.remaining(),
        options,
        () -> leased.write(offset, from, options));
  }

  @Override
  public boolean start(Batch batch, long offset, ByteBuffer buffer, Transfer transfer) {
    return supportsAsync
        && new AsyncBatchDisk(this, Env.system().io()).start(batch, offset, buffer, transfer);
  }

  @Override
  public void flush() throws IOException {
    execute(SimOperation.Kind.FLUSH, 0, 0, WriteOption.NONE, leased::flush);
  }

  @Override
  public void discard(long offset, long length, Set<WriteOption> options) throws IOException {
    execute(
        SimOperation.Kind.DISCARD,
        offset,
        length,
        options,
        () -> leased.discard(offset, length, options));
  }

  @Override
  public void writeZeroes(long offset, long length, Set<WriteOption> options) throws IOException {
    execute(
        SimOperation.Kind.ZERO,
        offset,
        length,
        options,
        () -> leased.writeZeroes(offset, length, options));
  }

  @Override
  public List<Extent> extents(long offset, long length) throws IOException {
    return leased.extents(offset, length);
  }

  /** Does nothing to the disk, which belongs to the cluster. */
  @Override
  public void close() {}
}

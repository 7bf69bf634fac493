package io.mirrorctl.cluster.simulation;

import static java.util.Objects.requireNonNull;

import com.google.common.util.concurrent.Uninterruptibles;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.BlockSizes;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.DeviceFeature;
import io.mirrorctl.core.block.DiskServerSessionRecovery;
import io.mirrorctl.core.block.DiskServerShutdownListener;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.block.Transfer;
import io.mirrorctl.core.block.VolatileCacheDevice;
import io.mirrorctl.core.block.VolatileCacheDevice.ConnectionCheck;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.block.WrongDiskException;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.dlm.simulation.SimulatedNode;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.nio.ByteBuffer;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import org.jspecify.annotations.Nullable;

/** The path from one incarnation of a simulated node to a disk that the node has open. */
final class SimulatedDiskPath implements VolatileCacheDevice {
  private final SimulatedSharedDisk disk;
  private final NodeIncarnation incarnation;
  private final boolean bypassesQueue;
  private final Optional<SimulatedDiskServerSessions> sessions;
  private @Nullable ConnectionCheck admission;
  private Optional<DiskServerShutdownListener> shutdownListener = Optional.empty();
  private boolean closed;

  /**
   * Whether the node has so far only read the disk to examine it, for example to check that a new
   * disk is unused.
   */
  private boolean isOnlyProbed;

  /** The node incarnation that has the disk open. */
  interface NodeIncarnation {
    SimulatedNode process();

    /** Called before a request is submitted. Throws if the request is not allowed. */
    void beforeSubmit(String operation, SimulatedSharedDisk disk, long offset, long length);

    /** Decides whether to drop a request that has not yet reached the disk. */
    boolean shouldDropRequest();

    /** Returns how many bytes of a write the disk stores. */
    int bytesStored(long offset, int bytes);

    /** Returns whether a write that reported an error should take effect anyway. */
    boolean shouldApplyFailedWrite();

    /**
     * Returns whether this node is fenced, which means that the other nodes have continued without
     * it.
     */
    boolean isFenced();

    /** Returns whether a request accesses client data on a member. */
    boolean isData(String operation, SimulatedSharedDisk disk, long offset, long length);

    /**
     * Registers a request as in flight. The request can take effect at any time until the caller
     * runs the returned {@code Runnable}.
     *
     * @param since the time at which the node began to wait for the response
     * @param changes the sectors of the disk that the request may modify
     */
    Runnable registerInFlight(
        SimulatedSharedDisk disk, long since, SectorRange changes, boolean isData);

    /** Sends a request to the disk, and runs {@code request} when it arrives. */
    void send(SimulatedSharedDisk disk, Runnable request);

    /** Returns whether disks are accessed through disk servers. */
    boolean isRemote();

    /** Returns whether the disk is in the node's own host. */
    boolean isOnThisHost(SimulatedSharedDisk disk);

    /** Returns whether the node is connected to the disk's server. */
    boolean isConnectedTo(SimulatedSharedDisk disk);

    /**
     * Returns the simulated server sessions for a new path to the disk. The result is empty if the
     * disk's server cannot terminate sessions.
     */
    Optional<SimulatedDiskServerSessions> sessionsWith(SimulatedSharedDisk disk);

    /** Returns whether the disk is unreachable from this node. */
    boolean isCutFrom(SimulatedSharedDisk disk);

    /** Returns whether the next request can be started without a thread. */
    boolean canStartAsync();

    /**
     * Returns whether an asynchronous request would have to wait. Such a request has no thread on
     * which to wait, so it ends immediately with the outcome "unfinished".
     */
    boolean wouldWait();

    /**
     * Reports the completion of an asynchronous request, for which no thread is waiting. The
     * callback runs on the single thread that reports completions.
     */
    void reportCompletion(Runnable completion);

    /** Returns the true simulation time in nanoseconds. */
    long now();
  }

  /**
   * Returns a path to a disk that an operator is adding. Until the node first writes to the disk,
   * reads on this path do not count as access to client data.
   */
  static SimulatedDiskPath forNewDisk(SimulatedSharedDisk disk, NodeIncarnation incarnation) {
    var path = new SimulatedDiskPath(disk, incarnation, false);
    path.isOnlyProbed = true;
    return path;
  }

  SimulatedDiskPath(SimulatedSharedDisk disk, NodeIncarnation incarnation) {
    this(disk, incarnation, false);
  }

  private SimulatedDiskPath(
      SimulatedSharedDisk disk, NodeIncarnation incarnation, boolean bypassesQueue) {
    this.disk = disk;
    this.incarnation = incarnation;
    this.bypassesQueue = bypassesQueue;
    this.sessions = incarnation.sessionsWith(disk);
    disk.onOpened(this);
  }

  NodeIncarnation incarnation() {
    return incarnation;
  }

  /**
   * Returns whether the node has installed the check that verifies the disk's identity after a
   * reconnect. {@link #admits} requires that check.
   */
  boolean hasAdmissionCheck() {
    return admission != null;
  }

  /**
   * Checks whether a new connection has reached the expected disk. All pending requests wait during
   * the check.
   *
   * @return whether the node accepts that disk as the expected disk
   * @throws IOException if the disk's identity cannot be determined
   */
  boolean admits(SimulatedSharedDisk found) throws IOException {
    var probePath = new SimulatedDiskPath(found, incarnation, true);
    probePath.isOnlyProbed = true;
    try {
      requireNonNull(admission).check(probePath);
      return true;
    } catch (WrongDiskException e) {
      return false;
    } finally {
      probePath.close();
    }
  }

  @Override
  public void setConnectionCheck(ConnectionCheck next) {
    admission = next;
  }

  @Override
  public boolean isConnected() {
    return incarnation.isConnectedTo(disk);
  }

  @Override
  public void setShutdownListener(DiskServerShutdownListener listener) {
    shutdownListener = Optional.of(listener);
  }

  /** Returns the listener through which a test announces a shutdown of the disk's server. */
  Optional<DiskServerShutdownListener> shutdownListener() {
    return shutdownListener;
  }

  @Override
  public boolean isRemote() {
    return incarnation.isRemote();
  }

  @Override
  public boolean isOnThisHost() {
    return incarnation.isOnThisHost(disk);
  }

  @Override
  public Optional<DiskServerSessionRecovery> sessionRecovery() {
    return sessions.map(DiskServerSessionRecovery.class::cast);
  }

  /** Does nothing, because completed writes are lost only in a power cut, which kills all nodes. */
  @Override
  public void acknowledgeLoss() {}

  private void run(String operation, long offset, long length, SimulatedSharedDisk.Effect effect)
      throws IOException {
    if (closed) {
      throw new DeviceException(IoFailure.CLOSED, name() + " is closed");
    }
    if (Thread.currentThread().isInterrupted()) {
      throw new InterruptedIOException("interrupted before sending a request to " + name());
    }
    var completed = new CompletableFuture<Void>();
    submit(
        incarnation.now(),
        operation,
        offset,
        length,
        effect,
        failure -> {
          if (failure == null) {
            completed.complete(null);
          } else {
            completed.completeExceptionally(failure);
          }
        });
    try {
      Void _ = Uninterruptibles.getUninterruptibly(completed);
    } catch (ExecutionException e) {
      throw failure((IOException) e.getCause());
    }
  }

  private static DeviceException failure(IOException cause) {
    return new DeviceException(DeviceException.kindOf(cause), cause.getMessage(), cause);
  }

  /**
   * Sends a request to the disk.
   *
   * @param since the time at which the node began to wait for the response
   * @param callback called in the node's process, but not on one of its threads
   */
  private void submit(
      long since,
      String operation,
      long offset,
      long length,
      SimulatedSharedDisk.Effect effect,
      SimulatedSharedDisk.ResultCallback callback) {
    incarnation.beforeSubmit(operation, disk, offset, length);
    if (incarnation.isCutFrom(disk)
        || sessions.filter(SimulatedDiskServerSessions::isAbandoned).isPresent()) {
      disk.recordFailedRequest();
      callback.onResult(new DeviceException(IoFailure.GONE, name() + " is unreachable"));
      return;
    }
    isOnlyProbed &= operation.equals("read");
    boolean isData = !isOnlyProbed && incarnation.isData(operation, disk, offset, length);
    SectorRange changes =
        length > 0 && !operation.equals("read")
            ? SectorRange.coveringBytes(offset, length)
            : new SectorRange(0, 0);
    Runnable unregister = incarnation.registerInFlight(disk, since, changes, isData);
    SimulatedSharedDisk.ResultCallback completion =
        failure -> {
          unregister.run();
          incarnation.process().runInProcess(() -> callback.onResult(failure));
        };
    Optional<SimulatedDiskServerSessions.Request> inSession =
        sessions.map(own -> own.new Request(changes, completion));
    disk.submit(
        since,
        changes,
        effect,
        () ->
            incarnation.isFenced()
                || incarnation.shouldDropRequest()
                || inSession.filter(SimulatedDiskServerSessions.Request::isDropped).isPresent(),
        request -> {
          if (bypassesQueue) {
            request.run();
          } else {
            incarnation.send(disk, request);
          }
        },
        inSession.isPresent() ? inSession.get() : completion);
  }

  /**
   * Starts a transfer. The disk accesses the caller's buffer directly, at the time it executes the
   * request.
   */
  @Override
  public boolean start(Batch batch, long offset, ByteBuffer buffer, Transfer transfer) {
    return start(
        batch,
        transfer,
        transfer.isWrite() ? "write" : "read",
        offset,
        buffer.remaining(),
        storage -> {
          if (transfer.isWrite()) {
            Set<WriteOption> options =
                transfer.isDurable() ? WriteOption.ONLY_DURABLE : WriteOption.NONE;
            write(storage, offset, copy(buffer), options);
          } else {
            storage.read(offset, buffer.duplicate());
          }
        });
  }

  @Override
  public boolean startFlush(Batch batch, Transfer flush) {
    return start(batch, flush, "flush", 0, 0, BlockDevice::flush);
  }

  private boolean start(
      Batch batch,
      Transfer transfer,
      String operation,
      long offset,
      int length,
      SimulatedSharedDisk.Effect effect) {
    if (closed || !incarnation.canStartAsync()) {
      return false;
    }
    long since = incarnation.now();
    batch.onSubmit(() -> {
      if (!transfer.mayBegin() || incarnation.wouldWait()) {
        transfer.ended(Transfer.Outcome.UNFINISHED);
        return;
      }
      submit(
          since,
          operation,
          offset,
          length,
          effect,
          failure ->
              incarnation.reportCompletion(() ->
                  transfer.ended(
                      failure == null
                          ? Transfer.Outcome.DONE
                          : new Transfer.Failed(failure(failure)))));
    });
    return true;
  }

  private static byte[] copy(ByteBuffer from) {
    byte[] data = new byte[from.remaining()];
    from.duplicate().get(data);
    return data;
  }

  private void write(SimDisk storage, long offset, byte[] data, Set<WriteOption> options)
      throws IOException {
    try {
      storage.write(
          offset, ByteBuffer.wrap(data, 0, incarnation.bytesStored(offset, data.length)), options);
    } catch (IOException e) {
      if (incarnation.shouldApplyFailedWrite()) {
        storage.corrupt(offset, data);
      }
      throw e;
    }
  }

  @Override
  public String name() {
    return disk.name();
  }

  @Override
  public long sizeBytes() {
    return disk.storage().sizeBytes();
  }

  @Override
  public BlockSizes blockSizes() {
    return disk.storage().blockSizes();
  }

  @Override
  public Set<DeviceFeature> features() {
    return disk.storage().features();
  }

  @Override
  public void read(long offset, ByteBuffer into) throws IOException {
    ByteBuffer read = ByteBuffer.allocate(into.remaining());
    run("read", offset, into.remaining(), storage -> storage.read(offset, read));
    into.put(read.flip());
  }

  @Override
  public void write(long offset, ByteBuffer from, Set<WriteOption> options) throws IOException {
    byte[] data = copy(from);
    run("write", offset, data.length, storage -> write(storage, offset, data, options));
    from.position(from.limit());
  }

  @Override
  public void flush() throws IOException {
    run("flush", 0, 0, BlockDevice::flush);
  }

  @Override
  public void discard(long offset, long length, Set<WriteOption> options) throws IOException {
    run("discard", offset, length, storage -> storage.discard(offset, length, options));
  }

  @Override
  public void writeZeroes(long offset, long length, Set<WriteOption> options) throws IOException {
    run("zero", offset, length, storage -> storage.writeZeroes(offset, length, options));
  }

  @Override
  public void close() {
    closed = true;
    disk.onClosed(this);
  }
}

package io.mirrorctl.cluster;

import io.mirrorctl.cluster.DiskPathFailureDiagnoser.RetryDiagnosis;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.BlockSizes;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.DeviceFeature;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.RetryOnAnyNodeException;
import io.mirrorctl.core.block.SharedRanges;
import io.mirrorctl.core.block.Transfer;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.BackgroundTasks;
import io.mirrorctl.dlm.lock.LockMode;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.Supplier;

/**
 * The block device through which clients access a clustered array. The device stops accepting
 * requests before the array stops. Stopping the device first avoids a deadlock, in which a client
 * request waits for another node while the other node waits for this one.
 */
final class ClusterArrayDevice implements BlockDevice {
  /** A step that every read and write passes before it takes any lock. */
  interface Admission {
    /** Admits a request if that needs no waiting, and returns whether it did. */
    boolean tryAdmit(boolean isWrite);

    /** Waits until the request is admitted. */
    void admit(boolean isWrite) throws IOException;
  }

  private final BlockDevice device;
  private final Admission admission;
  private final Optional<ClusterRangeLockManager> ranges;
  private final Supplier<CompletableFuture<RetryDiagnosis>> outlook;
  private final ReentrantLock lock = new ReentrantLock();
  private final Condition drained = lock.newCondition();
  private int inFlight;

  /**
   * The reason why new requests are rejected, or empty while the device is open. Written under the
   * lock.
   */
  private volatile Optional<String> closeReason = Optional.empty();

  /**
   * Creates the device.
   *
   * @param ranges serializes requests with those of other nodes
   * @param outlook determines where and when a request that has failed on this node can be retried
   */
  ClusterArrayDevice(
      BlockDevice device,
      Admission admission,
      Optional<ClusterRangeLockManager> ranges,
      Supplier<CompletableFuture<RetryDiagnosis>> outlook) {
    this.device = device;
    this.admission = admission;
    this.ranges = ranges;
    this.outlook = outlook;
  }

  private interface Request<T> {
    T run() throws IOException;
  }

  private void runWithRangeLocks(
      LockMode mode, long offset, long length, ClusterRangeLockManager.Request request)
      throws IOException {
    counted(() -> {
      admission.admit(mode == LockMode.PW);
      if (ranges.isPresent()) {
        ranges.get().runLocked(mode, offset, length, request);
      } else {
        request.run();
      }
    });
  }

  private void counted(ClusterRangeLockManager.Request request) throws IOException {
    Void _ =
        runRequest(
            () -> {
              request.run();
              return null;
            },
            false);
  }

  private <T> T runRequest(Request<T> request, boolean isFlush) throws IOException {
    if (!tryBeginRequest()) {
      throw new DeviceException(IoFailure.CLOSED, name() + " " + closeReason.orElseThrow());
    }
    IOException failure;
    try {
      return request.run();
    } catch (IOException e) {
      failure = e;
    } finally {
      endRequest();
    }
    RetryDiagnosis found =
        Await.uninterruptibly(diagnose(failure), "determining why a request has failed");
    throw found == RetryDiagnosis.NO_RETRY ? failure : clientException(failure, found, isFlush);
  }

  private CompletableFuture<RetryDiagnosis> diagnose(IOException failure) {
    boolean mayBePathFailure =
        switch (DeviceException.kindOf(failure)) {
          case INVALID, NOT_SUPPORTED, NO_SPACE, READ_ONLY, CLOSED -> false;
          case MEDIUM, GONE, TIMEOUT, VOLATILE_LOSS, BUSY, OTHER ->
              !(failure instanceof InterruptedIOException);
        };
    return mayBePathFailure
        ? outlook.get()
        : CompletableFuture.completedFuture(RetryDiagnosis.NO_RETRY);
  }

  /**
   * Returns the exception that a client receives for a failed request that could succeed if it is
   * retried.
   *
   * @param isFlush whether the request is a flush. An array reports lost writes to only one flush,
   *     so the flush that reports the loss must not be retried
   */
  private static DeviceException clientException(
      IOException failure, RetryDiagnosis outlook, boolean isFlush) {
    return switch (outlook) {
      case RETRY_ELSEWHERE -> new RetryOnAnyNodeException(IoFailure.GONE, failure);
      case RETRY_NOW ->
          isFlush ? lossInOutage(failure) : new RetryOnAnyNodeException(IoFailure.BUSY, failure);
      case NO_RETRY, RETRY_LATER ->
          isFlush ? lossInOutage(failure) : wrapFailure(IoFailure.GONE, failure);
    };
  }

  /**
   * Returns the error of a flush that has failed because the disks were unreachable. The cause
   * records the outage, because a lost path can look like a medium error.
   */
  private static DeviceException lossInOutage(IOException failure) {
    return wrapFailure(IoFailure.VOLATILE_LOSS, wrapFailure(IoFailure.GONE, failure));
  }

  private static DeviceException wrapFailure(IoFailure kind, IOException failure) {
    return new DeviceException(kind, failure.getMessage(), failure);
  }

  /** Counts a request as in flight. Returns false if the device no longer serves requests. */
  private boolean tryBeginRequest() {
    lock.lock();
    try {
      if (closeReason.isPresent()) {
        return false;
      }
      inFlight++;
      return true;
    } finally {
      lock.unlock();
    }
  }

  private void endRequest() {
    lock.lock();
    try {
      if (--inFlight == 0) {
        drained.signalAll();
      }
    } finally {
      lock.unlock();
    }
  }

  /**
   * Fails all further requests with the given reason, and waits until the requests in flight have
   * ended.
   */
  void drain(String reason) {
    lock.lock();
    try {
      closeReason = Optional.of(reason);
      while (inFlight > 0) {
        drained.awaitUninterruptibly();
      }
    } finally {
      lock.unlock();
    }
  }

  @Override
  public String name() {
    return device.name();
  }

  @Override
  public long sizeBytes() {
    return device.sizeBytes();
  }

  @Override
  public BlockSizes blockSizes() {
    return device.blockSizes();
  }

  @Override
  public Set<DeviceFeature> features() {
    return device.features();
  }

  @Override
  public void read(long offset, ByteBuffer into) throws IOException {
    runWithRangeLocks(LockMode.PR, offset, into.remaining(), () -> device.read(offset, into));
  }

  @Override
  public void write(long offset, ByteBuffer from, Set<WriteOption> options) throws IOException {
    runWithRangeLocks(
        LockMode.PW, offset, from.remaining(), () -> device.write(offset, from, options));
  }

  @Override
  public boolean start(Batch batch, long offset, ByteBuffer buffer, Transfer transfer) {
    if (!admission.tryAdmit(transfer.isWrite()) || !tryBeginRequest()) {
      return false;
    }
    LockMode mode = transfer.isWrite() ? LockMode.PW : LockMode.PR;
    Optional<Runnable> exit =
        ranges.isPresent()
            ? ranges.get().tryEnter(mode, offset, buffer.remaining())
            : Optional.of(() -> {});
    boolean started = false;
    try {
      started =
          exit.isPresent() && device.start(batch, offset, buffer, counted(transfer, exit.get()));
    } finally {
      if (!started) {
        exit.ifPresent(Runnable::run);
        endRequest();
      }
    }
    return started;
  }

  private Transfer counted(Transfer transfer, Runnable exit) {
    return new Transfer.Forwarded(transfer) {
      @Override
      public void ended(Outcome outcome) {
        exit.run();
        endRequest();
        if (outcome instanceof Failed(DeviceException cause)) {
          BackgroundTasks.onSuccess(
              diagnose(cause),
              found ->
                  passed.ended(
                      found == RetryDiagnosis.NO_RETRY
                          ? outcome
                          : new Failed(clientException(cause, found, false))));
        } else {
          passed.ended(outcome);
        }
      }
    };
  }

  @Override
  public SharedRanges ranges() {
    return ranges.isPresent() ? ranges.get() : SharedRanges.NONE;
  }

  @Override
  public void writeAtomically(long offset, ByteBuffer from) throws IOException {
    runWithRangeLocks(
        LockMode.PW, offset, from.remaining(), () -> device.writeAtomically(offset, from));
  }

  @Override
  public boolean update(long offset, int length, Update update, Set<WriteOption> options)
      throws IOException {
    boolean[] written = new boolean[1];
    runWithRangeLocks(
        LockMode.PW,
        offset,
        length,
        () -> written[0] = device.update(offset, length, update, options));
    return written[0];
  }

  @Override
  public void flush() throws IOException {
    Void _ =
        runRequest(
            () -> {
              device.flush();
              return null;
            },
            true);
  }

  /**
   * Returns the number of times that writes were lost. The number increases as soon as a loss
   * occurs. In contrast, the flush that reports the loss might not return until the disks have been
   * probed.
   */
  @Override
  public long losses() {
    return device.losses();
  }

  @Override
  public void discard(long offset, long length, Set<WriteOption> options) throws IOException {
    runWithRangeLocks(LockMode.PW, offset, length, () -> device.discard(offset, length, options));
  }

  @Override
  public void writeZeroes(long offset, long length, Set<WriteOption> options) throws IOException {
    runWithRangeLocks(
        LockMode.PW, offset, length, () -> device.writeZeroes(offset, length, options));
  }

  @Override
  public List<Extent> extents(long offset, long length) throws IOException {
    return runRequest(() -> device.extents(offset, length), false);
  }

  /** Does nothing, because the array is stopped by its node. */
  @Override
  public void close() {}
}

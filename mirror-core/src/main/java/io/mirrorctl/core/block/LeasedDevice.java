package io.mirrorctl.core.block;

import com.google.errorprone.annotations.concurrent.GuardedBy;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.function.Consumer;
import java.util.function.Predicate;

/**
 * A wrapper that enforces a cluster node's lease on a member disk. While the lease is invalid, the
 * wrapper neither submits requests nor uses their results (invariant I4 in
 * docs/reference/invariants.md). The wrapper checks the lease before submitting a request and again
 * when the request completes. Both data and metadata requests are checked. A multi-step write
 * checks the lease before each step (see {@link LeaseCheckedWrite}). If the lease lapses during a
 * write and becomes valid again, the write restarts.
 *
 * <p>Failure: once the lease has ended permanently, every request fails with {@link
 * IoFailure#CLOSED}, regardless of whether the disk executed it successfully.
 */
public final class LeasedDevice extends DelegatingBlockDevice implements FenceableDevice {
  private final IoLease lease;
  private final Consumer<LeasedDevice> onClose;
  private final LeasedRequests requests;

  public LeasedDevice(BlockDevice device, IoLease lease) {
    this(device, lease, _ -> {});
  }

  /**
   * Wraps a member.
   *
   * @param onClose called before the device is closed
   */
  public LeasedDevice(BlockDevice device, IoLease lease, Consumer<LeasedDevice> onClose) {
    super(device);
    this.lease = lease;
    this.onClose = onClose;
    this.requests = new LeasedRequests(lease);
  }

  /**
   * Returns whether a submitted request has not completed yet. A request that is waiting for the
   * lease has not been submitted.
   */
  public boolean hasRequestsInFlight() {
    return requests.anyInFlight();
  }

  /**
   * Abandons the requests in flight, because the disk is unresponsive or no node uses it any more.
   * This node does not wait for abandoned requests when it drains its I/O.
   */
  public void abandonRequests() {
    requests.abandon();
  }

  /** Returns whether the node's lease is valid at this moment. */
  public boolean hasLease() {
    return lease.isValid();
  }

  @Override
  public void read(long offset, ByteBuffer into) throws IOException {
    LeasedRequests.RequestGroup request = requests.admit();
    try {
      device.read(offset, into);
    } finally {
      requests.onCompleted(request);
    }
    lease.await();
  }

  @Override
  public void write(long offset, ByteBuffer from, Set<WriteOption> options) throws IOException {
    int length = from.remaining();
    runLeasedWrite(offset, length, () -> device.write(offset, from, options));
  }

  @Override
  public boolean start(Batch batch, long offset, ByteBuffer buffer, Transfer transfer) {
    int length = buffer.remaining();
    return start(transfer, offset, length, leased -> device.start(batch, offset, buffer, leased));
  }

  @Override
  public boolean startFlush(Batch batch, Transfer flush) {
    return start(flush, 0, 0, leased -> device.startFlush(batch, leased));
  }

  private boolean start(Transfer transfer, long offset, int length, Predicate<Transfer> starter) {
    Optional<LeasedRequests.RequestGroup> request = requests.tryAdmit();
    if (request.isEmpty()) {
      return false;
    }
    var leased = new LeasedTransfer(transfer, request.get(), offset, length);
    boolean started = false;
    try {
      started = starter.test(leased);
    } finally {
      if (!started) {
        requests.onCompleted(request.get());
      }
    }
    return started;
  }

  private final class LeasedTransfer extends Transfer.Forwarded {
    private final LeasedRequests.RequestGroup request;
    private final long offset;
    private final int length;
    private boolean begun;

    LeasedTransfer(Transfer passed, LeasedRequests.RequestGroup request, long offset, int length) {
      super(passed);
      this.request = request;
      this.offset = offset;
      this.length = length;
    }

    @Override
    public boolean mayBegin() {
      begun = lease.isValid() && super.mayBegin();
      return begun;
    }

    @Override
    public void ended(Outcome outcome) {
      requests.onCompleted(request);
      passed.ended(
          !begun || lease.isValid() ? outcome : new Transfer.Deferred(() -> awaitLease(outcome)));
    }

    private Outcome awaitLease(Outcome outcome) throws DeviceException {
      if (isWrite()) {
        checkLeaseAfterWrite(offset, length);
      } else {
        lease.await();
      }
      return outcome;
    }
  }

  @Override
  public void flush() throws IOException {
    LeasedRequests.RequestGroup request = requests.admit();
    try {
      device.flush();
    } finally {
      requests.onCompleted(request);
    }
    lease.await();
  }

  @Override
  public void discard(long offset, long length, Set<WriteOption> options) throws IOException {
    runLeasedWrite(offset, length, () -> device.discard(offset, length, options));
  }

  @Override
  public void writeZeroes(long offset, long length, Set<WriteOption> options) throws IOException {
    runLeasedWrite(offset, length, () -> device.writeZeroes(offset, length, options));
  }

  @Override
  public List<Extent> extents(long offset, long length) throws IOException {
    LeasedRequests.RequestGroup request = requests.admit();
    List<Extent> extents;
    try {
      extents = device.extents(offset, length);
    } finally {
      requests.onCompleted(request);
    }
    lease.await();
    return extents;
  }

  /**
   * Fences other nodes without checking this node's lease. The check is unnecessary: a node that
   * has lost its lease is itself fenced, so the storage rejects its requests.
   */
  @Override
  public FenceResult fence(Map<Integer, Long> victims) throws IOException {
    return device instanceof FenceableDevice fencing
        ? fencing.fence(victims)
        : FenceResult.NOT_POSSIBLE;
  }

  @Override
  public boolean supportsFencing() {
    return device instanceof FenceableDevice fencing && fencing.supportsFencing();
  }

  @Override
  public void fenceBeforeNextRequest(Map<Integer, Long> victims) {
    if (device instanceof FenceableDevice fencing) {
      fencing.fenceBeforeNextRequest(victims);
    }
  }

  @Override
  public void onIncarnationFenced() {
    if (device instanceof FenceableDevice fencing) {
      fencing.onIncarnationFenced();
    }
  }

  private void runLeasedWrite(long offset, long length, LeaseCheckedWrite.Steps steps)
      throws IOException {
    boolean done = false;
    while (!done) {
      LeasedRequests.RequestGroup request = requests.admit();
      var write = new LeaseCheckedWrite(lease);
      try {
        done = write.run(steps);
      } finally {
        requests.onCompleted(request);
        if (write.mayHaveBegun()) {
          checkLeaseAfterWrite(offset, length);
        }
      }
    }
  }

  private void checkLeaseAfterWrite(long offset, long length) throws DeviceException {
    try {
      lease.await();
    } catch (DeviceException e) {
      // A needless repair would resync the array, and prevent the automatic re-add of failed disks.
      if (!excludesLateWrites()) {
        lease.reportLateWrite(name(), SectorRange.coveringBytes(offset, length));
      }
      throw e;
    }
  }

  @Override
  public boolean excludesLateWrites() {
    return device instanceof FenceableDevice fencing && fencing.excludesLateWrites();
  }

  @Override
  public void close() throws IOException {
    onClose.accept(this);
    device.close();
  }

  /**
   * The requests of one device that have been submitted and have not completed. The lease counts
   * each request until it completes or is abandoned.
   *
   * <p>Threading: thread-safe.
   */
  private static final class LeasedRequests {
    private final IoLease lease;

    @GuardedBy("this")
    private RequestGroup currentGroup = new RequestGroup();

    @GuardedBy("this")
    private int inFlight;

    /**
     * A group of requests that are abandoned together. Once the group is abandoned, the lease no
     * longer counts its requests as in flight.
     */
    static final class RequestGroup {
      private int requests;
      private boolean abandoned;
    }

    LeasedRequests(IoLease lease) {
      this.lease = lease;
    }

    /**
     * Waits until the lease permits a request to be submitted. The caller must call {@link
     * #onCompleted} afterwards.
     */
    RequestGroup admit() throws DeviceException {
      lease.admit();
      return addRequest();
    }

    /** Admits a request as {@link #admit} does, but returns empty instead of waiting. */
    Optional<RequestGroup> tryAdmit() {
      return lease.tryAdmit() ? Optional.of(addRequest()) : Optional.empty();
    }

    private synchronized RequestGroup addRequest() {
      inFlight++;
      currentGroup.requests++;
      return currentGroup;
    }

    void onCompleted(RequestGroup group) {
      boolean abandoned;
      synchronized (this) {
        inFlight--;
        group.requests--;
        abandoned = group.abandoned;
      }
      if (abandoned) {
        lease.onAbandonedCompleted();
      } else {
        lease.onCompleted();
      }
    }

    synchronized boolean anyInFlight() {
      return inFlight > 0;
    }

    /**
     * Stops counting the requests that are now in flight, so that the lease no longer waits for
     * them.
     */
    void abandon() {
      int abandoned;
      synchronized (this) {
        abandoned = currentGroup.requests;
        // Notify the lease inside the lock, before any of the abandoned requests can report
        // completion.
        lease.onAbandoned(abandoned);
        currentGroup.abandoned = true;
        currentGroup = new RequestGroup();
      }
      for (int i = 0; i < abandoned; i++) {
        lease.onCompleted();
      }
    }
  }
}

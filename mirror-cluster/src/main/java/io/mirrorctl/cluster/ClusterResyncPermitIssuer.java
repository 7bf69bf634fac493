package io.mirrorctl.cluster;

import io.mirrorctl.core.array.ClusterPort.Permit;
import io.mirrorctl.core.array.ClusterPort.Window;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.dlm.lock.Lock;
import io.mirrorctl.dlm.lock.LockMode;
import io.mirrorctl.dlm.lock.LockOutcome;
import io.mirrorctl.dlm.lock.LockRequest;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.log.Slf4jLoggerBridge;
import io.mirrorctl.dlm.message.BroadcastChannel;
import io.mirrorctl.dlm.message.ClusterMessage;
import io.mirrorctl.dlm.message.ClusterMessage.ResyncFinished;
import io.mirrorctl.dlm.message.ClusterMessage.Resyncing;
import io.mirrorctl.dlm.message.ResyncWindows;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.ReentrantLock;

/**
 * The issuer of resync permits, which give one node at a time the right to copy data between
 * members. A permit also lets the node announce the ranges that it is copying
 * (docs/protocols/array.md, Copying). A permit is implemented as the cluster lock named {@code
 * resync}. A resync takes the lock in protected write (PW) mode, whereas a read-error repair takes
 * it in exclusive (EX) mode. A resyncing node can therefore recognize a waiting repair by the
 * requested mode.
 *
 * <p>Threading: may be called from any thread except the event loop.
 */
final class ClusterResyncPermitIssuer {
  private static final System.Logger LOG = Slf4jLoggerBridge.of(ClusterResyncPermitIssuer.class);
  static final String RESOURCE = "resync";

  /**
   * The maximum size of a resync window. The announcement of a window describes its ranges with a
   * 256-bit mask. With a limit of 1 GiB, each bit covers at most 4 MiB.
   */
  private static final long MAX_WINDOW_SECTORS = (1L << 30) / SectorRange.SECTOR_BYTES;

  private enum Kind {
    RESYNC,
    CHECK,
    FILL,
    REPAIR;

    private LockRequest request() {
      return switch (this) {
        case RESYNC -> LockRequest.to(LockMode.PW);
        case CHECK -> LockRequest.to(LockMode.PW).noting(ResyncLockHolder.CHECK_NOTE);
        case FILL -> LockRequest.to(LockMode.PW).noting(ResyncLockHolder.CHECKSUM_NOTE);
        case REPAIR -> LockRequest.to(LockMode.EX);
      };
    }
  }

  private final BitmapSlotLocks slots;
  private final BroadcastChannel channel;
  private final Lock lock;

  /**
   * The initial request for the {@code resync} lock, in null (NL) mode. Once this request is
   * granted, this node keeps the lock in at least NL mode. Each later request is therefore a
   * conversion (a change of mode) rather than a new request. The lock manager grants conversions in
   * order of arrival, ahead of any new requests.
   */
  private final CompletableFuture<LockOutcome> initialRequest;

  /** Guards the fields that follow. */
  private final ReentrantLock stateLock = new ReentrantLock();

  private final Condition changed = stateLock.newCondition();
  private boolean permitReserved;
  private boolean resyncWaiting;
  private boolean stopped;

  /** The number of repairs on this node that are waiting for a permit. */
  private final AtomicInteger waitingRepairs = new AtomicInteger();

  /** Whether another node is waiting for the {@code resync} lock in order to make a repair. */
  private volatile boolean peerRepairWaiting;

  ClusterResyncPermitIssuer(Lockspace lockspace, BitmapSlotLocks slots, BroadcastChannel channel) {
    this.slots = slots;
    this.channel = channel;
    this.lock = lockspace.lock(RESOURCE, mode -> peerRepairWaiting |= mode == LockMode.EX);
    this.initialRequest = lock.convert(LockMode.NL);
  }

  /** Waits for a permit to resync or rebuild. Repairs on this node take precedence. */
  Permit acquireForResync() throws IOException, InterruptedException {
    return acquirePermit(Kind.RESYNC);
  }

  /** Waits for a permit to run a check. Repairs on this node take precedence. */
  Permit acquireForCheck() throws IOException, InterruptedException {
    return acquirePermit(Kind.CHECK);
  }

  /** Waits for a permit to compute checksums. Repairs on this node take precedence. */
  Permit acquireForChecksums() throws IOException, InterruptedException {
    return acquirePermit(Kind.FILL);
  }

  private Permit acquirePermit(Kind kind) throws IOException, InterruptedException {
    Optional<Permit> permit = Optional.empty();
    while (permit.isEmpty()) {
      stateLock.lockInterruptibly();
      try {
        while (!stopped && (permitReserved || waitingRepairs.get() > 0)) {
          changed.await();
        }
        reservePermit();
      } finally {
        stateLock.unlock();
      }
      permit = acquireLock(kind);
    }
    return permit.get();
  }

  /** Waits for a permit to repair. */
  Permit acquireForRepair() throws IOException, InterruptedException {
    stateLock.lockInterruptibly();
    try {
      waitingRepairs.incrementAndGet();
      try {
        if (resyncWaiting) {
          lock.cancel();
        }
        while (!stopped && permitReserved) {
          changed.await();
        }
        reservePermit();
      } finally {
        waitingRepairs.decrementAndGet();
        changed.signalAll();
      }
    } finally {
      stateLock.unlock();
    }
    return acquireLock(Kind.REPAIR)
        .orElseThrow(() -> new IOException("the array is being stopped"));
  }

  /**
   * Reserves the cluster's resync lock for the calling thread, so that no other thread on this node
   * can request it. The caller must hold {@link #stateLock}.
   */
  private void reservePermit() throws IOException {
    if (stopped) {
      throw new IOException("the array is being stopped");
    }
    permitReserved = true;
  }

  /** Acquires the cluster's resync lock. Returns an empty result if the request was cancelled. */
  private Optional<Permit> acquireLock(Kind kind) throws IOException, InterruptedException {
    boolean granted = false;
    try {
      LockOutcome _ = Await.interruptibly(initialRequest, "waiting to copy");
      CompletableFuture<LockOutcome> conversion = request(kind);
      try {
        LockOutcome outcome = Await.interruptibly(conversion, "waiting to copy");
        granted = outcome instanceof LockOutcome.Granted;
        if (granted) {
          return Optional.of(new GrantedPermit(kind));
        }
        if (outcome instanceof LockOutcome.Cancelled) {
          return Optional.empty();
        }
        throw new IOException("the resync lock was not granted: " + outcome);
      } catch (InterruptedException e) {
        lock.cancel();
        if (Await.uninterruptibly(conversion, "waiting to copy") instanceof LockOutcome.Granted) {
          releaseLock();
        }
        throw e;
      }
    } finally {
      finishRequest(!granted);
    }
  }

  private CompletableFuture<LockOutcome> request(Kind kind) throws IOException {
    stateLock.lock();
    try {
      if (stopped) {
        throw new IOException("the array is being stopped");
      }
      peerRepairWaiting = false;
      resyncWaiting = kind != Kind.REPAIR;
      CompletableFuture<LockOutcome> conversion = lock.convert(kind.request());
      if (resyncWaiting && waitingRepairs.get() > 0) {
        lock.cancel();
      }
      return conversion;
    } finally {
      stateLock.unlock();
    }
  }

  private void finishRequest(boolean released) {
    stateLock.lock();
    try {
      resyncWaiting = false;
      permitReserved &= !released;
      changed.signalAll();
    } finally {
      stateLock.unlock();
    }
  }

  /** Makes all waiting and future requests for a permit fail with an exception. */
  void stop() {
    stateLock.lock();
    try {
      stopped = true;
      lock.cancel();
      changed.signalAll();
    } finally {
      stateLock.unlock();
    }
  }

  private void releaseLock() throws IOException {
    LockOutcome _ = Await.uninterruptibly(lock.convert(LockMode.NL), "releasing the resync lock");
  }

  private void broadcast(ClusterMessage message) throws IOException {
    var _ = ArrayTokenLock.awaitAnswers(message, channel.send(message).outcome());
  }

  /**
   * A granted permit to copy data between members. The permit is used by one thread at a time, and
   * must not be closed during a call to {@code announce}.
   */
  private final class GrantedPermit implements Permit {
    private final Kind kind;
    private boolean announced;
    private boolean closed;

    private GrantedPermit(Kind kind) {
      this.kind = kind;
    }

    @Override
    public void announce(List<Window> windows) throws IOException {
      if (windows.isEmpty()) {
        clearWindows();
        return;
      }
      announced = true;
      slots.publish(
          new BitmapSlotLockValueBlock(true, windows.stream().map(Window::range).toList()));
      broadcast(new Resyncing(ResyncWindows.of(windows)));
    }

    private void clearWindows() throws IOException {
      if (announced) {
        slots.publish(new BitmapSlotLockValueBlock(true, List.of()));
        broadcast(new ResyncFinished());
        announced = false;
      }
    }

    @Override
    public long windowSectors() {
      return MAX_WINDOW_SECTORS;
    }

    @Override
    public boolean isWanted() {
      return kind != Kind.REPAIR && (peerRepairWaiting || waitingRepairs.get() > 0);
    }

    @Override
    public void close() {
      if (closed) {
        return;
      }
      closed = true;
      try {
        clearWindows();
        releaseLock();
      } catch (IOException e) {
        // The release fails only if this node no longer participates in the array, which the other
        // nodes detect.
        LOG.log(Level.WARNING, "the resync lock was not released cleanly: {0}", e.getMessage());
      } finally {
        finishRequest(true);
      }
    }
  }
}

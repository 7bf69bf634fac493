package io.mirrorctl.node.targets;

import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.BackgroundTasks;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.lock.Lock;
import io.mirrorctl.dlm.lock.LockMode;
import io.mirrorctl.dlm.lock.LockOutcome;
import io.mirrorctl.dlm.lock.LockRequest;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.lock.Step;
import java.io.Closeable;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.locks.ReentrantLock;

/**
 * A cluster lock that serializes target changes among the heads of a cluster. The lock also ensures
 * that every head has applied a change before the change is acknowledged. See
 * docs/protocols/heads.md.
 *
 * <p>A head holds the lock {@code targets-turn} in EX mode for the duration of a change. Every head
 * holds {@code targets-known} in PR mode. After making a change, a head requests {@code
 * targets-known} in EX mode. Each other head releases {@code targets-known} once it has applied the
 * change.
 *
 * <p>Threading: may be used from any thread.
 */
final class TargetChangeLock implements Closeable {
  private static final System.Logger LOG = System.getLogger(TargetChangeLock.class.getName());
  private static final Duration RETRY_DELAY = Duration.ofSeconds(1);

  /**
   * The maximum time that a change to a target waits for another change on this node to finish. The
   * same limit applies to waiting for a change on another node.
   */
  private static final Duration LOCAL_LOCK_TIMEOUT = Duration.ofSeconds(60);

  private final Lockspace lockspace;
  private final Lock writerLock;
  private final Lock ackLock;
  private final ChangeFollower follower;
  private final Env env;

  /**
   * The local lock that a thread holds while it uses the cluster lock {@link #writerLock}. A thread
   * that also needs {@link #ackLockGuard} must acquire {@code localLock} before {@code
   * ackLockGuard}.
   */
  private final ReentrantLock localLock = new ReentrantLock(true);

  /** The local lock that a thread holds while it uses the cluster lock {@link #ackLock}. */
  private final ReentrantLock ackLockGuard = new ReentrantLock();

  /**
   * Whether another head has asked this head to apply a change. The flag is cleared when a local
   * thread starts to apply the change.
   */
  private final AtomicBoolean releaseRequested = new AtomicBoolean();

  private volatile boolean closed;

  /** Applies the changes that other heads have made. */
  @FunctionalInterface
  interface ChangeFollower {
    /** Returns when all changes have taken effect on this node. */
    void applyChanges() throws IOException;
  }

  TargetChangeLock(Lockspace lockspace, ChangeFollower follower, Env env) {
    this.lockspace = lockspace;
    this.follower = follower;
    this.env = env;
    this.writerLock = lockspace.lock("targets-turn");
    this.ackLock = lockspace.lock("targets-known", _ -> scheduleAcknowledgement());
  }

  /**
   * Registers this head for target changes. After this call, another head that changes a target
   * waits until this head has applied the change too.
   */
  void register() throws IOException {
    ackLockGuard.lock();
    try {
      convertAndWait(ackLock, LockMode.PR, LockMode.NL, "joining the nodes that serve targets");
    } finally {
      ackLockGuard.unlock();
    }
  }

  /**
   * Runs a change to the targets, and prevents other heads from changing the targets at the same
   * time.
   */
  <T> T runExclusively(Await.Task<T> change) throws IOException {
    acquireLocalLock();
    try {
      convertAndWait(writerLock, LockMode.EX, LockMode.NL, "waiting for another change of targets");
      try {
        return change.run();
      } finally {
        downConvert(writerLock, LockMode.NL);
      }
    } finally {
      localLock.unlock();
    }
  }

  private void acquireLocalLock() throws IOException {
    try {
      if (!localLock.tryLock(LOCAL_LOCK_TIMEOUT.toSeconds(), TimeUnit.SECONDS)) {
        throw new IOException(
            "an earlier change to the iSCSI targets is still in progress on this node;"
                + " mirrorctl nodes shows which node it is waiting for");
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw (IOException) new InterruptedIOException("interrupted").initCause(e);
    }
  }

  /**
   * Waits until all heads have applied the changes made so far. Must be called from within {@link
   * #runExclusively}.
   */
  void awaitAllHeads() throws IOException {
    ackLockGuard.lock();
    try {
      convertAndWait(
          ackLock,
          LockMode.EX,
          LockMode.PR,
          "the change was made, but another node that serves the targets is not responding");
      downConvert(ackLock, LockMode.PR);
    } finally {
      ackLockGuard.unlock();
    }
  }

  /**
   * Converts the lock to the given mode and waits for the grant. If the wait fails and the grant
   * arrives later, the lock is converted back to its previous mode.
   *
   * @param currentMode the mode in which the lock is currently held
   */
  static void convertAndWait(Lock lock, LockMode mode, LockMode currentMode, String operation)
      throws IOException {
    CompletableFuture<LockOutcome> request = lock.convert(mode);
    LockOutcome outcome;
    try {
      outcome = Await.response(request, operation);
    } catch (IOException e) {
      outcome = cancelRequest(lock, request, currentMode, e);
    }
    if (!(outcome instanceof LockOutcome.Granted)) {
      throw new IOException(operation + ": this node no longer serves targets");
    }
  }

  /**
   * Cancels a lock request that has timed out. If the request completed before it could be
   * canceled, this method returns the request's outcome.
   */
  private static LockOutcome cancelRequest(
      Lock lock, CompletableFuture<LockOutcome> request, LockMode currentMode, IOException failure)
      throws IOException {
    lock.cancel();
    try {
      LockOutcome outcome = Await.response(request, "canceling a lock request");
      if (!(outcome instanceof LockOutcome.Cancelled)) {
        return outcome;
      }
    } catch (IOException e) { // The ZooKeeper servers are unreachable.
      failure.addSuppressed(e);
      BackgroundTasks.onSuccess(
          request,
          late -> {
            if (late instanceof LockOutcome.Granted) {
              var _ = lock.convert(currentMode);
            }
          });
    }
    throw failure;
  }

  /**
   * Converts the lock to a weaker mode, so that other heads can continue. The lock conversion takes
   * effect even if this method throws an exception while waiting for it.
   */
  private static void downConvert(Lock lock, LockMode mode) throws IOException {
    var _ = Await.response(lock.convert(mode), "ending a change of targets");
  }

  /**
   * Schedules a task that applies and acknowledges another head's change. Called on the lock
   * manager's event loop.
   */
  private void scheduleAcknowledgement() {
    if (!releaseRequested.getAndSet(true)) {
      env.ioWhenPossible(this::applyAndAcknowledge);
    }
  }

  private void applyAndAcknowledge() {
    ackLockGuard.lock();
    try {
      releaseRequested.set(false);
      while (!closed && !tryApplyChanges()) {
        env.sleep(RETRY_DELAY);
      }
      if (!closed) {
        // Queue behind the other requests. Otherwise, with several heads, one head would always
        // regain PR mode before the last head has released the lock, and the EX request would
        // starve.
        var reacquire = new Step(ackLock, LockRequest.to(LockMode.PR).behindOthers());
        var _ =
            Await.response(
                lockspace.run(List.of(Step.to(ackLock, LockMode.NL), reacquire)),
                "acknowledging a change of targets");
      }
    } catch (IOException e) {
      LOG.log(Level.DEBUG, e.getMessage()); // This node has left the cluster or is about to.
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    } finally {
      ackLockGuard.unlock();
    }
  }

  private boolean tryApplyChanges() {
    try {
      follower.applyChanges();
      return true;
    } catch (IOException e) {
      LOG.log(
          Level.WARNING,
          "a change to the iSCSI targets has not taken effect on this node yet: {0}",
          e.getMessage());
      return false;
    } catch (
        RuntimeException
            // This is a bug. Without a retry, the heads that wait for this head would wait forever.
            e) {
      LOG.log(
          Level.ERROR, "a change to the iSCSI targets has not taken effect on this node yet", e);
      return false;
    }
  }

  /**
   * Stops applying the target changes that other heads make. Any further change on another head
   * blocks until this head calls {@code close}.
   */
  void stopFollowing() {
    closed = true;
  }

  /**
   * Releases the locks, so that other heads stop waiting for this head. Called when this head no
   * longer serves any targets.
   */
  @Override
  public void close() throws IOException {
    stopFollowing();
    for (Lock lock : List.of(writerLock, ackLock)) {
      var _ = Await.response(lock.unlock(), "leaving the nodes that serve targets");
    }
  }
}

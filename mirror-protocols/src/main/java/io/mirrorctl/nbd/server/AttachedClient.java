package io.mirrorctl.nbd.server;

import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.DiskClientIdentity;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import io.mirrorctl.nbd.failover.FailoverAdmission;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.HashSet;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.ReentrantLock;
import org.jspecify.annotations.Nullable;

/**
 * A tracker for the one client that has attached an export, and for that client's sessions. The
 * client keeps the export until its last session has ended and all its requests have completed. If
 * another client is waiting to attach, the server terminates any session whose host does not
 * respond. After a disconnect, the export stays {@linkplain ReattachGracePeriod reserved} for a
 * grace period, unless the client has reported that it detached the array. A failover client that
 * has lost its lease is evicted as soon as another client is waiting.
 *
 * <p>Threading: thread-safe.
 */
final class AttachedClient {
  private static final long POLL_INTERVAL_NANOS = TimeUnit.MILLISECONDS.toNanos(20);

  /**
   * The time for which the server keeps checking whether the attached client's host is alive. A
   * short time is enough, because any client that is waiting to attach will retry and trigger
   * another check.
   */
  static final long PROBE_DURATION_NANOS = TimeUnit.SECONDS.toNanos(10);

  private final ExclusiveClientAttachLock attachLock;

  /** The timer also acquires this lock, so it is never held during a call of the attach lock. */
  private final ReentrantLock lock = new ReentrantLock();

  private final Condition changed = lock.newCondition();

  @GuardedBy("lock")
  private DiskClientIdentity.@Nullable Attached holder;

  /** Whether a thread is acquiring or releasing the attach lock. */
  @GuardedBy("lock")
  private boolean busy;

  @GuardedBy("lock")
  private final Set<ExportSession> sessions = new LinkedHashSet<>();

  /** Whether a session has reported that the client will not reconnect. */
  @GuardedBy("lock")
  private boolean detached;

  /** Whether the holder has lost its failover lease, and its sessions are ending. */
  @GuardedBy("lock")
  private boolean evicted;

  /**
   * The grace period of a disconnected client. Only the thread that has set {@link #busy} may use
   * this field.
   */
  private final ReattachGracePeriod gracePeriod = new ReattachGracePeriod();

  /** The number of threads in {@link #endUnresponsiveSessions}. */
  @GuardedBy("lock")
  private int probingThreads;

  AttachedClient(ExclusiveClientAttachLock attachLock) {
    this.attachLock = attachLock;
  }

  ExclusiveClientAttachLock attachLock() {
    return attachLock;
  }

  /**
   * Returns the permanent refusal for a reconnecting client if another client has attached the
   * export since. The field {@link #holder} is no evidence of that, because this node might have
   * been paused while the array changed hands.
   *
   * @param maxWaitNanos how long to wait for the attach lock's confirmation
   */
  Optional<String> displacementReason(DiskClientIdentity.Attached client, long maxWaitNanos)
      throws InterruptedException {
    if (!client.reconnecting()) {
      return Optional.empty();
    }
    return attachLock
        .displacingClaim(lockClient(client), Duration.ofNanos(maxWaitNanos))
        .map(ExclusiveClientAttachLock.Claim::displacementReason);
  }

  private static ExclusiveClientAttachLock.Client lockClient(DiskClientIdentity.Attached client) {
    return new ExclusiveClientAttachLock.Client(client.id(), client.name());
  }

  /**
   * Admits a session, which stays registered until {@link #onSessionEnded} is called.
   *
   * @param maxWaitNanos how long to wait for another client to leave
   * @return the reason for refusing the session, or null if it is admitted
   */
  @Nullable String admit(
      ExportSession session, DiskClientIdentity.Attached client, long maxWaitNanos, Env env)
      throws InterruptedException {
    long deadline = env.ticker().read() + maxWaitNanos;
    lock.lock();
    try {
      if (isHeldByOtherThan(client)) {
        env.ioWhenPossible(() -> onContention(env));
      }
      while (busy || isHeldByOtherThan(client)) {
        long left = deadline - env.ticker().read();
        if (left <= 0) {
          return busy ? "another client is currently being admitted" : holder + " has it attached";
        }
        env.await(lock, changed, left);
      }
      if (evicted) {
        return FailoverAdmission.REPLACED;
      }
      if (holder != null) {
        sessions.add(session);
        detached = false;
        return null;
      }
      busy = true;
    } finally {
      lock.unlock();
    }
    Optional<String> refusal = Optional.of("cannot determine which host has the array attached");
    try {
      long left = Math.max(0, deadline - env.ticker().read());
      refusal =
          attachLock.acquire(
              lockClient(client),
              client.reconnecting(),
              Duration.ofNanos(left),
              claim -> gracePeriod.refusalReason(claim, env),
              () -> onContention(env));
    } finally {
      lock.lock();
      try {
        busy = false;
        if (refusal.isEmpty()) {
          holder = client;
          sessions.add(session);
          detached = false;
        }
        changed.signalAll();
      } finally {
        lock.unlock();
      }
    }
    return refusal.orElse(null);
  }

  /**
   * Returns the name of the attached client, even if that client is temporarily disconnected.
   * Returns empty if the last client has detached the array.
   */
  Optional<String> name() throws IOException {
    Optional<String> connected = holder().map(DiskClientIdentity.Attached::name);
    if (connected.isPresent()) {
      return connected;
    }
    ExclusiveClientAttachLock.Claim last = attachLock.lastClaim();
    return last.hasActiveHolder() ? Optional.of(last.holder().name()) : Optional.empty();
  }

  /**
   * Returns the name of the connected host. This method also starts a background check of whether
   * that host is alive. If the host is dead, its sessions are terminated a few seconds later.
   */
  Optional<String> probeConnectedHost(Env env) {
    Optional<String> host = holder().map(DiskClientIdentity.Attached::name);
    if (host.isPresent()) {
      env.ioWhenPossible(() -> endUnresponsiveSessions(env));
    }
    return host;
  }

  private Optional<DiskClientIdentity.Attached> holder() {
    lock.lock();
    try {
      return Optional.ofNullable(holder);
    } finally {
      lock.unlock();
    }
  }

  @GuardedBy("lock")
  private boolean isHeldByOtherThan(DiskClientIdentity.Attached client) {
    return holder != null && !holder.isSameAs(client);
  }

  /** Unregisters a session whose threads have all finished. */
  void onSessionEnded(ExportSession session) {
    boolean hasDetached;
    lock.lock();
    try {
      if (!sessions.remove(session)) {
        return;
      }
      detached |= session.hasDetached();
      if (!sessions.isEmpty()) {
        return;
      }
      hasDetached = detached;
      busy = true;
    } finally {
      lock.unlock();
    }
    try {
      attachLock.release(hasDetached);
    } finally {
      lock.lock();
      try {
        busy = false;
        holder = null;
        evicted = false;
        changed.signalAll();
      } finally {
        lock.unlock();
      }
    }
  }

  private void onContention(Env env) {
    DiskClientIdentity.Attached current = holder().orElse(null);
    try {
      if (current != null && attachLock.hasLostLease(lockClient(current))) {
        evict(current);
      }
      // This also waits for evicted sessions. The attach lock calls again as soon as this method
      // returns, and each call writes to ZooKeeper.
      endUnresponsiveSessions(env);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }

  /** Closes a client's sessions. The lock is released when their requests have completed. */
  private void evict(DiskClientIdentity.Attached client) {
    List<ExportSession> open;
    lock.lock();
    try {
      if (holder == null || !holder.isSameAs(client)) {
        return;
      }
      evicted = true;
      open = List.copyOf(sessions);
    } finally {
      lock.unlock();
    }
    for (ExportSession session : open) {
      session.abort("closed because " + client + " has lost its failover lease", Level.WARNING);
    }
  }

  /**
   * Probes the attached client's host, and terminates its sessions if the host does not respond.
   * Called when another client is waiting. This method detects a dead host much sooner than the
   * normal TCP keepalive does.
   */
  private void endUnresponsiveSessions(Env env) {
    List<ExportSession> open;
    lock.lock();
    try {
      probingThreads++;
      open = List.copyOf(sessions);
    } finally {
      lock.unlock();
    }
    try {
      long deadline = env.ticker().read() + PROBE_DURATION_NANOS;
      Set<ExportSession> probed = new HashSet<>();
      while (!open.isEmpty() && env.ticker().read() - deadline < 0) {
        for (ExportSession session : open) {
          if (probed.add(session)) {
            session.socket().setUrgentKeepalive(true);
          }
          if (session.socket().isUnresponsive()) {
            session.abort("closed because the client's host does not respond", Level.WARNING);
          }
        }
        open = sessionsAfterPause(env);
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    } finally {
      lock.lock();
      try {
        probingThreads--;
        if (probingThreads == 0) { // Otherwise another thread is still waiting for its results.
          sessions.forEach(session -> session.socket().setUrgentKeepalive(false));
        }
      } finally {
        lock.unlock();
      }
    }
  }

  private List<ExportSession> sessionsAfterPause(Env env) throws InterruptedException {
    lock.lock();
    try {
      env.await(lock, changed, POLL_INTERVAL_NANOS);
      return List.copyOf(sessions);
    } finally {
      lock.unlock();
    }
  }
}

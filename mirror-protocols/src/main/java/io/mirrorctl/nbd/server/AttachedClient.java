package io.mirrorctl.nbd.server;

import com.google.common.base.Ticker;
import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.DiskClientIdentity;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import io.mirrorctl.nbd.failover.FailoverAdmission;
import io.mirrorctl.net.PeerSocket;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.HashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.TimeUnit;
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

  @GuardedBy("this")
  private DiskClientIdentity.@Nullable Attached holder;

  /** Whether a thread is acquiring the attach lock. */
  @GuardedBy("this")
  private boolean acquiring;

  @GuardedBy("this")
  private final Set<NbdTransmissionSession> sessions = new HashSet<>();

  /** Whether a session has reported that the client will not reconnect. */
  @GuardedBy("this")
  private boolean detached;

  /** Whether the holder has lost its failover lease, and its sessions are ending. */
  @GuardedBy("this")
  private boolean evicted;

  /**
   * The grace period of a disconnected client. Only the thread that has set {@link #acquiring} may
   * use this field.
   */
  private final ReattachGracePeriod gracePeriod = new ReattachGracePeriod();

  /** The number of threads in {@link #endUnresponsiveSessions}. */
  @GuardedBy("this")
  private int probingThreads;

  AttachedClient(ExclusiveClientAttachLock attachLock) {
    this.attachLock = attachLock;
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
      NbdTransmissionSession session,
      DiskClientIdentity.Attached client,
      long maxWaitNanos,
      Env env)
      throws InterruptedException {
    long deadline = env.ticker().read() + maxWaitNanos;
    synchronized (this) {
      if (isHeldByOtherThan(client)) {
        env.ioWhenPossible(() -> onContention(env.ticker()));
      }
      while (acquiring || isHeldByOtherThan(client)) {
        long left = deadline - env.ticker().read();
        if (left <= 0) {
          return acquiring
              ? "another client is currently being admitted"
              : holder + " has it attached";
        }
        TimeUnit.NANOSECONDS.timedWait(this, left);
      }
      if (evicted) {
        return FailoverAdmission.REPLACED;
      }
      if (holder != null) {
        sessions.add(session);
        detached = false;
        return null;
      }
      acquiring = true;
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
              () -> onContention(env.ticker()));
    } finally {
      synchronized (this) {
        acquiring = false;
        if (refusal.isEmpty()) {
          holder = client;
          sessions.add(session);
          detached = false;
        }
        notifyAll();
      }
    }
    return refusal.orElse(null);
  }

  /**
   * Returns the name of the attached client, even if that client is temporarily disconnected.
   * Returns empty if the last client has detached the array.
   */
  Optional<String> name() throws IOException {
    synchronized (this) {
      if (holder != null) {
        return Optional.of(holder.name());
      }
    }
    ExclusiveClientAttachLock.Claim last = attachLock.lastClaim();
    return last.hasActiveHolder() ? Optional.of(last.holder().name()) : Optional.empty();
  }

  /**
   * Returns the name of the connected host. This method also starts a background check of whether
   * that host is alive. If the host is dead, its sessions are terminated a few seconds later.
   */
  synchronized Optional<String> probeConnectedHost(Env env) {
    if (holder == null) {
      return Optional.empty();
    }
    env.ioWhenPossible(() -> endUnresponsiveSessions(env.ticker()));
    return Optional.of(holder.name());
  }

  @GuardedBy("this")
  private boolean isHeldByOtherThan(DiskClientIdentity.Attached client) {
    return holder != null && !holder.isSameAs(client);
  }

  /** Unregisters a session whose threads have all finished. */
  synchronized void onSessionEnded(NbdTransmissionSession session) {
    if (sessions.remove(session)) {
      detached |= session.hasDetached();
      if (sessions.isEmpty()) {
        holder = null;
        evicted = false;
        attachLock.release(detached);
        notifyAll();
      }
    }
  }

  private void onContention(Ticker ticker) {
    DiskClientIdentity.Attached current;
    synchronized (this) {
      current = holder;
    }
    try {
      if (current != null && attachLock.hasLostLease(lockClient(current))) {
        evict(current);
      } else {
        endUnresponsiveSessions(ticker);
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }

  /** Closes a client's sessions. The lock is released when their requests have completed. */
  private synchronized void evict(DiskClientIdentity.Attached client) {
    if (holder != null && holder.isSameAs(client)) {
      evicted = true;
      for (NbdTransmissionSession session : List.copyOf(sessions)) {
        session.abort("closed because " + client + " has lost its failover lease", Level.WARNING);
      }
    }
  }

  /**
   * Probes the attached client's host, and terminates its sessions if the host does not respond.
   * Called when another client is waiting. This method detects a dead host much sooner than the
   * normal TCP keepalive does.
   */
  private synchronized void endUnresponsiveSessions(Ticker ticker) {
    probingThreads++;
    try {
      probeHosts(ticker);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    } finally {
      probingThreads--;
      if (probingThreads == 0) { // Otherwise another thread is still waiting for the probe results.
        sessions.forEach(session -> session.socket().setUrgentKeepalive(false));
      }
    }
  }

  @GuardedBy("this")
  private void probeHosts(Ticker ticker) throws InterruptedException {
    long deadline = ticker.read() + PROBE_DURATION_NANOS;
    Set<PeerSocket> probed = new HashSet<>();
    while (!sessions.isEmpty() && ticker.read() - deadline < 0) {
      for (NbdTransmissionSession session : List.copyOf(sessions)) {
        PeerSocket socket = session.socket();
        if (probed.add(socket)) {
          socket.setUrgentKeepalive(true);
        }
        if (socket.isUnresponsive()) {
          session.abort("closed because the client's host does not respond", Level.WARNING);
        }
      }
      TimeUnit.NANOSECONDS.timedWait(this, POLL_INTERVAL_NANOS);
    }
  }
}

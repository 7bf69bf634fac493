package io.mirrorctl.nbd.server;

import com.google.common.base.Ticker;
import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.AttachLock;
import io.mirrorctl.nbd.DiskClient;
import io.mirrorctl.net.Line;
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
 * The one attached client of an export, and its sessions. It is kept until the last of them has
 * ended, with all requests; if somebody else waits, those are ended whose host does not answer. If
 * the client did not say that it has detached the array, its place is {@linkplain KeptPlace kept}.
 *
 * <p>Threading: any thread.
 */
final class AttachedClient {
  private static final long LOOK_AGAIN_NANOS = TimeUnit.MILLISECONDS.toNanos(20);

  /** A client that wants an array asks again after a while. */
  private static final long ASK_NANOS = TimeUnit.SECONDS.toNanos(10);

  private final AttachLock shared;

  @GuardedBy("this")
  private DiskClient.@Nullable Attached present;

  /** Whether a thread is about to take the shared lock. */
  @GuardedBy("this")
  private boolean taking;

  @GuardedBy("this")
  private final Set<Session> sessions = new HashSet<>();

  /** Whether a session has said that the client does not come back. */
  @GuardedBy("this")
  private boolean detached;

  /** Used by the thread that is {@link #taking}. */
  private final KeptPlace place = new KeptPlace();

  /** Threads in {@link #endSilent}. */
  @GuardedBy("this")
  private int asking;

  AttachedClient(AttachLock shared) {
    this.shared = shared;
  }

  /**
   * Counts a session in, until {@link #ended}.
   *
   * @param nanos how long to wait for others to go
   * @return why not; null if it is
   */
  @Nullable String admit(Session session, DiskClient.Attached client, long nanos, Env env)
      throws InterruptedException {
    long until = env.ticker().read() + nanos;
    synchronized (this) {
      if (isHeldAgainst(client)) {
        env.ioWhenPossible(() -> endSilent(env.ticker()));
      }
      while (taking || isHeldAgainst(client)) {
        long left = until - env.ticker().read();
        if (left <= 0) {
          return taking ? "another client is just being let in" : present + " has it attached";
        }
        TimeUnit.NANOSECONDS.timedWait(this, left);
      }
      if (present != null) {
        sessions.add(session);
        detached = false;
        return null;
      }
      taking = true;
    }
    Optional<String> obstacle = Optional.of("it could not be asked who has it attached");
    try {
      long left = Math.max(0, until - env.ticker().read());
      obstacle =
          shared.take(
              new AttachLock.Client(client.id(), client.name()),
              client.returns(),
              Duration.ofNanos(left),
              claim -> place.obstacle(claim, env),
              () -> endSilent(env.ticker()));
    } finally {
      synchronized (this) {
        taking = false;
        if (obstacle.isEmpty()) {
          present = client;
          sessions.add(session);
          detached = false;
        }
        notifyAll();
      }
    }
    return obstacle.orElse(null);
  }

  /**
   * The client's name, also between two connections; empty if the last one has detached the array.
   */
  Optional<String> name() throws IOException {
    synchronized (this) {
      if (present != null) {
        return Optional.of(present.name());
      }
    }
    AttachLock.Claim last = shared.last();
    return last.stands() ? Optional.of(last.holder().name()) : Optional.empty();
  }

  /** The host that is connected. If it is dead, its sessions are ended some seconds after this. */
  synchronized Optional<String> connected(Env env) {
    if (present == null) {
      return Optional.empty();
    }
    env.ioWhenPossible(() -> endSilent(env.ticker()));
    return Optional.of(present.name());
  }

  @GuardedBy("this")
  private boolean isHeldAgainst(DiskClient.Attached client) {
    return present != null && !present.isSameAs(client);
  }

  /** The session has no thread any more. */
  synchronized void ended(Session session) {
    if (sessions.remove(session)) {
      detached |= session.hasDetached();
      if (sessions.isEmpty()) {
        present = null;
        shared.release(detached);
        notifyAll();
      }
    }
  }

  /** Somebody waits: ends sessions whose host has died, which would be seen late else. */
  private synchronized void endSilent(Ticker ticker) {
    asking++;
    try {
      askForLife(ticker);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    } finally {
      asking--;
      if (asking == 0) { // else somebody still waits for the answers
        sessions.forEach(session -> session.line().probe(false));
      }
    }
  }

  @GuardedBy("this")
  private void askForLife(Ticker ticker) throws InterruptedException {
    long until = ticker.read() + ASK_NANOS;
    Set<Line> probed = new HashSet<>();
    while (!sessions.isEmpty() && ticker.read() - until < 0) {
      for (Session session : List.copyOf(sessions)) {
        Line line = session.line();
        if (probed.add(line)) {
          line.probe(true);
        }
        if (line.isUnanswered()) {
          session.cut("closed, its host does not answer", Level.WARNING);
        }
      }
      TimeUnit.NANOSECONDS.timedWait(this, LOOK_AGAIN_NANOS);
    }
  }
}

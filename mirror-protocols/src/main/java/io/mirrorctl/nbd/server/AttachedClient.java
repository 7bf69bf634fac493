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
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.ReentrantLock;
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
  private final ReentrantLock lock = new ReentrantLock();
  private final Condition changed = lock.newCondition();

  @GuardedBy("lock")
  private DiskClient.@Nullable Attached present;

  /** Whether a thread is about to take the shared lock. */
  @GuardedBy("lock")
  private boolean taking;

  @GuardedBy("lock")
  private final Set<Session> sessions = new HashSet<>();

  /** Whether a session has said that the client does not come back. */
  @GuardedBy("lock")
  private boolean detached;

  /** Used by the thread that is {@link #taking}. */
  private final KeptPlace place = new KeptPlace();

  /** Threads in {@link #endSilent}. */
  @GuardedBy("lock")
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
    lock.lock();
    try {
      if (isThere(other -> !other.isSameAs(client))) {
        env.ioWhenPossible(() -> endSilent(env.ticker()));
      }
      while (taking || isThere(other -> !other.isSameAs(client))) {
        long left = until - env.ticker().read();
        if (left <= 0) {
          return taking ? "another client is just being let in" : present + " has it attached";
        }
        var _ = changed.awaitNanos(left);
      }
      if (present != null) {
        sessions.add(session);
        detached = false;
        return null;
      }
      taking = true;
    } finally {
      lock.unlock();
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
      lock.lock();
      try {
        taking = false;
        if (obstacle.isEmpty()) {
          present = client;
          sessions.add(session);
          detached = false;
        }
        changed.signalAll();
      } finally {
        lock.unlock();
      }
    }
    return obstacle.orElse(null);
  }

  /**
   * The client's name, also between two connections; empty if the last one has detached the array.
   */
  Optional<String> name() throws IOException {
    lock.lock();
    try {
      if (present != null) {
        return Optional.of(present.name());
      }
    } finally {
      lock.unlock();
    }
    AttachLock.Claim last = shared.last();
    return last.stands() ? Optional.of(last.holder().name()) : Optional.empty();
  }

  /** The host that is connected. If it is dead, its sessions are ended some seconds after this. */
  Optional<String> connected(Env env) {
    lock.lock();
    try {
      if (present == null) {
        return Optional.empty();
      }
      env.ioWhenPossible(() -> endSilent(env.ticker()));
      return Optional.of(present.name());
    } finally {
      lock.unlock();
    }
  }

  private interface Question {
    boolean about(DiskClient.Attached client);
  }

  @GuardedBy("lock")
  private boolean isThere(Question question) {
    return present != null && question.about(present);
  }

  /** The session has no thread any more. */
  void ended(Session session) {
    lock.lock();
    try {
      if (sessions.remove(session)) {
        detached |= session.hasDetached();
        if (sessions.isEmpty()) {
          present = null;
          shared.release(detached);
          changed.signalAll();
        }
      }
    } finally {
      lock.unlock();
    }
  }

  /** Somebody waits: ends sessions whose host has died, which would be seen late else. */
  private void endSilent(Ticker ticker) {
    lock.lock();
    try {
      asking++;
      try {
        askForLife(ticker);
      } finally {
        asking--;
        if (asking == 0) { // else somebody still waits for the answers
          for (Session session : sessions) {
            session.line().probe(false);
          }
        }
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    } finally {
      lock.unlock();
    }
  }

  @GuardedBy("lock")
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
      var _ = changed.awaitNanos(LOOK_AGAIN_NANOS);
    }
  }
}

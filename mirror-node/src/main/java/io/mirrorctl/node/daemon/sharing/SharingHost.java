package io.mirrorctl.node.daemon.sharing;

import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.ExclusiveClientAttachLock.Client;
import io.mirrorctl.nbd.SharedAccess;
import io.mirrorctl.nbd.SharedAttachLock.Admission;
import io.mirrorctl.nbd.SharedAttachLock.Connection;
import io.mirrorctl.nbd.SharedAttachLock.RefusedException;
import io.mirrorctl.node.daemon.sharing.SharerRecord.Cause;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.BooleanSupplier;

/**
 * One sharing host of an array, as this node sees it. The node holds the host's {@link HostLock}
 * from the admission of a client until the last connection of that client has no request in flight.
 *
 * <p>Threading: thread-safe.
 */
final class SharingHost {
  private static final System.Logger LOG = System.getLogger(SharingHost.class.getName());

  /** The time for which the end of a connection waits until the cluster knows of it. */
  private static final Duration RELEASE_WAIT = Duration.ofSeconds(2);

  private static final Duration POLL_INTERVAL = Duration.ofMillis(100);

  private final String name;
  private final SharedAttachments.Array array;
  private final SharerGroup group;
  private final HostLock lock;
  private final Env env;
  private final ReentrantLock state = new ReentrantLock();
  private final Condition changed = state.newCondition();

  /** Whether a thread is using {@link #lock}, which it does without holding {@link #state}. */
  @GuardedBy("state")
  private boolean busy;

  /** The client for which this node holds the lock. */
  @GuardedBy("state")
  private Optional<Tenure> tenure = Optional.empty();

  /** The connections of that client that may have requests in flight. */
  @GuardedBy("state")
  private final List<Connection> connections = new ArrayList<>();

  SharingHost(String name, SharedAttachments.Array array, SharerGroup group, Env env) {
    this.name = name;
    this.array = array;
    this.group = group;
    this.env = env;
    this.lock = new HostLock(array.lockspace(), name, this::onContention, env);
  }

  /** Admits a connection. The server has already drained the client's closed ones on this node. */
  Admission admit(
      Client client,
      SharedAccess access,
      boolean reconnecting,
      Connection connection,
      Duration timeout)
      throws IOException, InterruptedException {
    long deadline = env.ticker().read() + timeout.toNanos();
    state.lock();
    try {
      if (tenure.isPresent() && !serves(client)) {
        probe();
      }
      if (!awaitUntil(deadline, () -> isFree() || serves(client))) {
        throw stillConnected();
      }
      if (serves(client)) {
        return register(tenure.orElseThrow(), connection);
      }
      busy = true;
    } finally {
      state.unlock();
    }
    boolean entered = false;
    try {
      if (!lock.acquire(remaining(deadline))) {
        throw stillConnected();
      }
      group.enter(client, access, reconnecting, remaining(deadline));
      entered = true;
    } finally {
      if (!entered) {
        releaseLock();
      }
    }
    state.lock();
    try {
      var admitted = new Tenure(client, access.ioTimeout(), env.ticker());
      tenure = Optional.of(admitted);
      endBusy();
      return register(admitted, connection);
    } finally {
      state.unlock();
    }
  }

  private RefusedException stillConnected() {
    return new RefusedException(
        "an earlier connection of a host named %s is still open or has writes in flight; hosts that share an array need different names"
            .formatted(name));
  }

  private boolean isFree() {
    state.lock();
    try {
      return !busy && tenure.isEmpty();
    } finally {
      state.unlock();
    }
  }

  private boolean serves(Client client) {
    return tenure().filter(now -> now.client().equals(client) && now.end().isEmpty()).isPresent();
  }

  @GuardedBy("state")
  private Admission register(Tenure current, Connection connection) {
    connections.add(connection);
    current.onContact();
    return new Admission() {
      @Override
      public void onRequest() {
        current.onContact();
      }

      @Override
      public boolean isLive() {
        return current.end().isEmpty();
      }

      @Override
      public void end(boolean detached) {
        if (detached) {
          current.endWith(Cause.DETACHED);
        }
        onDrained(current, connection);
      }
    };
  }

  private void onDrained(Tenure current, Connection connection) {
    state.lock();
    try {
      connections.remove(connection);
      if (connections.isEmpty()) {
        env.ioWhenPossible(() -> finish(current));
        // A command that follows a detach should find the array free.
        boolean _ = awaitUntil(env.ticker().read() + RELEASE_WAIT.toNanos(), () -> isOver(current));
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    } finally {
      state.unlock();
    }
  }

  private boolean isOver(Tenure current) {
    state.lock();
    try {
      return !connections.isEmpty() || (!busy && !tenure.equals(Optional.of(current)));
    } finally {
      state.unlock();
    }
  }

  /** Records why a tenure has ended and releases its locks, unless its client is back. */
  private void finish(Tenure current) {
    state.lock();
    try {
      while (busy) {
        changed.awaitUninterruptibly();
      }
      if (!connections.isEmpty() || !tenure.equals(Optional.of(current))) {
        return;
      }
      tenure = Optional.empty();
      busy = true;
    } finally {
      state.unlock();
    }
    try {
      Optional<Cause> cause = current.end();
      if (cause.isPresent()) {
        group.end(sharer -> sharer.client().equals(current.client()), cause.get());
        group.releaseIfEmpty();
      }
    } catch (IOException e) {
      // The other nodes end the attachment when it has been silent for its timeout.
      LOG.log(Level.DEBUG, "host {0}: {1}", name, e.getMessage());
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    } finally {
      awaitWritesInDoubt();
      group.leave();
      releaseLock();
    }
  }

  /** A write that has failed with a timeout can still be executed by a disk server that resumes. */
  private void awaitWritesInDoubt() {
    boolean interrupted = false;
    while (!array.lockspace().isOver() && array.hasWritesInDoubt().getAsBoolean()) {
      try {
        env.sleep(POLL_INTERVAL);
      } catch (InterruptedException e) {
        interrupted = true;
      }
    }
    if (interrupted) {
      Thread.currentThread().interrupt();
    }
  }

  /**
   * Revokes the host's attachment.
   *
   * @return whether its writes have ended before the timeout expired
   */
  boolean revoke(Duration timeout) throws IOException, InterruptedException {
    long deadline = env.ticker().read() + timeout.toNanos();
    recordRevocation();
    evictIfEnded();
    state.lock();
    try {
      if (!awaitUntil(deadline, this::isFree)) {
        return false;
      }
      busy = true;
    } finally {
      state.unlock();
    }
    try {
      if (!lock.acquire(remaining(deadline))) {
        return false;
      }
      // The host may have attached the array again in the meantime.
      recordRevocation();
      return true;
    } finally {
      releaseLock();
    }
  }

  private void recordRevocation() throws IOException {
    group.end(sharer -> sharer.client().name().equals(name), Cause.REVOKED);
  }

  /** Closes the client's connections if it has expired here, or has ended in the record. */
  void evictIfEnded() throws IOException {
    // A record that was read before the admission would not list the client either.
    Optional<Tenure> current = tenure();
    if (current.isEmpty()) {
      return;
    }
    Client client = current.get().client();
    SharerRecord record = group.read();
    if (!record.contains(client)) {
      current.get().endWith(record.endOf(client).orElse(Cause.DISPLACED));
    }
    current
        .get()
        .end()
        .ifPresent(
            cause -> connectionsOf(current.get()).forEach(open -> open.close(cause.description())));
  }

  Optional<Tenure> tenure() {
    state.lock();
    try {
      return tenure;
    } finally {
      state.unlock();
    }
  }

  private List<Connection> connectionsOf(Tenure current) {
    state.lock();
    try {
      return tenure.equals(Optional.of(current)) ? List.copyOf(connections) : List.of();
    } finally {
      state.unlock();
    }
  }

  /** Starts to check whether the host is alive, and returns whether it has a connection. */
  boolean probe() {
    List<Connection> open = tenure().map(this::connectionsOf).orElse(List.of());
    open.forEach(connection ->
        env.ioWhenPossible(() -> {
          try {
            connection.probe();
          } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
          }
        }));
    return !open.isEmpty();
  }

  /**
   * Probes the host, because another node waits for its lock. The lock manager reports a waiting
   * node only once for each grant, so this method then renews the grant.
   */
  private void onContention() {
    state.lock();
    try {
      while (busy) {
        changed.awaitUninterruptibly();
      }
      if (!probe()) {
        return;
      }
    } finally {
      state.unlock();
    }
    var _ = env.after(Duration.ofSeconds(1), () -> env.ioWhenPossible(this::renewGrant));
  }

  private void renewGrant() {
    state.lock();
    try {
      if (busy || tenure.isEmpty()) {
        return;
      }
      busy = true;
    } finally {
      state.unlock();
    }
    try {
      boolean _ = lock.acquire(RELEASE_WAIT);
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "host {0}: {1}", name, e.getMessage());
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    } finally {
      endBusy();
    }
  }

  private void releaseLock() {
    lock.release();
    endBusy();
  }

  private void endBusy() {
    state.lock();
    try {
      busy = false;
      changed.signalAll();
    } finally {
      state.unlock();
    }
  }

  @GuardedBy("state")
  private boolean awaitUntil(long deadline, BooleanSupplier condition) throws InterruptedException {
    while (!condition.getAsBoolean()) {
      long left = remaining(deadline).toNanos();
      if (left == 0) {
        return false;
      }
      env.await(state, changed, left);
    }
    return true;
  }

  private Duration remaining(long deadline) {
    return Duration.ofNanos(Math.max(0, deadline - env.ticker().read()));
  }
}

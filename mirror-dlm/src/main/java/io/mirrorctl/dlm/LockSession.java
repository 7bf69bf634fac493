package io.mirrorctl.dlm;

import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.BackgroundTasks;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.Loop;
import io.mirrorctl.dlm.callback.CallbackExecutor;
import io.mirrorctl.dlm.lock.LockMode;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.lock.LockspaceListener;
import io.mirrorctl.dlm.lock.LockspaceSettings;
import io.mirrorctl.dlm.member.Lease;
import io.mirrorctl.dlm.member.MemberPorts;
import io.mirrorctl.dlm.member.MemberSettings;
import io.mirrorctl.dlm.member.Membership;
import io.mirrorctl.dlm.member.MembershipListener;
import io.mirrorctl.dlm.store.Store;
import java.io.IOException;
import java.time.Duration;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.Consumer;
import org.jspecify.annotations.Nullable;

/**
 * One period of a {@link Locks} instance's membership in the cluster. The session keeps a queue for
 * each lock name that is in use.
 */
final class LockSession {
  /**
   * A factory that opens a {@link Store}. The store delivers its results on the given event loop.
   */
  interface Connector {
    CompletableFuture<? extends Store> open(Loop loop);
  }

  private static final Duration EVICTION_INTERVAL = Duration.ofSeconds(1);
  private static final Duration EXPIRED_LEASE_INTERVAL = Duration.ofMillis(100);

  private final LockManager manager;
  private final Lockspace lockspace;
  private final Lease lease;
  private final Loop loop;
  private final Env env;
  private final Map<String, LocalLockQueue> queues = new ConcurrentHashMap<>();
  private final CompletableFuture<String> ended = new CompletableFuture<>();

  private LockSession(LockManager manager, Loop loop, Env env) throws IOException {
    this.manager = manager;
    this.lease = manager.membership().lease();
    this.loop = loop;
    this.env = env;
    this.lockspace =
        manager.internalLockspace(
            "locks",
            new LockspaceSettings(Locks.MAX_PROCESSES, Map.of()),
            new LockspaceListener() {
              @Override
              public void halted(String reason) {
                end(reason);
                env.ioWhenPossible(manager::close);
              }
            });
  }

  static LockSession open(Connector connector, Env env) throws IOException {
    var membership = new AtomicReference<Membership>();
    // Until there is a membership to halt, a failed task must end the wait for the connection.
    var opened = new CompletableFuture<Store>();
    Consumer<Throwable> onFailure =
        failure -> {
          LockManager.onTaskFailure(membership.get(), failure);
          if (membership.get() == null && !opened.completeExceptionally(failure)) {
            BackgroundTasks.onCompletion(opened, (open, _) -> closeIfOpen(open));
          }
        };
    Loop loop = env.loops().start("mirror-locks", (_, failure) -> onFailure.accept(failure));
    Store store = null;
    MemberSettings settings;
    try {
      BackgroundTasks.onCompletion(
          connector.open(loop),
          (connected, failure) -> {
            if (failure != null) {
              opened.completeExceptionally(failure);
            } else if (!opened.complete(connected)) {
              connected.close();
            }
          });
      store = Await.uninterruptibly(opened, "connecting to ZooKeeper");
      settings = settings(NodeNumberReservation.reserve(store, env));
    } catch (IOException | RuntimeException | Error e) {
      closeIfOpen(store);
      loop.close();
      throw e;
    }
    CompletableFuture<Store> connected = CompletableFuture.completedFuture(store);
    membership.set(
        Membership.of(
            settings, MemberPorts.of(loop, env, _ -> connected, new MembershipListener() {})));
    return start(
        LockManager.join(
            loop,
            membership.get(),
            new CallbackExecutor(env, onFailure),
            settings.lastTasks(),
            // After a crash, the join has to wait until the dead process's session has expired.
            LockManager.JOIN_TIMEOUT.plus(store.sessionTimeout())),
        loop,
        env);
  }

  private static void closeIfOpen(@Nullable Store store) {
    if (store != null) {
      store.close();
    }
  }

  private static MemberSettings settings(int node) {
    MemberSettings defaults = MemberSettings.of(1);
    return new MemberSettings(
        node,
        NodeNumberReservation.MAX_NUMBER,
        defaults.version(),
        defaults.parameters(),
        defaults.heartbeat(),
        defaults.ioMargin(),
        defaults.stageLimit(),
        defaults.arbitrationTimeout(),
        defaults.equaliser(),
        defaults.fenceRetry());
  }

  private static LockSession start(LockManager manager, Loop loop, Env env) throws IOException {
    try {
      var session = new LockSession(manager, loop, env);
      loop.execute(session::watchLease);
      loop.execute(session::evictIdleQueues);
      return session;
    } catch (LockspaceFullException e) {
      manager.close();
      throw new IOException(
          "the limit of %d Locks instances per root path has been reached; share one instance per process, or use another root path"
              .formatted(Locks.MAX_PROCESSES),
          e);
    } catch (IOException | RuntimeException e) {
      manager.close();
      throw e;
    }
  }

  LockHandle acquire(String name, LockMode mode, LockWaitDeadline deadline)
      throws IOException, InterruptedException, TimeoutException {
    while (!hasEnded() && !lockspace.isOver()) {
      LocalLockQueue queue =
          queues.computeIfAbsent(
              name,
              _ ->
                  new LocalLockQueue(
                      name,
                      new PerProcessClusterLock(
                          lockspace, LockNameAndValueCodec.encodeName(name), loop),
                      loop,
                      env));
      var handle = new LockHandle(name, queue, lease, env);
      var request = new LocalLockRequest(handle, mode, null);
      if (queue.offer(request)) {
        request.await(queue, deadline);
        if (!hasEnded() && handle.isHeld()) {
          return handle;
        }
        handle.close();
        throw new LockLostException(name, LockHandle.LEASE_EXPIRED);
      }
      queues.remove(name, queue);
    }
    throw new LockLostException(name, ended.getNow("the ZooKeeper session has ended"));
  }

  boolean hasEnded() {
    return ended.isDone();
  }

  private void watchLease() {
    if (!hasEnded()) {
      Duration remaining = lease.remaining();
      if (remaining.isZero()) {
        queues.values().forEach(queue -> queue.notifyHoldersLost(LockHandle.LEASE_EXPIRED));
      }
      loop.after(remaining.isZero() ? EXPIRED_LEASE_INTERVAL : remaining, this::watchLease);
    }
  }

  private void evictIdleQueues() {
    if (!hasEnded()) {
      queues.values().removeIf(LocalLockQueue::retireIfIdle);
      loop.after(EVICTION_INTERVAL, this::evictIdleQueues);
    }
  }

  private void end(String reason) {
    ended.complete(reason);
    queues.values().forEach(queue -> queue.end(reason));
  }

  void close() {
    end("the Locks instance was closed");
    manager.close();
  }
}

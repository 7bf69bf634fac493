package io.mirrorctl.dlm.message;

import com.google.common.base.Throwables;
import io.mirrorctl.dlm.lock.ForwardingStore;
import io.mirrorctl.dlm.store.CommitResult;
import io.mirrorctl.dlm.store.SessionEvent;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.StoreChangeEvent;
import io.mirrorctl.dlm.store.StoreEntry;
import io.mirrorctl.dlm.store.StoreOp;
import io.mirrorctl.dlm.store.StoreWatch;
import io.mirrorctl.dlm.store.WatchDepth;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;

/** A store that injects a fault at one of its lock commits. Everything runs on the loop. */
final class FaultyStore extends ForwardingStore {

  /** A fault that affects a node at a commit. */
  enum Fault {
    /** The node dies before the servers receive the commit. */
    KILL_BEFORE,
    /** The node dies when the response arrives. */
    KILL_AFTER,
    /** The servers expire the node's session while the commit is in flight. */
    EXPIRE,
    /** The node's connection breaks before the servers receive the commit. */
    LOSE_REQUEST,
    /** The node's connection breaks before the response is delivered. */
    LOSE_ANSWER,
    /** The node's connection breaks and stays down for one second. */
    CUT;

    boolean isDeath() {
      return this == KILL_BEFORE || this == KILL_AFTER || this == EXPIRE;
    }
  }

  private final Store store;
  private final CommitLog log;
  private final Consumer<Fault> faultHandler;
  private Optional<Fault> armed = Optional.empty();
  private int left;
  private long last;
  private boolean dead;

  /**
   * Wraps a store.
   *
   * @param faultHandler carries out the faults that this class does not implement itself; it is
   *     also notified of deaths
   */
  FaultyStore(Store store, CommitLog log, Consumer<Fault> faultHandler) {
    super(store);
    this.store = store;
    this.log = log;
    this.faultHandler = faultHandler;
  }

  /** Schedules a fault for the given lock commit, where 1 is the next commit. */
  void failAt(int commit, Fault fault) {
    left = commit;
    armed = Optional.of(fault);
  }

  /**
   * Simulates the death of the process: the store sends no more requests and delivers no more
   * notifications.
   */
  void die() {
    dead = true;
    store.close();
  }

  @Override
  public CompletableFuture<CommitResult> commit(List<StoreOp> ops) {
    if (dead) {
      return new CompletableFuture<>();
    }
    if (!CommitLog.changesLocks(ops)) {
      return unlessDead(store.commit(ops));
    }
    Optional<Fault> now = armed.filter(_ -> --left == 0);
    if (now.isPresent()) {
      armed = Optional.empty();
      if (now.get() != Fault.KILL_AFTER) {
        faultHandler.accept(now.get());
      }
      if (now.get() == Fault.KILL_BEFORE) {
        return new CompletableFuture<>();
      }
    }
    long known = last;
    return unlessDead(
        store
            .commit(ops)
            .whenComplete((result, _) -> {
              switch (result) {
                case CommitResult.Committed(long order) -> {
                  last = order;
                  log.add(order, ops);
                }
                case null -> log.addUnknown(known, ops);
                case CommitResult.Refused _ -> {}
              }
              if (now.filter(Fault.KILL_AFTER::equals).isPresent()) {
                faultHandler.accept(Fault.KILL_AFTER);
              }
            }));
  }

  /** Forwards a response unless the process is dead. */
  private <T> CompletableFuture<T> unlessDead(CompletableFuture<T> answer) {
    var result = new CompletableFuture<T>();
    var _ =
        answer.whenComplete((value, failure) -> {
          if (!dead && failure == null) {
            result.complete(value);
          } else if (!dead) {
            result.completeExceptionally(Throwables.getRootCause(failure));
          }
        });
    return result;
  }

  @Override
  public CompletableFuture<Optional<StoreEntry>> read(String path) {
    return dead ? new CompletableFuture<>() : unlessDead(store.read(path));
  }

  @Override
  public CompletableFuture<List<String>> children(String path) {
    return dead ? new CompletableFuture<>() : unlessDead(store.children(path));
  }

  @Override
  public CompletableFuture<StoreWatch> watch(
      String path, WatchDepth depth, Consumer<StoreChangeEvent> onChange) {
    return dead
        ? new CompletableFuture<>()
        : unlessDead(
            store.watch(
                path,
                depth,
                change -> {
                  if (!dead) {
                    onChange.accept(change);
                  }
                }));
  }

  @Override
  public void onSession(Consumer<SessionEvent> listener) {
    store.onSession(event -> {
      if (!dead) {
        listener.accept(event);
      }
    });
  }
}

package io.mirrorctl.dlm.lock;

import com.google.common.base.Throwables;
import com.google.common.collect.Maps;
import io.mirrorctl.core.env.BackgroundTasks;
import io.mirrorctl.core.env.Loop;
import io.mirrorctl.dlm.store.CommitResult;
import io.mirrorctl.dlm.store.OutcomeUnknownException;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.StoreEntry;
import io.mirrorctl.dlm.store.StoreException;
import io.mirrorctl.dlm.store.StoreOp;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;
import java.util.function.Function;

/**
 * A base class for a component whose tasks run on an event loop until the component has ended. This
 * class defines how errors in those tasks are handled.
 */
abstract class EventLoopComponent {
  private final Loop loop;

  EventLoopComponent(Loop loop) {
    this.loop = loop;
  }

  /** Returns whether the component has ended and runs no more tasks. */
  abstract boolean isEnded();

  /** Ends the component because the store has failed or contains invalid data. */
  abstract void halt(String reason);

  /**
   * Ends the component because a check of this node's membership in the cluster or in a lockspace
   * has failed.
   */
  abstract void onMembershipRevoked(String reason);

  abstract Store store();

  final Loop loop() {
    return loop;
  }

  final void onLoop(Runnable task) {
    loop.hop(task);
  }

  /**
   * Runs a callback that a user of the component supplied. Any exception is rethrown on the event
   * loop rather than in the caller.
   */
  final void runCallback(Runnable callback) {
    try {
      callback.run();
    } catch (RuntimeException | Error e) {
      loop.execute(() -> {
        throw e;
      });
    }
  }

  /**
   * Runs a task unless the component has ended, and reports any exception from the task. Inside the
   * callback of a future, the exception would otherwise go unnoticed.
   */
  final void runUnlessEnded(Runnable task) {
    if (!isEnded()) {
      runCallback(task);
    }
  }

  /**
   * Passes the result of a read to a callback, unless the component has ended before the result
   * arrives.
   */
  final <T> void onResult(CompletableFuture<T> future, Consumer<T> then) {
    onResult(
        future,
        then,
        () -> {
          throw new IllegalStateException("the outcome of a ZooKeeper read is unknown");
        });
  }

  /**
   * Passes the result of a commit to a callback, unless the component has ended before the result
   * arrives.
   *
   * @param onUnknown runs if this node cannot tell whether the commit was applied
   */
  final <T> void onResult(CompletableFuture<T> future, Consumer<T> then, Runnable onUnknown) {
    BackgroundTasks.onCompletion(
        future,
        (answer, failure) ->
            runUnlessEnded(() -> {
              if (failure == null) {
                then.accept(answer);
              } else if (OutcomeUnknownException.isCauseOf(failure)) {
                onUnknown.run();
              } else {
                halt(storeCause(failure).getMessage());
              }
            }));
  }

  /**
   * Commits operations and passes the result to a callback. No callback runs if the component has
   * ended before the result arrives.
   *
   * @param ops the operations; the first one checks this node's membership
   * @param what describes the commit, as in "leaving lockspace a"; used in the message if the
   *     membership check fails
   * @param onRefused called if any other operation fails
   * @param onUnknown runs if this node cannot tell whether the commit was applied
   */
  final void commit(
      List<StoreOp> ops,
      String what,
      Runnable onCommitted,
      Consumer<CommitResult.Refused> onRefused,
      Runnable onUnknown) {
    onResult(
        store().commit(ops),
        result -> {
          switch (result) {
            case CommitResult.Committed _ -> onCommitted.run();
            case CommitResult.Refused refusal when refusal.index() == 0 ->
                onMembershipRevoked(what + " was refused");
            case CommitResult.Refused refusal -> onRefused.accept(refusal);
          }
        },
        onUnknown);
  }

  /**
   * Reads several entries concurrently, and passes them to a callback as a map from name to entry.
   * The map has the same order as the given names.
   */
  final void readAll(
      List<String> names,
      Function<String, String> path,
      Consumer<Map<String, Optional<StoreEntry>>> then) {
    Map<String, CompletableFuture<Optional<StoreEntry>>> reads = new LinkedHashMap<>();
    names.forEach(name -> reads.put(name, store().read(path.apply(name))));
    onResult(
        CompletableFuture.allOf(reads.values().toArray(CompletableFuture[]::new)),
        _ -> then.accept(Maps.transformValues(reads, CompletableFuture::join)));
  }

  /**
   * Returns the first {@code StoreException} in the failure's chain of causes, or the root cause if
   * there is none.
   */
  private static Throwable storeCause(Throwable failure) {
    return Throwables.getCausalChain(failure).stream()
        .filter(StoreException.class::isInstance)
        .findFirst()
        .orElse(Throwables.getRootCause(failure));
  }
}

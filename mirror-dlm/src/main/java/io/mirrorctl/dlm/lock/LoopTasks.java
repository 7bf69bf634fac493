package io.mirrorctl.dlm.lock;

import com.google.common.base.Throwables;
import com.google.common.collect.Maps;
import io.mirrorctl.core.env.Background;
import io.mirrorctl.core.env.Loop;
import io.mirrorctl.dlm.store.CommitResult;
import io.mirrorctl.dlm.store.Entry;
import io.mirrorctl.dlm.store.Op;
import io.mirrorctl.dlm.store.OutcomeUnknownException;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.StoreException;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;
import java.util.function.Function;

/** What is done on a loop until it is over, and what becomes of errors there. */
abstract class LoopTasks {
  private final Loop loop;

  LoopTasks(Loop loop) {
    this.loop = loop;
  }

  /** Whether nothing more is to be done. */
  abstract boolean isEnded();

  /** Ends it: the store has failed, or holds what it should not. */
  abstract void halt(String reason);

  /** Ends it: the check of this node's standing did not stand. */
  abstract void overturned(String found);

  abstract Store store();

  final Loop loop() {
    return loop;
  }

  final void onLoop(Runnable task) {
    loop.hop(task);
  }

  /** Calls out to code that is not ours: what it throws goes to the loop, not to us. */
  final void tell(Runnable callback) {
    try {
      callback.run();
    } catch (RuntimeException | Error e) {
      loop.execute(() -> {
        throw e;
      });
    }
  }

  /** Runs what a future would otherwise swallow the errors of. */
  final void guarded(Runnable task) {
    if (!isEnded()) {
      tell(task);
    }
  }

  /** Goes on with the answer to a read, if this is not over by then. */
  final <T> void answered(CompletableFuture<T> future, Consumer<T> then) {
    answered(
        future,
        then,
        () -> {
          throw new IllegalStateException("the outcome of a read is not known");
        });
  }

  /**
   * Goes on with the answer to a commit, if this is not over by then.
   *
   * @param unknown if it is not known whether it was done
   */
  final <T> void answered(CompletableFuture<T> future, Consumer<T> then, Runnable unknown) {
    Background.onCompletion(
        future,
        (answer, failure) ->
            guarded(() -> {
              if (failure == null) {
                then.accept(answer);
              } else if (OutcomeUnknownException.isIn(failure)) {
                unknown.run();
              } else {
                halt(why(failure).getMessage());
              }
            }));
  }

  /**
   * Commits, and goes on with the answer if this is not over by then.
   *
   * @param ops the first is the check of this node's standing
   * @param what for the message if that does not stand, as in "leaving lockspace a"
   * @param refused if another part does not stand
   * @param unknown if it is not known whether it was done
   */
  final void commit(
      List<Op> ops,
      String what,
      Runnable done,
      Consumer<CommitResult.Refused> refused,
      Runnable unknown) {
    answered(
        store().commit(ops),
        result -> {
          switch (result) {
            case CommitResult.Committed _ -> done.run();
            case CommitResult.Refused part when part.index() == 0 ->
                overturned(what + " was refused");
            case CommitResult.Refused part -> refused.accept(part);
          }
        },
        unknown);
  }

  /** Reads several entries at once, and goes on with them by name, in the same order. */
  final void readAll(
      List<String> names,
      Function<String, String> path,
      Consumer<Map<String, Optional<Entry>>> then) {
    Map<String, CompletableFuture<Optional<Entry>>> reads = new LinkedHashMap<>();
    names.forEach(name -> reads.put(name, store().read(path.apply(name))));
    answered(
        CompletableFuture.allOf(reads.values().toArray(CompletableFuture[]::new)),
        _ -> then.accept(Maps.transformValues(reads, CompletableFuture::join)));
  }

  /** The store's own exception, not its underlying cause. */
  private static Throwable why(Throwable failure) {
    return Throwables.getCausalChain(failure).stream()
        .filter(StoreException.class::isInstance)
        .findFirst()
        .orElse(Throwables.getRootCause(failure));
  }
}

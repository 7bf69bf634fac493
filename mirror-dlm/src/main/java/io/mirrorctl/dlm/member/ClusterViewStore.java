package io.mirrorctl.dlm.member;

import io.mirrorctl.dlm.member.MembershipRecordFormat.UnreadableRecordException;
import io.mirrorctl.dlm.store.CommitResult;
import io.mirrorctl.dlm.store.EntryVersionArithmetic;
import io.mirrorctl.dlm.store.OutcomeUnknownException;
import io.mirrorctl.dlm.store.SessionLostException;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.StoreEntry;
import io.mirrorctl.dlm.store.StoreOp;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;
import java.util.function.Function;

/**
 * This node's cached copy of the stored view. All changes to the stored view go through this class.
 * Changes are applied one at a time by compare-and-set. Each change is retried on the latest view
 * until it succeeds or no longer applies. A change is also retried if the response to its commit
 * was lost. Every change must therefore be able to detect that it has already been applied.
 *
 * <p>Threading: confined to the event loop.
 */
final class ClusterViewStore {

  /**
   * A proposed change to the view, which has not been committed yet.
   *
   * @param next the new view, or the same view if there is nothing to do
   * @param guards additional operations of the commit, which precede the operation on the view
   * @param answer the value to return to the caller once the change is committed, or if there was
   *     nothing to do
   */
  record Attempt<R>(ClusterView next, List<StoreOp> guards, R answer) {

    /** Creates an attempt without additional operations. */
    Attempt(ClusterView next, R answer) {
      this(next, List.of(), answer);
    }
  }

  /** The outcome of a change. */
  sealed interface Outcome<R> {
    record Done<R>(R answer) implements Outcome<R> {}

    /**
     * The outcome of a commit that changed nothing because a precondition failed. The {@code guard}
     * field holds the operation that failed.
     */
    record Refused<R>(StoreOp guard) implements Outcome<R> {}

    /** Either the session has ended, or this node is no longer a cluster member. */
    record Closed<R>() implements Outcome<R> {}
  }

  /**
   * A queued change.
   *
   * @param verifyVersion whether to commit a version check even if the attempt changes nothing; the
   *     check confirms that the attempt used the latest view
   */
  private record Request<R>(
      Function<ClusterView, Attempt<R>> change,
      boolean verifyVersion,
      CompletableFuture<Outcome<R>> outcome) {}

  private final Store store;
  private final FailStopEventLoop loop;
  private final Consumer<ClusterView> onChange;
  private final Consumer<String> onFailure;
  private final Deque<Request<?>> requests = new ArrayDeque<>();
  private ClusterView view = ClusterView.EMPTY;
  private int version;
  private boolean stale = true;
  private boolean busy;
  private boolean closed;

  /**
   * Creates the cache without reading the view.
   *
   * @param onChange called when the view has changed
   * @param onFailure called with the reason if the entry is unusable
   */
  ClusterViewStore(
      Store store,
      FailStopEventLoop loop,
      Consumer<ClusterView> onChange,
      Consumer<String> onFailure) {
    this.store = store;
    this.loop = loop;
    this.onChange = onChange;
    this.onFailure = onFailure;
  }

  ClusterView view() {
    return view;
  }

  /** Returns whether the cached view includes all changes that have been reported so far. */
  boolean isFresh() {
    return !stale;
  }

  /** Marks the cached view as stale, because the entry has changed or may have changed. */
  void invalidate() {
    stale = true;
    processQueue();
  }

  <R> CompletableFuture<Outcome<R>> change(Function<ClusterView, Attempt<R>> change) {
    return enqueue(change, false);
  }

  /**
   * Returns a future that completes when the cached view includes all changes that were stored
   * before this call.
   */
  CompletableFuture<Outcome<Long>> catchUp() {
    return enqueue(now -> new Attempt<>(now, now.epoch()), true);
  }

  private <R> CompletableFuture<Outcome<R>> enqueue(
      Function<ClusterView, Attempt<R>> change, boolean verifyVersion) {
    var request = new Request<>(change, verifyVersion, new CompletableFuture<Outcome<R>>());
    if (closed) {
      completeAsClosed(request);
    } else {
      requests.add(request);
      processQueue();
    }
    return request.outcome();
  }

  /** Completes all pending and future requests with {@link Outcome.Closed}. */
  void close() {
    closed = true;
    List<Request<?>> pending = new ArrayList<>(requests);
    requests.clear();
    pending.forEach(ClusterViewStore::completeAsClosed);
  }

  private static <R> void completeAsClosed(Request<R> request) {
    request.outcome().complete(new Outcome.Closed<>());
  }

  private void processQueue() {
    while (!busy) {
      if (closed) {
        return;
      }
      if (stale) {
        busy = true;
        loop.whenComplete(store.read(MembershipZnodes.VIEW), this::onViewRead);
      } else if (requests.isEmpty()) {
        return;
      } else {
        attempt(requests.peek());
      }
    }
  }

  private void onViewRead(Optional<StoreEntry> entry, Throwable failure) {
    busy = false;
    if (closed || failure instanceof SessionLostException) {
      return;
    }
    if (failure != null) {
      fail(failure.getMessage());
    } else if (entry.isEmpty()) {
      fail(MembershipZnodes.VIEW + " does not exist: the cluster's records have been removed");
    } else {
      stale = false;
      try {
        install(
            ClusterViewCodec.decode(MembershipZnodes.VIEW, entry.get().data()),
            entry.get().version());
      } catch (UnreadableRecordException e) {
        fail(e.getMessage());
      }
    }
    processQueue();
  }

  private void install(ClusterView newer, int newVersion) {
    boolean differs = !newer.equals(view);
    view = newer;
    version = newVersion;
    if (differs) {
      onChange.accept(newer);
    }
  }

  private void fail(String why) {
    close();
    onFailure.accept(why);
  }

  private <R> void attempt(Request<R> request) {
    Attempt<R> attempt = request.change().apply(view);
    boolean unchanged = attempt.next().equals(view);
    if (unchanged && !request.verifyVersion()) {
      requests.remove(request);
      request.outcome().complete(new Outcome.Done<>(attempt.answer()));
      return;
    }
    busy = true;
    List<StoreOp> ops = new ArrayList<>(attempt.guards());
    ops.add(
        unchanged
            ? new StoreOp.Check(MembershipZnodes.VIEW, version)
            : new StoreOp.Put(
                MembershipZnodes.VIEW, ClusterViewCodec.encode(attempt.next()), version));
    loop.whenComplete(
        store.commit(ops),
        (result, failure) -> onCommitResult(request, attempt, ops, result, failure));
  }

  private <R> void onCommitResult(
      Request<R> request,
      Attempt<R> attempt,
      List<StoreOp> ops,
      CommitResult result,
      Throwable failure) {
    busy = false;
    if (failure instanceof SessionLostException) {
      return;
    }
    if (failure != null && !(failure instanceof OutcomeUnknownException)) {
      fail(failure.getMessage());
      return;
    }
    switch (result) {
      case null -> stale = true;
      case CommitResult.Committed _ -> {
        // Every change reported so far is either this commit or an older one.
        stale = false;
        requests.remove(request);
        if (!attempt.next().equals(view)) {
          install(attempt.next(), EntryVersionArithmetic.next(version));
        }
        request.outcome().complete(new Outcome.Done<>(attempt.answer()));
      }
      case CommitResult.Refused(int index, var _) when index < ops.size() - 1 -> {
        requests.remove(request);
        request.outcome().complete(new Outcome.Refused<>(ops.get(index)));
      }
      case CommitResult.Refused _ -> stale = true;
    }
    processQueue();
  }
}

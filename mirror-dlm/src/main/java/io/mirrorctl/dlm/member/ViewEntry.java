package io.mirrorctl.dlm.member;

import io.mirrorctl.dlm.member.RecordText.UnreadableRecordException;
import io.mirrorctl.dlm.store.CommitResult;
import io.mirrorctl.dlm.store.Entry;
import io.mirrorctl.dlm.store.Op;
import io.mirrorctl.dlm.store.OutcomeUnknownException;
import io.mirrorctl.dlm.store.SessionLostException;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.Versions;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;
import java.util.function.Function;

/**
 * The view in the store as this node knows it, and the one way to change it: by compare-and-set,
 * one change after the other, each tried again on the newest view until it is done or does not fit
 * any more. A change whose answer was lost is tried again too; it recognises that it was done.
 *
 * <p>Threading: the loop.
 */
final class ViewEntry {

  /**
   * What a change makes of a view.
   *
   * @param next the same view if there is nothing to do
   * @param guards further parts of the commit, before the view's
   * @param answer for the caller, once it is done or there was nothing to do
   */
  record Attempt<R>(View next, List<Op> guards, R answer) {

    /** Without further parts. */
    Attempt(View next, R answer) {
      this(next, List.of(), answer);
    }
  }

  /** What became of a change. */
  sealed interface Outcome<R> {
    record Done<R>(R answer) implements Outcome<R> {}

    /** Nothing was done: this guard did not stand. */
    record Refused<R>(Op guard) implements Outcome<R> {}

    /** The session is over, or this node's part in the cluster. */
    record Over<R>() implements Outcome<R> {}
  }

  /**
   * @param surely whether also an attempt that changes nothing is one commit, so that no other view
   *     has followed the one it goes by
   */
  private record Request<R>(
      Function<View, Attempt<R>> change, boolean surely, CompletableFuture<Outcome<R>> outcome) {}

  private final Store store;
  private final OwnLoop loop;
  private final Consumer<View> onChange;
  private final Consumer<String> onBroken;
  private final Deque<Request<?>> requests = new ArrayDeque<>();
  private View view = View.EMPTY;
  private int version;
  private boolean stale = true;
  private boolean busy;
  private boolean closed;

  /**
   * @param onChange called when there is another view
   * @param onBroken called with the reason if the entry cannot be used
   */
  ViewEntry(Store store, OwnLoop loop, Consumer<View> onChange, Consumer<String> onBroken) {
    this.store = store;
    this.loop = loop;
    this.onChange = onChange;
    this.onBroken = onBroken;
  }

  View view() {
    return view;
  }

  /** Whether no change reported so far has made it stale. */
  boolean isFresh() {
    return !stale;
  }

  /** Somebody changed the entry, or may have. */
  void touched() {
    stale = true;
    pump();
  }

  <R> CompletableFuture<Outcome<R>> change(Function<View, Attempt<R>> change) {
    return ask(change, false);
  }

  /** Complete when the view is known as it was when this was called, or a later one. */
  CompletableFuture<Outcome<Long>> catchUp() {
    return ask(now -> new Attempt<>(now, now.epoch()), true);
  }

  private <R> CompletableFuture<Outcome<R>> ask(Function<View, Attempt<R>> change, boolean surely) {
    var request = new Request<>(change, surely, new CompletableFuture<Outcome<R>>());
    if (closed) {
      over(request);
    } else {
      requests.add(request);
      pump();
    }
    return request.outcome();
  }

  /** Answers what is under way and everything to come with {@link Outcome.Over}. */
  void close() {
    closed = true;
    List<Request<?>> left = new ArrayList<>(requests);
    requests.clear();
    left.forEach(ViewEntry::over);
  }

  private static <R> void over(Request<R> request) {
    request.outcome().complete(new Outcome.Over<>());
  }

  private void pump() {
    while (!busy) {
      if (closed) {
        return;
      }
      if (stale) {
        busy = true;
        loop.when(store.read(MembershipZnodes.VIEW), this::answered);
      } else if (requests.isEmpty()) {
        return;
      } else {
        attempt(requests.peek());
      }
    }
  }

  private void answered(Optional<Entry> entry, Throwable failure) {
    busy = false;
    if (closed || failure instanceof SessionLostException) {
      return;
    }
    if (failure != null) {
      broken(failure.getMessage());
    } else if (entry.isEmpty()) {
      broken(MembershipZnodes.VIEW + " does not exist: somebody has removed the cluster's records");
    } else {
      stale = false;
      try {
        install(ViewCodec.decode(MembershipZnodes.VIEW, entry.get().data()), entry.get().version());
      } catch (UnreadableRecordException e) {
        broken(e.getMessage());
      }
    }
    pump();
  }

  private void install(View newer, int itsVersion) {
    boolean differs = !newer.equals(view);
    view = newer;
    version = itsVersion;
    if (differs) {
      onChange.accept(newer);
    }
  }

  private void broken(String why) {
    close();
    onBroken.accept(why);
  }

  private <R> void attempt(Request<R> request) {
    Attempt<R> attempt = request.change().apply(view);
    boolean stays = attempt.next().equals(view);
    if (stays && !request.surely()) {
      requests.remove(request);
      request.outcome().complete(new Outcome.Done<>(attempt.answer()));
      return;
    }
    busy = true;
    List<Op> ops = new ArrayList<>(attempt.guards());
    ops.add(
        stays
            ? new Op.Check(MembershipZnodes.VIEW, version)
            : new Op.Put(MembershipZnodes.VIEW, ViewCodec.encode(attempt.next()), version));
    loop.when(
        store.commit(ops), (result, failure) -> committed(request, attempt, ops, result, failure));
  }

  private <R> void committed(
      Request<R> request,
      Attempt<R> attempt,
      List<Op> ops,
      CommitResult result,
      Throwable failure) {
    busy = false;
    if (failure instanceof SessionLostException) {
      return;
    }
    if (failure != null && !(failure instanceof OutcomeUnknownException)) {
      broken(failure.getMessage());
      return;
    }
    switch (result) {
      case null -> stale = true;
      case CommitResult.Committed _ -> {
        // all changes reported so far are ours or older
        stale = false;
        requests.remove(request);
        if (!attempt.next().equals(view)) {
          install(attempt.next(), Versions.next(version));
        }
        request.outcome().complete(new Outcome.Done<>(attempt.answer()));
      }
      case CommitResult.Refused(int index, var _) when index < ops.size() - 1 -> {
        requests.remove(request);
        request.outcome().complete(new Outcome.Refused<>(ops.get(index)));
      }
      case CommitResult.Refused _ -> stale = true;
    }
    pump();
  }
}

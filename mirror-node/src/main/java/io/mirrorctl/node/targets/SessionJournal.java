package io.mirrorctl.node.targets;

import com.google.common.collect.HashMultiset;
import com.google.common.collect.Multiset;
import com.google.common.util.concurrent.MoreExecutors;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.function.UnaryOperator;

/**
 * Maintains the {@link UnfinishedSessions} of a target at one head. A login is stored before the
 * initiator can send a command, so the entry remains if the head dies.
 *
 * <p>Threading: any thread. The changes are stored in the order of the calls.
 *
 * <p>Failure: a slow or failing store never prevents a login, because a full disk must not take the
 * LUNs offline. A slow change is stored later, and a failed one is logged.
 */
final class SessionJournal {
  private static final System.Logger LOG = System.getLogger(SessionJournal.class.getName());

  /** Shorter than the login timeouts of initiators. */
  private static final Duration STORE_TIMEOUT = Duration.ofSeconds(3);

  /** The storage of the lists of all targets. Any thread may use it. */
  interface Store {
    Optional<String> read(String target) throws IOException;

    /** Changes a list atomically and durably. An empty value means that there is no list. */
    void update(String target, UnaryOperator<Optional<String>> change) throws IOException;

    /** Returns the incarnation of this head. */
    long head();

    /** Returns whether an incarnation can no longer have sessions. */
    boolean isGone(long head);
  }

  private final String target;
  private final Store store;
  private final Env env;
  private final Executor sequential;

  /** The sessions at this head, by initiator. Only {@link #sequential} uses them. */
  private final Multiset<String> open = HashMultiset.create();

  SessionJournal(String target, Store store, Env env) {
    this.target = target;
    this.store = store;
    this.env = env;
    this.sequential = MoreExecutors.newSequentialExecutor(env::ioWhenPossible);
  }

  /** Returns the initiators that have not logged out of a target, whether or not it is served. */
  static List<String> unfinished(Store store, String target) throws IOException {
    try {
      return UnfinishedSessions.decode(store.read(target)).initiators();
    } catch (IllegalArgumentException e) {
      throw new IOException(
          "the list of the sessions of %s is damaged: %s".formatted(target, e.getMessage()), e);
    }
  }

  void onLogin(String initiator) {
    Runnable task =
        () -> {
          open.add(initiator);
          update(all -> all.withLogin(initiator, store.head(), store::isGone));
        };
    Await.atMost(CompletableFuture.runAsync(task, sequential), STORE_TIMEOUT, env);
  }

  /** Ends a session. A rollback that follows the logout response finds the logout stored. */
  void onLogout(String initiator) {
    Runnable task =
        () -> end(initiator, all -> all.withLogout(initiator, store.head(), store::isGone));
    Await.atMost(CompletableFuture.runAsync(task, sequential), STORE_TIMEOUT, env);
  }

  /** Ends a session. This method does not wait, because the entry of the login remains. */
  void onLoss(String initiator) {
    sequential.execute(() -> end(initiator, all -> all.withLoss(initiator, store.head())));
  }

  private void end(String initiator, UnaryOperator<UnfinishedSessions> change) {
    open.remove(initiator);
    if (!open.contains(initiator)) {
      update(change);
    }
  }

  private void update(UnaryOperator<UnfinishedSessions> change) {
    try {
      store.update(target, text -> change.apply(UnfinishedSessions.decode(text)).encode());
    } catch (IOException | IllegalArgumentException e) {
      LOG.log(
          Level.WARNING,
          "cannot record a login or logout at {0}, so a rollback may not know whether that initiator has logged out: {1}",
          target,
          e.getMessage());
    }
  }
}

package io.mirrorctl.dlm;

import io.mirrorctl.dlm.lock.JoinOutcome;
import io.mirrorctl.dlm.lock.Lockspace;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.function.Supplier;

/**
 * The lockspaces that one node has joined, at most one per name. If a node joined the same
 * lockspace twice, the other nodes would treat the two memberships as one lock owner. Both
 * memberships could then hold the same exclusive lock at the same time.
 *
 * <p>Threading: thread-safe.
 */
final class JoinedLockspaces {
  private final Map<String, CompletableFuture<JoinOutcome>> joins = new LinkedHashMap<>();

  /**
   * Starts joining a lockspace.
   *
   * @throws IllegalStateException if the name is in use; the message says what to do
   */
  synchronized CompletableFuture<JoinOutcome> join(
      String name, Supplier<CompletableFuture<JoinOutcome>> startJoin) {
    joins.values().removeIf(join -> join.isDone() && activeLockspace(join).isEmpty());
    if (joins.containsKey(name)) {
      throw new IllegalStateException(
          "this node is in lockspace %s already: use the existing Lockspace, or wait until the node has left it"
              .formatted(name));
    }
    CompletableFuture<JoinOutcome> join = startJoin.get();
    joins.put(name, join);
    return join;
  }

  /** Returns the lockspaces of which this node is a member, in join order. */
  synchronized List<Lockspace> all() {
    return joins.values().stream().flatMap(join -> activeLockspace(join).stream()).toList();
  }

  private static Optional<Lockspace> activeLockspace(CompletableFuture<JoinOutcome> join) {
    return join.state() == Future.State.SUCCESS
            && join.resultNow() instanceof JoinOutcome.Joined(Lockspace lockspace)
            && !lockspace.isOver()
        ? Optional.of(lockspace)
        : Optional.empty();
  }
}

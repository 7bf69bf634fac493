package io.mirrorctl.dlm.member;

import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;

/**
 * Tracks whether a node's earlier incarnations in this process still have I/O in flight. The node
 * uses the tracker to confirm that an earlier incarnation no longer writes, so that no fence agent
 * is needed. The tracker outlives incarnations, but not the process.
 *
 * <p>Threading: may be used from any thread.
 */
public final class PastIncarnationIoTracker {
  private static final int MAX_INCARNATIONS = 100;

  /**
   * The key that identifies an incarnation. The key includes the session ID, because node and
   * incarnation numbers can repeat across ZooKeeper ensembles.
   */
  private record IncarnationKey(Incarnation id, long session) {}

  private final Map<IncarnationKey, CompletableFuture<Void>> ioCompletions =
      new LinkedHashMap<>() {
        private static final long serialVersionUID = 1;

        @Override
        protected boolean removeEldestEntry(
            Map.Entry<IncarnationKey, CompletableFuture<Void>> eldest) {
          return size() > MAX_INCARNATIONS;
        }
      };

  /**
   * Records that the given incarnation of this node will submit no more I/O.
   *
   * @return a future that the caller must complete when the incarnation has no more I/O in flight
   */
  synchronized CompletableFuture<Void> beginDrain(Incarnation id, long session) {
    return ioCompletions.computeIfAbsent(
        new IncarnationKey(id, session), _ -> new CompletableFuture<>());
  }

  /**
   * Returns a future that completes when the cluster member has no more I/O in flight. The future
   * is available only for an earlier incarnation that ran in this process; for any other member,
   * the result is empty.
   */
  synchronized Optional<CompletableFuture<Void>> whenDrained(MembershipViewEntry member) {
    return Optional.ofNullable(
        ioCompletions.get(new IncarnationKey(member.id(), member.session())));
  }
}

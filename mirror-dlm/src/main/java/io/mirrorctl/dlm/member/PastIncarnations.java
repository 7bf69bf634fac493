package io.mirrorctl.dlm.member;

import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;

/**
 * A record of a node's earlier incarnations in this process, and of when the last I/O request of
 * each completed. With it, the node itself can confirm that an earlier incarnation no longer
 * writes, so that no fence agent is needed. The record outlives incarnations, but not the process.
 *
 * <p>Threading: may be used from any thread.
 */
public final class PastIncarnations {
  private static final int MAX_INCARNATIONS = 100;

  /**
   * Identifies an incarnation. The session distinguishes it from an incarnation with the same
   * numbers in another ZooKeeper ensemble.
   */
  private record IncarnationKey(Incarnation id, long session) {}

  private final Map<IncarnationKey, CompletableFuture<Void>> ends =
      new LinkedHashMap<>() {
        private static final long serialVersionUID = 1;

        @Override
        protected boolean removeEldestEntry(
            Map.Entry<IncarnationKey, CompletableFuture<Void>> eldest) {
          return size() > MAX_INCARNATIONS;
        }
      };

  /**
   * Records that the incarnation starts no more I/O.
   *
   * @return a future that the caller must complete when the incarnation has no more I/O in flight
   */
  synchronized CompletableFuture<Void> ending(Incarnation id, long session) {
    return ends.computeIfAbsent(new IncarnationKey(id, session), _ -> new CompletableFuture<>());
  }

  /**
   * Returns a future that completes when the member has no more I/O in flight, or empty if the
   * member is not an earlier incarnation from this process.
   */
  synchronized Optional<CompletableFuture<Void>> end(ViewMember member) {
    return Optional.ofNullable(ends.get(new IncarnationKey(member.id(), member.session())));
  }
}

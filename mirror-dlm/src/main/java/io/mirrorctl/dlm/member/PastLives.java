package io.mirrorctl.dlm.member;

import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;

/**
 * The earlier incarnations of a node in this process, and when the last request of each returned:
 * the node's own word for them, which spares them a fence agent. Outlives incarnations, not the
 * process.
 *
 * <p>Threading: any thread.
 */
public final class PastLives {
  private static final int MOST = 100;

  /** The session distinguishes it from an incarnation with the same numbers in another ensemble. */
  private record Life(Incarnation id, long session) {}

  private final Map<Life, CompletableFuture<Void>> ends =
      new LinkedHashMap<>() {
        private static final long serialVersionUID = 1;

        @Override
        protected boolean removeEldestEntry(Map.Entry<Life, CompletableFuture<Void>> eldest) {
          return size() > MOST;
        }
      };

  /**
   * This incarnation begins nothing more.
   *
   * @return to be completed when nothing of it is under way any more
   */
  synchronized CompletableFuture<Void> ending(Incarnation id, long session) {
    return ends.computeIfAbsent(new Life(id, session), _ -> new CompletableFuture<>());
  }

  /**
   * Complete when nothing of it is under way any more; empty for a life that was not of this
   * process.
   */
  synchronized Optional<CompletableFuture<Void>> end(ViewMember member) {
    return Optional.ofNullable(ends.get(new Life(member.id(), member.session())));
  }
}

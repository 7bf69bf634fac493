package io.mirrorctl.attach.worker;

import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.time.Duration;
import java.util.Arrays;
import java.util.concurrent.CompletableFuture;
import org.jspecify.annotations.Nullable;

/**
 * Probes all nodes concurrently, so that a dead host does not delay the search for a live node.
 *
 * <p>The probes run concurrently, but the attempts to attach the array run one at a time.
 * Concurrent attempts to attach would compete for the array's attach lock.
 *
 * <p>Threading: one thread.
 */
final class ParallelNodeProber {
  /** The time to wait for a preferred node's probe before the next node is tried. */
  private static final Duration HEAD_START = Duration.ofMillis(500);

  /** A check that the node with the given index serves the array. */
  interface Probe {
    void run(int node) throws IOException;
  }

  /** A probe of one node. */
  record Result(int node, long startMillis, CompletableFuture<Boolean> outcome) {
    boolean timedOut() {
      return outcome.isCompletedExceptionally()
          && outcome.exceptionNow() instanceof DeviceException e
          && e.failure() == IoFailure.TIMEOUT;
    }

    /** Throws the probe's exception if the probe failed. */
    void check() throws IOException {
      boolean _ = Await.join(outcome);
    }
  }

  private final @Nullable Result[] pending;
  private final Probe probe;
  private final Env env;
  private int cursor;

  ParallelNodeProber(int nodes, int first, Probe probe, Env env) {
    this.pending = new Result[nodes];
    this.cursor = first % nodes;
    this.probe = probe;
    this.env = env;
  }

  /**
   * Returns the next completed probe in round-robin order, skipping nodes that have not responded
   * yet.
   */
  Result next() throws InterruptedException {
    Arrays.setAll(pending, node -> pending[node] == null ? start(node) : pending[node]);
    while (true) {
      for (int i = 0; i < pending.length; i++) {
        Result result = pending[cursor];
        cursor = (cursor + 1) % pending.length;
        if (Await.completesWithin(
            result.outcome, HEAD_START.minusMillis(env.millis() - result.startMillis))) {
          pending[result.node] = null;
          return result;
        }
      }
      var outcomes =
          Arrays.stream(pending).map(Result::outcome).toArray(CompletableFuture<?>[]::new);
      boolean _ = Await.completesWithin(CompletableFuture.anyOf(outcomes), HEAD_START);
    }
  }

  private Result start(int node) {
    return new Result(
        node,
        env.millis(),
        Await.start(
            env.io(),
            () -> {
              probe.run(node);
              return true;
            }));
  }
}

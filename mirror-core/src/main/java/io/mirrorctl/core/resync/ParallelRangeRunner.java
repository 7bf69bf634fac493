package io.mirrorctl.core.resync;

import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;

/** A helper that runs a task on several sector ranges in parallel. */
final class ParallelRangeRunner {
  private ParallelRangeRunner() {}

  /** A task that processes one range. */
  interface RangeTask<T> {
    T run(SectorRange range) throws IOException;
  }

  /**
   * Runs the task on all ranges, and returns the results in the order of the ranges. If the task
   * fails on any range, this method waits until all ranges have been processed and then throws the
   * first error.
   */
  static <T> List<T> runAll(List<SectorRange> ranges, RangeTask<T> task, Env env)
      throws IOException {
    List<CompletableFuture<T>> running = new ArrayList<>();
    for (SectorRange range : ranges) {
      running.add(Await.start(env.ioOrHere(), () -> task.run(range)));
    }
    List<T> results = new ArrayList<>();
    CompletionException firstFailure = null;
    for (CompletableFuture<T> each : running) {
      try {
        results.add(each.join());
      } catch (CompletionException e) {
        firstFailure = firstFailure == null ? e : firstFailure;
      }
    }
    if (firstFailure == null) {
      return results;
    }
    if (firstFailure.getCause() instanceof IOException cause) {
      throw cause;
    }
    throw firstFailure;
  }
}

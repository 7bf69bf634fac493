package io.mirrorctl.attach.worker;

import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.nbd.client.NonBlockingNbdConnection;
import java.io.IOException;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import org.jspecify.annotations.Nullable;

/**
 * One background search for a node. Unlike a {@link java.util.concurrent.FutureTask}, a cancelled
 * search can be awaited, and does not leak the connection that it has found.
 */
final class NodeSearch {
  private final CompletableFuture<UsableNodeFinder.Found<NonBlockingNbdConnection>> result =
      new CompletableFuture<>();

  @GuardedBy("this")
  private @Nullable Thread thread;

  @GuardedBy("this")
  private boolean cancelled;

  /** Runs the search on the calling thread. The search must end when it is interrupted. */
  void run(Callable<UsableNodeFinder.Found<NonBlockingNbdConnection>> search) {
    synchronized (this) {
      thread = Thread.currentThread();
      if (cancelled) {
        thread.interrupt();
      }
    }
    try {
      result.complete(search.call());
    } catch (Exception | Error e) {
      result.completeExceptionally(e);
    }
    synchronized (this) {
      thread = null;
      boolean _ = Thread.interrupted();
    }
  }

  /**
   * Returns the result of the search, which must have ended.
   *
   * @throws IOException if the client has been refused permanently
   */
  UsableNodeFinder.Found<NonBlockingNbdConnection> result() throws IOException {
    return Await.join(result);
  }

  /** Makes the search end soon. This method does not block. */
  synchronized void interrupt() {
    cancelled = true;
    if (thread != null) {
      thread.interrupt();
    }
  }

  /** Interrupts the search, waits for its end, and closes any connection that it has found. */
  void cancel() {
    interrupt();
    try {
      result.join().connection().close();
    } catch (CompletionException e) {
      // A search that fails leaves no connection open.
    }
  }
}

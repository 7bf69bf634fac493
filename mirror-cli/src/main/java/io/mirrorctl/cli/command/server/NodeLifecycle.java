package io.mirrorctl.cli.command.server;

import com.google.common.base.Throwables;
import io.mirrorctl.cli.command.base.ServerLifecycle;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.store.StoreException;
import io.mirrorctl.node.answer.CommandFailure;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.process.NodeDaemon;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;

/**
 * Starts the node in this process, and stops it when a signal terminates the process. If a signal
 * arrives during startup, the node finishes assembling the current array and then stops. The
 * shutdown waits only for a limited time, because an assembly can depend on other nodes and might
 * never finish.
 */
final class NodeLifecycle {
  private static final System.Logger LOG = System.getLogger(NodeLifecycle.class.getName());
  private static final Duration RETRY_DELAY = Duration.ofMillis(500);
  private static final long START_TIMEOUT_SECONDS = 30;

  private final Console console;
  private final CompletableFuture<NodeDaemon> node = new CompletableFuture<>();
  private volatile boolean shuttingDown;

  NodeLifecycle(Console console) {
    this.console = console;
  }

  NodeDaemon start(NodeConfig config) throws IOException, InterruptedException {
    try {
      NodeDaemon started = startWhenZooKeeperIsUp(config);
      node.complete(started);
      return started;
    } catch (IOException | RuntimeException | Error e) {
      if (shuttingDown) {
        node.cancel(false);
        // The node was asked to stop, so the failed start need not be reported.
        new CountDownLatch(1).await();
      }
      throw e;
    } finally {
      node.cancel(false); // This has no effect after a successful start.
    }
  }

  /**
   * Starts the node, and retries while ZooKeeper is unavailable. Hosts boot in any order, so
   * ZooKeeper might start long after this node.
   */
  private NodeDaemon startWhenZooKeeperIsUp(NodeConfig config)
      throws IOException, InterruptedException {
    Env env = Env.system();
    while (true) {
      try {
        return NodeDaemon.start(config, env, () -> shuttingDown);
      } catch (IOException e) {
        if (shuttingDown
            || Throwables.getCausalChain(e).stream().noneMatch(NodeLifecycle::isOutage)) {
          throw e;
        }
        LOG.log(Level.WARNING, "{0}. The node keeps trying", e.getMessage());
        env.sleep(RETRY_DELAY);
      }
    }
  }

  private static boolean isOutage(Throwable failure) {
    return failure instanceof StoreException e
        && (e.kind() == StoreException.Kind.UNREACHABLE
            || e.kind() == StoreException.Kind.NO_QUORUM);
  }

  /**
   * Called when the process is about to exit, either because of a signal or because the node did
   * not start.
   */
  void onShutdown() {
    boolean failed = node.isCancelled();
    shuttingDown = true;
    NodeDaemon started;
    try {
      started = node.copy().orTimeout(START_TIMEOUT_SECONDS, TimeUnit.SECONDS).join();
    } catch (CancellationException | CompletionException e) {
      if (e.getCause() instanceof TimeoutException) {
        console.printFailure(
            new CommandFailure(
                ExitCode.FAILED,
                "the node was told to stop during startup and did not stop within %d s; it exits as if it had been killed"
                    .formatted(START_TIMEOUT_SECONDS)));
        ServerLifecycle.halt(1);
      }
      if (!failed) {
        ServerLifecycle.halt(0);
      }
      return;
    }
    GracefulServerShutdown.stop(started, console);
  }
}

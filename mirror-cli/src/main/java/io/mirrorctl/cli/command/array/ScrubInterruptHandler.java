package io.mirrorctl.cli.command.array;

import io.mirrorctl.cli.command.base.ShutdownHook;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.control.NodeClient;
import java.io.IOException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;

/**
 * Ends a check or repair gracefully when a signal interrupts the command. The handler asks the node
 * to cancel the operation, and keeps the process alive until the findings so far have been printed.
 */
final class ScrubInterruptHandler implements AutoCloseable {
  /**
   * The time to wait for the node to report its findings after the check or repair has been
   * cancelled. A healthy node responds within this time.
   */
  private static final long TIMEOUT_SECONDS = 10;

  private final NodeClient node;
  private final String array;
  private final CompletableFuture<ExitCode> exitCode = new CompletableFuture<>();
  private final ShutdownHook hook;

  ScrubInterruptHandler(NodeClient node, String array) {
    this.node = node;
    this.array = array;
    this.hook = new ShutdownHook("mirror-break-off", this::onInterrupt);
  }

  private void onInterrupt() {
    try {
      var _ = node.call(NodeRequest.Sync.cancelling(array));
      Runtime.getRuntime().halt(exitCode.get(TIMEOUT_SECONDS, TimeUnit.SECONDS).code());
    } catch (IOException | ExecutionException | TimeoutException e) {
      exitCode.cancel(false); // The process exits as it normally does after a signal.
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }

  /**
   * Records that all output has been printed and that the process should exit with the given
   * status. Returns that status.
   */
  ExitCode complete(ExitCode code) {
    exitCode.complete(code);
    return code;
  }

  @Override
  public void close() {
    exitCode.cancel(false); // Cancelling has no effect if the exit status has already been set.
    hook.close();
  }
}

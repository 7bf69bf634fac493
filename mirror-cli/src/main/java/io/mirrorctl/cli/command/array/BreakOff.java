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
 * Lets a check or repair end with what it has found when a signal interrupts the command: the node
 * is asked to abort it, and the process stays until that is printed.
 */
final class BreakOff implements AutoCloseable {
  /** Within this time a node that works has answered. */
  private static final long LIMIT_SECONDS = 10;

  private final NodeClient node;
  private final String array;
  private final CompletableFuture<ExitCode> end = new CompletableFuture<>();
  private final ShutdownHook hook;

  BreakOff(NodeClient node, String array) {
    this.node = node;
    this.array = array;
    this.hook = new ShutdownHook("mirror-break-off", this::interrupted);
  }

  private void interrupted() {
    try {
      var _ = node.ask(NodeRequest.Sync.cancelling(array));
      Runtime.getRuntime().halt(end.get(LIMIT_SECONDS, TimeUnit.SECONDS).code());
    } catch (IOException | ExecutionException | TimeoutException e) {
      end.cancel(false); // the process ends as signals end it
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }

  /** Everything is printed, and this is what the process ends with. */
  ExitCode ends(ExitCode code) {
    end.complete(code);
    return code;
  }

  @Override
  public void close() {
    end.cancel(false); // does nothing if the exit code was already set
    hook.close();
  }
}

package io.mirrorctl.cli.command.server;

import io.mirrorctl.attach.AttachmentWritebackWaiter;
import io.mirrorctl.cli.command.base.ServerLifecycle;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.core.env.Env;
import java.io.Closeable;
import java.time.Duration;

/**
 * The orderly shutdown of a node or disk server. The server stops only after the arrays attached on
 * the same host have written back their data.
 */
final class GracefulServerShutdown {
  /**
   * The timeout for closing the server. A server that takes longer is considered hung. A fixed
   * limit is needed because the final flushes report no progress.
   */
  private static final Duration CLOSE_TIMEOUT = Duration.ofMinutes(10);

  private GracefulServerShutdown() {}

  /** Closes the server and exits. This method is called by a shutdown hook. */
  static void stop(Closeable server, Console console) {
    stop(server, () -> {}, console);
  }

  /**
   * Closes the server and exits like {@link #stop(Closeable, Console)}, but runs the given handover
   * action first.
   */
  static void stop(Closeable server, Runnable handover, Console console) {
    Env env = Env.system();
    ServerLifecycle.closeAndExit(
        () -> {
          try (server) {
            var extension = ServerLifecycle.extendStopTimeout(() -> true);
            AttachmentWritebackWaiter.awaitWriteback(env);
            handover.run();
            var _ = env.after(CLOSE_TIMEOUT, () -> extension.cancel(false));
          }
        },
        console);
  }
}

package io.mirrorctl.cli.command.base;

import io.mirrorctl.cli.output.Console;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.answer.CommandFailure;
import io.mirrorctl.node.answer.TerminalTextEscaper;
import io.mirrorctl.node.daemon.process.SystemdNotifier;
import java.io.Closeable;
import java.io.IOException;
import java.time.Duration;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Future;
import java.util.function.BooleanSupplier;

/** The lifecycle of a server process, which runs until a signal terminates it. */
public final class ServerLifecycle {
  private static final Duration EXTENSION_INTERVAL = Duration.ofSeconds(5);

  private ServerLifecycle() {}

  /**
   * Registers an action that runs when the process is about to exit. The service manager is
   * notified before the action runs.
   */
  public static void onShutdown(Runnable action) {
    Runtime.getRuntime()
        .addShutdownHook(
            new Thread(
                () -> {
                  SystemdNotifier.ofEnvironment().notifyStopping();
                  action.run();
                },
                "mirror-shutdown"));
  }

  /**
   * Extends the stop timeout for as long as the shutdown makes progress, so that the service
   * manager does not kill this process.
   */
  public static Future<?> extendStopTimeout(BooleanSupplier advancing) {
    return SystemdNotifier.ofEnvironment()
        .extendStopTimeout(EXTENSION_INTERVAL, advancing, Env.system());
  }

  /** Announces that this process is ready, and blocks until a signal terminates it. */
  public static void serve(String readyLine, Console console) throws InterruptedException {
    String line = TerminalTextEscaper.escape(readyLine); // A disk name may contain any characters.
    console.out().println(line);
    console.out().flush();
    SystemdNotifier manager = SystemdNotifier.ofEnvironment();
    manager.notifyReady(line);
    manager.startWatchdog(Env.system());
    new CountDownLatch(1).await();
  }

  /** Closes the server and exits the process. A shutdown hook calls this method. */
  public static void closeAndExit(Closeable server, Console console) {
    int status = 0;
    try {
      server.close();
    } catch (IOException | RuntimeException | Error e) {
      console.printFailure(CommandFailure.of(e));
      status = 1;
    }
    halt(status);
  }

  /**
   * Exits immediately with the given status. Without this call, a process that is stopped by a
   * signal would exit with the signal's status and appear to have been killed.
   */
  public static void halt(int status) {
    Runtime.getRuntime().halt(status);
  }
}

package io.mirrorctl.cli.command.base;

import io.mirrorctl.cli.output.Console;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.answer.CommandFailure;
import io.mirrorctl.node.answer.PlainText;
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
   * Registers an action that runs when the process is about to exit, after its service manager has
   * been notified.
   */
  public static void onEnd(Runnable end) {
    Runtime.getRuntime()
        .addShutdownHook(
            new Thread(
                () -> {
                  SystemdNotifier.ofEnvironment().stopping();
                  end.run();
                },
                "mirror-shutdown"));
  }

  /** Keeps the service manager from killing this process while its stop is advancing. */
  public static Future<?> extendStopTimeout(BooleanSupplier advancing) {
    return SystemdNotifier.ofEnvironment()
        .extendStopTimeout(EXTENSION_INTERVAL, advancing, Env.system());
  }

  /** Announces that this process is ready, and blocks until a signal terminates it. */
  public static void serve(String readyLine, Console console) throws InterruptedException {
    String line = PlainText.of(readyLine); // A disk name may contain any characters.
    console.out().println(line);
    console.out().flush();
    SystemdNotifier manager = SystemdNotifier.ofEnvironment();
    manager.ready(line);
    manager.startWatchdog(Env.system());
    openJars(ServerLifecycle.class.getClassLoader());
    new CountDownLatch(1).await();
  }

  /** Closes the server and exits the process. A shutdown hook calls this method. */
  public static void end(Closeable served, Console console) {
    int status = 0;
    try {
      served.close();
    } catch (IOException | RuntimeException | Error e) {
      console.fail(CommandFailure.of(e));
      status = 1;
    }
    halt(status);
  }

  /**
   * Exits with the given status. Otherwise a process that a signal terminates would have the
   * signal's status, as if it had been killed.
   */
  public static void halt(int status) {
    Runtime.getRuntime().halt(status);
  }

  /**
   * Opens all files of a class loader, which then keeps them open. Java opens each file only when
   * it first needs a class from it, which may be after an upgrade has removed the file.
   */
  static void openJars(ClassLoader classes) {
    long _ = classes.resources("in none of them").count(); // The search opens every file.
  }
}

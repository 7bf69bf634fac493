package io.mirrorctl.cli.command.base;

import io.mirrorctl.cli.output.Console;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.answer.Failure;
import io.mirrorctl.node.answer.PlainText;
import io.mirrorctl.node.daemon.process.ServiceNotice;
import java.io.Closeable;
import java.io.IOException;
import java.time.Duration;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Future;
import java.util.function.BooleanSupplier;

/** A process that serves until a signal ends it. */
public final class Serving {
  private static final Duration EXTENSION_INTERVAL = Duration.ofSeconds(5);

  private Serving() {}

  /** Has this done when the process is to end, after its service manager was notified. */
  public static void onEnd(Runnable end) {
    Runtime.getRuntime()
        .addShutdownHook(
            new Thread(
                () -> {
                  ServiceNotice.ofEnvironment().stopping();
                  end.run();
                },
                "mirror-shutdown"));
  }

  /** Keeps the service manager from killing this process while its stop is advancing. */
  public static Future<?> extendStopTimeout(BooleanSupplier advancing) {
    return ServiceNotice.ofEnvironment()
        .extendStopTimeout(EXTENSION_INTERVAL, advancing, Env.system());
  }

  /** Says that this process serves, and lets it, until a signal ends it. */
  public static void serve(String readyLine, Console console) throws InterruptedException {
    String line = PlainText.of(readyLine); // a disk may have any name
    console.out().println(line);
    console.out().flush();
    ServiceNotice manager = ServiceNotice.ofEnvironment();
    manager.ready(line);
    manager.keepTelling(Env.system());
    openJars(Serving.class.getClassLoader());
    new CountDownLatch(1).await();
  }

  /** Closes what this process serves, and ends the process: by a shutdown hook. */
  public static void end(Closeable served, Console console) {
    int status = 0;
    try {
      served.close();
    } catch (IOException | RuntimeException | Error e) {
      console.fail(Failure.of(e));
      status = 1;
    }
    halt(status);
  }

  /** A process that a signal ends has the signal's status otherwise, as if it had been killed. */
  public static void halt(int status) {
    Runtime.getRuntime().halt(status);
  }

  /**
   * Opens all files of a class loader, which then keeps them open. Java opens each only when it
   * needs the first class of it, which can be after an upgrade has removed the file.
   */
  static void openJars(ClassLoader classes) {
    long _ = classes.resources("in none of them").count(); // looks into each
  }
}

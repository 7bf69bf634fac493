package io.mirrorctl.cli.command.array;

import io.mirrorctl.attach.SignalHandlers;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;

/**
 * Lets a command outlive its first Ctrl-C or SIGTERM, and the loss of its terminal. A shutdown hook
 * would not suffice, because a second Ctrl-C could not end it.
 */
final class DeferredInterrupt implements AutoCloseable {
  private final List<Runnable> restorers = new CopyOnWriteArrayList<>();
  private final Runnable restoreHangup = SignalHandlers.install("HUP", () -> {});
  private volatile boolean requested;

  DeferredInterrupt(Runnable onSignal) {
    for (String signal : List.of("INT", "TERM")) {
      restorers.add(
          SignalHandlers.install(
              signal,
              () -> {
                requested = true;
                restorers.forEach(Runnable::run);
                onSignal.run();
              }));
    }
  }

  boolean isRequested() {
    return requested;
  }

  @Override
  public void close() {
    restorers.forEach(Runnable::run);
    restoreHangup.run();
  }
}

package io.mirrorctl.node.daemon.commands;

import io.mirrorctl.core.array.Growth;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.daemon.SyncState;
import io.mirrorctl.node.daemon.control.ControlServer;
import java.io.IOException;

/** Tells the client of {@code grow} how far the zeroing of the added space has come. */
final class GrowthProgressReporter {
  private final ControlServer.Listener listener;
  private final Env env;
  private final long startMillis;

  GrowthProgressReporter(ControlServer.Listener listener, Env env) {
    this.listener = listener;
    this.env = env;
    this.startMillis = env.millis();
  }

  void report(Growth growth) {
    long done = growth.totalBytes() - growth.remainingBytes();
    if (done == 0) {
      return;
    }
    double perSecond = 1000.0 * done / Math.max(1, env.millis() - startMillis);
    try {
      listener.progress(
          new SyncState(
              "zeroing",
              Math.floor(1000.0 * done / growth.totalBytes()) / 10,
              Math.round(perSecond),
              Math.round(growth.remainingBytes() / perSecond),
              false,
              0));
    } catch (IOException _) {
      // A grow continues without its command.
    }
  }
}

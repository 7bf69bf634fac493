package io.mirrorctl.node.daemon.status;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.PathMonitor;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.daemon.meter.MeteredDevice;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.Future;

/**
 * The disk of a disk server. It counts requests, and reports to the log and to nodes when the disk
 * would not survive a restart of the server.
 *
 * <p>Threading: any thread.
 */
public final class ServedDisk extends MeteredDevice {
  private static final System.Logger LOG = System.getLogger(ServedDisk.class.getName());

  private final PathMonitor monitor;
  private final List<Future<?>> timers;

  /** Starts to monitor the disk, which this object closes when it is closed itself. */
  public ServedDisk(BlockDevice disk, Env env) {
    super(disk, env.ticker());
    this.monitor = new PathMonitor(disk);
    this.timers =
        List.of(
            env.repeat("check the path of the disk", PathMonitor.INTERVAL, this::poll),
            env.repeat("log a disk that is at risk", Reminder.EVERY, this::logFault));
  }

  private void poll() {
    if (monitor.poll()) {
      logFault();
    }
  }

  private void logFault() {
    monitor
        .fault()
        .ifPresent(fault ->
            LOG.log(
                Level.WARNING,
                "the disk would not survive a restart: {0} Keep this server running. To see how to save the data, run this on a node: mirrorctl status",
                fault));
  }

  /** Returns the latest result without blocking, so that a stalled disk holds up no handshake. */
  @Override
  public Optional<String> checkPath() {
    return monitor.fault();
  }

  @Override
  public void close() throws IOException {
    timers.forEach(timer -> timer.cancel(false));
    super.close();
  }
}

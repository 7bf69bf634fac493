package io.mirrorctl.node.daemon.iscsi;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.daemon.meter.MeteredDevice;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.time.Duration;

/**
 * A device that gives a LUN revocable access to its array. {@link #close} revokes the access and
 * waits for the requests in flight.
 */
final class RevocableLunDevice extends MeteredDevice {
  private static final Duration DRAIN_TIMEOUT = Duration.ofSeconds(30);
  private static final Duration POLL_INTERVAL = Duration.ofMillis(5);

  private final BlockDevice array;
  private final Env env;

  /**
   * Creates the device.
   *
   * @param array a device that fails all requests once it has been closed
   */
  RevocableLunDevice(BlockDevice array, Env env) {
    super(array, env.ticker());
    this.array = array;
    this.env = env;
  }

  @Override
  public void close() throws IOException {
    array.close();
    long deadline = env.ticker().read() + DRAIN_TIMEOUT.toNanos();
    // Every request is counted before it accesses the array, so this loop cannot miss one.
    while (inFlight().oldest().isPresent()) {
      if (env.ticker().read() - deadline >= 0) {
        throw ArrayException.failed(
            "a disk of %s has not completed an initiator's request, which may still change data; see mirrorctl why %s"
                .formatted(name(), name()));
      }
      try {
        env.sleep(POLL_INTERVAL);
      } catch (InterruptedException e) {
        Thread.currentThread().interrupt();
        throw (IOException) new InterruptedIOException("interrupted").initCause(e);
      }
    }
  }
}

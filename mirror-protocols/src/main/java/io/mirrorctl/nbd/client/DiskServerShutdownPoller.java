package io.mirrorctl.nbd.client;

import com.google.common.util.concurrent.Uninterruptibles;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.DiskServerShutdownListener;
import io.mirrorctl.core.block.DiskServerShutdownListener.Vote;
import io.mirrorctl.core.block.IoFailure;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.FutureTask;

/**
 * Polls a disk server for the announcement of its shutdown. An NBD server cannot send unsolicited
 * messages, so the poller keeps a separate connection in the handshake phase.
 *
 * <p>Threading: any thread. Polling occupies one I/O thread.
 */
final class DiskServerShutdownPoller {
  private static final System.Logger LOG =
      System.getLogger(DiskServerShutdownPoller.class.getName());
  private static final long RETRY_DELAY_MILLIS = 250;
  private static final long VOTE_INTERVAL_MILLIS = 50;

  private final ClientSession.Setup setup;
  private final ReconnectingServerLink link;
  private final DiskServerShutdownListener listener;
  private final CountDownLatch closed = new CountDownLatch(1);
  private final FutureTask<Void> task = new FutureTask<>(this::run, null);

  /**
   * The value that the link's reconnect count had when the poller found that the server does not
   * support shutdown polling. The poller tries again after each reconnection, because the server
   * may have been upgraded.
   */
  private long unsupportedAt = -1;

  DiskServerShutdownPoller(
      ClientSession.Setup setup, ReconnectingServerLink link, DiskServerShutdownListener listener) {
    this.setup = setup;
    this.link = link;
    this.listener = listener;
  }

  void start() {
    setup.env().ioWhenPossible(task);
  }

  void close() {
    closed.countDown();
    task.cancel(true);
  }

  private void run() {
    do {
      NbdStatus status = link.status();
      if (status.connection() == NbdStatus.Connection.CLOSED) {
        return;
      }
      if (status.connection() == NbdStatus.Connection.CONNECTED
          && status.reconnects() != unsupportedAt) {
        connect(status.reconnects());
      }
    } while (sleepUnlessClosed(RETRY_DELAY_MILLIS));
  }

  private void connect(long reconnects) {
    try {
      ClientSocket.call(setup.uri().address(), setup.connectDeadline(), this::poll);
    } catch (IOException e) {
      if (DeviceException.kindOf(e) == IoFailure.NOT_SUPPORTED) {
        unsupportedAt = reconnects;
      }
      LOG.log(
          Level.DEBUG,
          "{0}: cannot poll for a shutdown: {1}",
          setup.uri(),
          ServerOutageState.describe(e));
    } catch (RuntimeException | OutOfMemoryError e) {
      LOG.log(
          Level.WARNING, setup.uri() + ": polling for a shutdown failed and will be retried", e);
    } finally {
      listener.onServerExited();
    }
  }

  private void poll(ClientSocket socket) throws IOException {
    ClientHandshake server = setup.startHandshake(socket, setup.connectDeadline());
    Vote vote = Vote.IN_USE;
    do {
      if (server.pollShutdown(vote, setup.connectDeadline())) {
        vote = listener.onShutdownAnnounced();
      }
    } while (sleepUnlessClosed(VOTE_INTERVAL_MILLIS));
  }

  private boolean sleepUnlessClosed(long millis) {
    return !Uninterruptibles.awaitUninterruptibly(closed, Duration.ofMillis(millis));
  }
}

package io.mirrorctl.nbd.client;

import com.google.common.util.concurrent.Uninterruptibles;
import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.DiskServerShutdownListener;
import io.mirrorctl.core.block.DiskServerShutdownListener.Vote;
import io.mirrorctl.core.block.IoFailure;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.EnumSet;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.FutureTask;
import org.jspecify.annotations.Nullable;

/**
 * Polls a disk server for the announcement of its shutdown, on behalf of all devices that use the
 * server. An NBD server cannot send unsolicited messages, so the poller keeps a separate connection
 * in the handshake phase. It sends the vote that makes the server wait longest.
 *
 * <p>Threading: any thread. Polling occupies one I/O thread while there is a listener.
 */
final class DiskServerShutdownPoller {
  private static final System.Logger LOG =
      System.getLogger(DiskServerShutdownPoller.class.getName());
  private static final long RETRY_DELAY_MILLIS = 250;
  private static final long VOTE_INTERVAL_MILLIS = 50;

  private final ClientSession.Setup setup;

  @GuardedBy("this")
  private @Nullable Polling polling;

  DiskServerShutdownPoller(ClientSession.Setup setup) {
    this.setup = setup;
  }

  /** Sets the listener of a link, and starts polling if it is the first. */
  synchronized void add(ReconnectingServerLink link, DiskServerShutdownListener listener) {
    if (polling == null) {
      polling = new Polling();
      polling.listeners.put(link, listener);
      setup.env().ioWhenPossible(polling.task);
    } else {
      polling.listeners.put(link, listener);
    }
  }

  /** Removes the listener of a link, if it has one, and stops polling if it was the last. */
  synchronized void remove(ReconnectingServerLink link) {
    if (polling != null && polling.listeners.remove(link) != null && polling.listeners.isEmpty()) {
      polling.closed.countDown();
      polling.task.cancel(true);
      polling = null;
    }
  }

  /** The polling from the first listener to the last. */
  private final class Polling {
    final Map<ReconnectingServerLink, DiskServerShutdownListener> listeners =
        new ConcurrentHashMap<>();
    final CountDownLatch closed = new CountDownLatch(1);
    final FutureTask<Void> task = new FutureTask<>(this::run, null);

    /**
     * The reconnect counts of the links when the poller found that the server does not support
     * shutdown polling. The poller tries again after each reconnection, because the server may have
     * been upgraded.
     */
    private Map<ReconnectingServerLink, Long> unsupportedAt = Map.of();

    private void run() {
      do {
        Map<ReconnectingServerLink, Long> connected = connectedLinks();
        if (!unsupportedAt.entrySet().containsAll(connected.entrySet())) {
          connect(connected);
        }
      } while (sleepUnlessClosed(RETRY_DELAY_MILLIS));
    }

    /** Returns the connected links with their reconnect counts, and removes the closed ones. */
    private Map<ReconnectingServerLink, Long> connectedLinks() {
      Map<ReconnectingServerLink, Long> connected = new HashMap<>();
      for (ReconnectingServerLink link : List.copyOf(listeners.keySet())) {
        NbdStatus status = link.status();
        if (status.connection() == NbdStatus.Connection.CLOSED) {
          remove(link);
        } else if (status.connection() == NbdStatus.Connection.CONNECTED) {
          connected.put(link, status.reconnects());
        }
      }
      return connected;
    }

    private void connect(Map<ReconnectingServerLink, Long> connected) {
      try {
        ClientSocket.call(setup.uri().address(), setup.connectDeadline(), this::poll);
      } catch (IOException e) {
        if (DeviceException.kindOf(e) == IoFailure.NOT_SUPPORTED) {
          unsupportedAt = connected;
        }
        LOG.log(
            Level.DEBUG,
            "{0}: cannot poll for a shutdown: {1}",
            setup.uri().address(),
            ServerOutageState.describe(e));
      } catch (RuntimeException | OutOfMemoryError e) {
        LOG.log(
            Level.WARNING,
            setup.uri().address() + ": polling for a shutdown failed and will be retried",
            e);
      } finally {
        listeners.values().forEach(DiskServerShutdownListener::onServerExited);
      }
    }

    private void poll(ClientSocket socket) throws IOException {
      ClientHandshake server = setup.startHandshake(socket, setup.connectDeadline());
      Vote vote = Vote.IN_USE;
      do {
        if (server.pollShutdown(vote, setup.connectDeadline())) {
          vote = collectVotes();
        }
      } while (sleepUnlessClosed(VOTE_INTERVAL_MILLIS));
    }

    private Vote collectVotes() {
      Set<Vote> votes = EnumSet.noneOf(Vote.class);
      listeners.values().forEach(listener -> votes.add(listener.onShutdownAnnounced()));
      if (votes.contains(Vote.REBUILDING)) {
        return Vote.REBUILDING;
      }
      return votes.contains(Vote.IN_USE) ? Vote.IN_USE : Vote.PROCEED;
    }

    private boolean sleepUnlessClosed(long millis) {
      return !Uninterruptibles.awaitUninterruptibly(closed, Duration.ofMillis(millis));
    }
  }
}

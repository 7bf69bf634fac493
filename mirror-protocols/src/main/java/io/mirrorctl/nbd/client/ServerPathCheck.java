package io.mirrorctl.nbd.client;

import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import java.io.IOException;
import java.time.Duration;
import java.util.Optional;

/**
 * Asks a disk server whether its disk would survive a restart. NBD has options only in the
 * handshake, so each query needs a connection of its own, and its result is reused for a few
 * seconds.
 *
 * <p>Threading: any thread.
 */
final class ServerPathCheck {
  private static final Duration MAX_AGE = Duration.ofSeconds(5);

  private final ClientSession.Setup setup;
  private final ServerLink link;
  private Optional<String> fault = Optional.empty();
  private volatile String hostReport = "";
  private Deadline expiry;

  /** The link's reconnect count when the server rejected the option. An upgrade reconnects. */
  private long unsupportedAt = -1;

  ServerPathCheck(ClientSession.Setup setup, ServerLink link) {
    this.setup = setup;
    this.link = link;
    this.expiry = setup.in(Duration.ZERO);
  }

  /** Returns the last known fault. NBD servers that are not disk servers are never contacted. */
  synchronized Optional<String> check() throws IOException {
    NbdStatus status = link.status();
    if (link.export().endsSessions()
        && status.connection() == NbdStatus.Connection.CONNECTED
        && status.reconnects() != unsupportedAt
        && expiry.over()) {
      expiry = setup.in(MAX_AGE);
      Deadline deadline = setup.connectDeadline();
      try {
        ClientSocket.call(
            setup.uri().address(),
            deadline,
            socket -> {
              ClientHandshake handshake = setup.greet(socket, deadline);
              hostReport = handshake.hostReport();
              fault = handshake.checkPath();
            });
      } catch (DeviceException e) {
        if (e.failure() != IoFailure.NOT_SUPPORTED) {
          throw e;
        }
        unsupportedAt = status.reconnects();
        fault = Optional.empty();
      }
    }
    return fault.map(text -> "on its disk server, " + text);
  }

  /** Returns the report that came with the last check. */
  String hostReport() {
    return hostReport;
  }
}

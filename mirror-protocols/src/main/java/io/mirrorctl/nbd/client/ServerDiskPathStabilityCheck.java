package io.mirrorctl.nbd.client;

import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import java.io.IOException;
import java.time.Duration;
import java.util.Optional;

/**
 * A check that asks a disk server whether it would find its disk again after a restart. NBD allows
 * options only during the handshake, so each query needs its own connection. The result is cached
 * for a few seconds.
 *
 * <p>Threading: thread-safe.
 */
final class ServerDiskPathStabilityCheck {
  private static final Duration MAX_AGE = Duration.ofSeconds(5);

  private final ClientSession.Setup setup;
  private final ReconnectingServerLink link;
  private Optional<String> fault = Optional.empty();
  private volatile String hostReport = "";
  private Deadline expiry;

  /**
   * The value that the link's reconnect count had when the client found that the server does not
   * support this check. The check is retried after each reconnect, because the server may have been
   * upgraded.
   */
  private long unsupportedAt = -1;

  ServerDiskPathStabilityCheck(ClientSession.Setup setup, ReconnectingServerLink link) {
    this.setup = setup;
    this.link = link;
    this.expiry = setup.deadlineIn(Duration.ZERO);
  }

  /**
   * Returns the last known problem with the server's disk path, if there is a problem. The disk
   * path is the name by which the server opens its disk. This method queries only mirrorctl disk
   * servers, never other NBD servers.
   */
  synchronized Optional<String> check() throws IOException {
    NbdStatus status = link.status();
    if (link.export().endsSessions()
        && status.connection() == NbdStatus.Connection.CONNECTED
        && status.reconnects() != unsupportedAt
        && expiry.isExpired()) {
      expiry = setup.deadlineIn(MAX_AGE);
      Deadline deadline = setup.connectDeadline();
      try {
        ClientSocket.call(
            setup.uri().address(),
            deadline,
            socket -> {
              ClientHandshake handshake = setup.startHandshake(socket, deadline);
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

  /** Returns the health report of the disk server's host, as of the last check. */
  String hostReport() {
    return hostReport;
  }
}

package io.mirrorctl.nbd.client;

/**
 * A snapshot of the connection between an {@link NbdDevice} and its server.
 *
 * @param connection the connection state
 * @param lastError a human-readable description of the current or last failure; empty if the device
 *     is connected
 * @param lossUnacknowledged whether the server may have lost completed writes and the user has not
 *     yet acknowledged the loss. Every request fails until the user acknowledges the loss
 * @param reconnects the number of times that a lost connection was re-established
 */
public record NbdStatus(
    Connection connection, String lastError, boolean lossUnacknowledged, long reconnects) {

  /** The state of the connection. */
  public enum Connection {
    /** Requests are served. */
    CONNECTED,
    /** The connection is lost, and requests wait for a new connection. */
    RECONNECTING,
    /**
     * The retry limit has expired. Requests fail immediately, but the device keeps trying to
     * reconnect.
     */
    GONE,
    /** The device was closed. */
    CLOSED
  }
}

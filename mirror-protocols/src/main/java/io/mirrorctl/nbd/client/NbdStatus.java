package io.mirrorctl.nbd.client;

/**
 * A snapshot of the state of an {@link NbdDevice}'s connection to its server.
 *
 * @param connection the connection state
 * @param trouble a human-readable description of the current or last failure; empty while connected
 * @param lossUnacknowledged whether acknowledged writes may have been lost, which makes every
 *     request fail
 * @param reconnects how many times a lost connection was re-established
 */
public record NbdStatus(
    Connection connection, String trouble, boolean lossUnacknowledged, long reconnects) {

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

package io.mirrorctl.core.block;

import java.io.IOException;
import java.util.Optional;

/**
 * A device that is accessed through a connection, and that may lose acknowledged writes when its
 * server restarts.
 *
 * <p>If the connection is lost while writes are unflushed, every request fails with {@link
 * IoFailure#VOLATILE_LOSS}, even after reconnecting. Requests keep failing until the user calls
 * {@link #acknowledgeLoss} to confirm that it no longer trusts the data written since the last
 * flush.
 */
public interface VolatileCacheDevice extends BlockDevice {

  /**
   * Returns whether the server is currently connected, regardless of any data that it may have
   * lost. Does not block, and the result may already be stale when it is returned.
   */
  default boolean isConnected() {
    return true;
  }

  /**
   * Returns whether a write may still take effect although its request has ended. The server may
   * yet execute a write that was in flight when the connection was lost. Does not block.
   */
  default boolean isInDoubt() {
    return false;
  }

  /**
   * Returns whether the device uses a connection that this host can lose while other hosts still
   * reach the device.
   */
  default boolean isRemote() {
    return false;
  }

  /**
   * Notifies the device that other nodes may be waiting for its requests. If the device is
   * currently disconnected, its requests lose the extra retry time that they get when an outage is
   * detected early. Does not block.
   */
  default void cancelRetryExtension() {}

  /**
   * Returns the session operations, if the server is a disk server that knows this client as a
   * node.
   */
  default Optional<DiskServerSessionRecovery> sessions() {
    return Optional.empty();
  }

  /** Closes the device, and notifies the server that this user will not reconnect. */
  default void detach() throws IOException {
    close();
  }

  /** A check of whether a new connection leads to the disk that the user expects. */
  @FunctionalInterface
  interface Admission {
    /**
     * Checks a new connection before any other request is sent over it.
     *
     * @param disk a read-only view of the disk behind the connection
     * @throws IOException if the connection must not be used; the message describes what was found
     */
    void check(BlockDevice disk) throws IOException;
  }

  /**
   * Sets the check that each later connection must pass before it serves requests. Requests wait
   * for an admitted connection just as they wait for any connection. The current connection is not
   * checked.
   */
  default void setAdmission(Admission admission) {}

  /**
   * Confirms that the user knows that unflushed writes may have been lost, so that requests are
   * served again.
   */
  void acknowledgeLoss();

  /** Sets the listener for shutdown announcements. Only disk servers announce a shutdown. */
  default void onShutdown(ShutdownListener listener) {}
}

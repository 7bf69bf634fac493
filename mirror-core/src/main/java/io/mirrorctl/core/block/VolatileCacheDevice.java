package io.mirrorctl.core.block;

import java.io.IOException;
import java.util.Optional;

/**
 * A device that is accessed through a connection, and that may lose acknowledged writes when its
 * server restarts.
 *
 * <p>If the connection is lost before all writes have been flushed, every request fails with {@link
 * IoFailure#VOLATILE_LOSS}, even after the device reconnects. Requests keep failing until the
 * caller invokes {@link #acknowledgeLoss}. By invoking {@code acknowledgeLoss}, the caller confirms
 * that it no longer trusts any data written since the last flush.
 */
public interface VolatileCacheDevice extends BlockDevice {

  /**
   * Returns whether the server is currently connected, regardless of whether it has lost data. This
   * method does not block, and the result can become out of date at any moment.
   */
  default boolean isConnected() {
    return true;
  }

  /**
   * Returns whether a write could still take effect even though its request has ended. If a write
   * was in flight when the connection was lost, the server might still execute that write. Does not
   * block.
   */
  default boolean hasWritesInDoubt() {
    return false;
  }

  /**
   * Returns whether the device is accessed through a connection. This host can lose its connection
   * even though other hosts can still reach the device.
   */
  default boolean isRemote() {
    return false;
  }

  /**
   * Returns whether requests reach the device without crossing the network, because it is attached
   * to this host or its server runs there. Does not block.
   */
  default boolean isOnThisHost() {
    return !isRemote();
  }

  /**
   * Notifies the device that other nodes might be waiting for the device's requests to complete.
   * Normally, a device that notices an outage early allows its requests extra time for retries. If
   * the device is currently disconnected, this method cancels the extra retry time. Does not block.
   */
  default void cancelRetryExtension() {}

  /**
   * Returns the operations for session recovery. These operations are available only if the device
   * is connected to a mirrorctl disk server that has identified this client as a node.
   */
  default Optional<DiskServerSessionRecovery> sessionRecovery() {
    return Optional.empty();
  }

  /** Closes the device, and notifies the server that this client will not reconnect. */
  default void detach() throws IOException {
    close();
  }

  /** A check that verifies that a new connection leads to the expected disk. */
  @FunctionalInterface
  interface ConnectionCheck {
    /**
     * Checks a new connection before any other request is sent over it.
     *
     * @param disk a read-only view of the disk behind the connection
     * @throws IOException if the connection must not be used; the message describes what was found
     */
    void check(BlockDevice disk) throws IOException;
  }

  /**
   * Sets a check that each future connection must pass before it serves requests. While the check
   * runs, requests are held back, just as during a reconnect. The current connection is not
   * checked.
   */
  default void setConnectionCheck(ConnectionCheck check) {}

  /**
   * Acknowledges that unflushed writes may have been lost. After this call, the device serves
   * requests again.
   */
  void acknowledgeLoss();

  /** Sets the listener for shutdown announcements. Only disk servers announce a shutdown. */
  default void setShutdownListener(DiskServerShutdownListener listener) {}
}

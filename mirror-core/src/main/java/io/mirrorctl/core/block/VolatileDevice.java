package io.mirrorctl.core.block;

import java.io.IOException;
import java.util.Optional;

/**
 * A device accessed through a connection, which may lose answered writes when the far side
 * restarts.
 *
 * <p>When the connection was lost with writes not yet flushed, every request fails with {@link
 * IoFailure#VOLATILE_LOSS}, also after the reconnection, until the user has said by {@link
 * #acknowledgeLoss} that it will no longer trust what was written since the last flush.
 */
public interface VolatileDevice extends BlockDevice {

  /**
   * Whether the far side is there at the moment, whatever it may have lost. Does not wait; what it
   * says may be over when it returns.
   */
  default boolean isConnected() {
    return true;
  }

  /**
   * Whether a change may still take effect though its request has ended: it was on its way when the
   * connection was lost, and the far side may carry it out yet. Does not wait.
   */
  default boolean isInDoubt() {
    return false;
  }

  /** Whether there is a connection that this host can lose while others reach the device. */
  default boolean isRemote() {
    return false;
  }

  /**
   * Other nodes may be waiting for its requests. If it has no connection now, they get no extra
   * time for an outage that was noticed early. Does not wait.
   */
  default void hurry() {}

  /** Present if the far side is a disk server that knows this client as a node. */
  default Optional<RemoteSessions> sessions() {
    return Optional.empty();
  }

  /** Closes the device, and notifies the far side that this user does not come back. */
  default void detach() throws IOException {
    close();
  }

  /** Decides whether a new connection leads to the disk that the user means. */
  @FunctionalInterface
  interface Admission {
    /**
     * Asked before anything else is sent there.
     *
     * @param disk what the new connection leads to, for reading
     * @throws IOException if the connection must not be used; the message says what was found
     */
    void check(BlockDevice disk) throws IOException;
  }

  /**
   * Has each later connection checked before it serves requests. They wait for one that is admitted
   * as they wait for a connection. The present one is not checked.
   */
  default void admitBy(Admission admission) {}

  /** The user knows that unflushed writes may be gone; requests are served again. */
  void acknowledgeLoss();

  /** Sets the listener for shutdown announcements. Only disk servers make them. */
  default void onShutdown(ShutdownListener listener) {}
}

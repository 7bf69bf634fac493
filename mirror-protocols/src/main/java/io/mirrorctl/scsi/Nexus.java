package io.mirrorctl.scsi;

import io.mirrorctl.scsi.protocol.InitiatorPort;
import java.io.Closeable;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeoutException;

/**
 * An I_T nexus, which is the connection between an initiator port and a target port. The nexus
 * includes the logical units that the initiator can see. A nexus is created at login and is closed
 * when the session ends.
 *
 * <p>Threading: thread-safe.
 */
public interface Nexus extends Closeable {

  /** Returns the connected initiator port. */
  InitiatorPort initiator();

  /**
   * Accepts a command and performs the initial checks, so that no data is fetched for a rejected
   * command.
   *
   * @param lun the eight-byte LUN field of the transport
   * @param cdb the CDB: 16 bytes, or more if the transport delivered more
   */
  ScsiCommand accept(long lun, byte[] cdb);

  /** A set of commands that are being aborted. */
  @FunctionalInterface
  interface PendingAbort {
    /**
     * Waits until none of the aborted commands is active.
     *
     * @throws TimeoutException if one of the commands is still blocked in the device; it is
     *     cancelled but may still take effect
     */
    void await() throws InterruptedException, TimeoutException;
  }

  /**
   * Aborts all commands that this nexus has sent to a unit. This implements both ABORT TASK SET and
   * CLEAR TASK SET, which are equivalent because each nexus has its own task set. The call does not
   * wait, and it does not affect commands that are accepted later.
   *
   * @return the commands being aborted, or empty if there is no such unit
   */
  Optional<PendingAbort> abortTasks(long lun);

  /**
   * Resets a unit (LOGICAL UNIT RESET). This method aborts the commands of all nexuses, like {@link
   * #abortTasks}, and then resets the unit's volatile state, such as unsaved mode pages.
   *
   * @return the commands being aborted, or empty if there is no such unit
   */
  Optional<PendingAbort> reset(long lun);

  /** Resets all units that this nexus sees (TARGET RESET). */
  PendingAbort resetAll();

  /**
   * Releases the session's non-persistent state on all heads (the nodes that serve the unit).
   * Non-persistent state lasts only as long as the initiator's connection; examples are a RESERVE
   * reservation and the prevention of medium removal. Call this method after the initiator's
   * commands have ended and before the logout response is sent. State that cannot be released now
   * is released soon after {@link #close}.
   */
  void releaseVolatileState() throws InterruptedException;

  /**
   * Handles the loss of the initiator (SCSI: I_T nexus loss). The session's non-persistent state,
   * such as a RESERVE reservation, is released immediately or shortly afterwards. The initiator's
   * commands must have ended.
   *
   * @return a future that completes when all heads have released the session's non-persistent state
   */
  CompletableFuture<Void> onNexusLoss();

  /** Calls {@link #onNexusLoss} and ignores the returned future. */
  @Override
  default void close() {
    CompletableFuture<Void> _ = onNexusLoss();
  }
}

package io.mirrorctl.scsi;

import io.mirrorctl.scsi.protocol.InitiatorPort;
import java.io.Closeable;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeoutException;

/**
 * An initiator port that is connected to a target port (SCSI: I_T nexus), with the logical units
 * that it sees. Made by a login, closed with its session.
 *
 * <p>Threading: safe from any thread.
 */
public interface Nexus extends Closeable {

  /** The initiator port that is connected. */
  InitiatorPort initiator();

  /**
   * Takes a command and looks at it for the first time, so that what is refused fetches no data.
   *
   * @param lun the eight bytes of the transport
   * @param cdb 16 bytes, or more if the transport brought more
   */
  ScsiCommand take(long lun, byte[] cdb);

  /** Commands that have been ordered to end. */
  @FunctionalInterface
  interface Ending {
    /**
     * Returns when none of them does anything any more.
     *
     * @throws TimeoutException if the device still holds one of them; it is cancelled, yet may take
     *     effect
     */
    void await() throws InterruptedException, TimeoutException;
  }

  /**
   * Ends all commands of this nexus to a unit (ABORT TASK SET, and CLEAR TASK SET, as each nexus
   * has a task set of its own). Does not wait, and leaves alone what is taken from now on.
   *
   * @return empty if there is no such unit
   */
  Optional<Ending> abortTasks(long lun);

  /**
   * Resets a unit (LOGICAL UNIT RESET): ends the commands of all nexuses, as by {@link
   * #abortTasks}, and then what resets end.
   *
   * @return empty if there is no such unit
   */
  Optional<Ending> reset(long lun);

  /** Resets all units that this nexus sees (TARGET RESET). */
  Ending resetAll();

  /**
   * Frees what the initiator holds by its connection alone, at all heads: before the initiator is
   * notified that it is out. Its commands must have ended. What cannot be freed now is free soon
   * after {@link #close}.
   */
  void free() throws InterruptedException;

  /**
   * The initiator is gone (SCSI: I_T nexus loss): what it held by its connection alone is free
   * again, at once or soon. Its commands must have ended.
   *
   * @return complete when that is free, at all heads
   */
  CompletableFuture<Void> leave();

  /** The same for callers that do not need to know when. */
  @Override
  default void close() {
    CompletableFuture<Void> _ = leave();
  }
}

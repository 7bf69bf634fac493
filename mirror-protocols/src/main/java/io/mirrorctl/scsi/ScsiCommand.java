package io.mirrorctl.scsi;

import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.SharedRanges;
import io.mirrorctl.scsi.protocol.ScsiResult;
import java.nio.ByteBuffer;
import java.util.concurrent.TimeoutException;
import org.jspecify.annotations.Nullable;

/**
 * A SCSI command that a {@link Nexus} has accepted. The command waits for its data, runs once and
 * ends.
 *
 * <p>Threading: thread-safe.
 */
public interface ScsiCommand {

  /** The callbacks of the component that started a command. */
  interface Caller {
    /**
     * Returns whether the initiator still expects the command to execute. This method is called
     * immediately before the command modifies anything; see also {@link
     * io.mirrorctl.core.block.Transfer#mayBegin}.
     */
    boolean mayBegin();

    /**
     * Returns the remaining time, in nanoseconds, for which the initiator is certain to wait for
     * the command. This guarantee does not depend on any further message from the initiator. The
     * result is zero or negative if the initiator may already have stopped waiting.
     */
    long remainingValidityNanos();

    /**
     * Returns the remaining time, in nanoseconds, that the command is allowed to wait before it
     * starts to modify the unit. The result is zero or negative if the command has waited too long.
     */
    long maxWaitNanos();

    /**
     * Reports that the command has ended. This method is called once, and must not block the
     * calling thread.
     *
     * @param result the result, or null if the caller must run the command again with {@link
     *     #execute} and the same data
     */
    void onEnded(@Nullable ScsiResult result);
  }

  /**
   * Returns the number of bytes that the initiator must send, as specified by the CDB. Returns 0 if
   * the command ends without receiving data.
   */
  long dataOutLength();

  /**
   * Returns whether it is an error for the initiator to offer more data than {@link
   * #dataOutLength}.
   */
  boolean requiresExactLength();

  /**
   * Returns the maximum number of bytes that the command returns according to its CDB. The
   * transport may have to hold this many bytes in memory.
   */
  long dataInLength();

  /**
   * Returns the number of bytes that the current piece of the command transfers. A long command is
   * split into smaller transfers, called pieces, and {@link #remainder} returns the next piece. The
   * transport needs memory only for the current piece.
   */
  long pieceLength();

  /**
   * Returns the command for the next piece of a split transfer. Call this method only after the
   * current piece has ended with GOOD status. The initiator sees all pieces as one command. The
   * caller must either execute the returned command or {@linkplain #abort abort the current one}.
   * Until the caller does one or the other, later writes to the same blocks must wait.
   *
   * @return null if no data remains, which is the case for nearly every command
   */
  @Nullable ScsiCommand remainder();

  /** Returns whether the command can modify the contents of the device. */
  boolean modifies();

  /**
   * Decides whether this head executes a command that another head has forwarded to it. This head
   * can accept the command if it holds the locks on the command's block ranges. After this call,
   * {@link #execute} returns null instead of waiting for a long write (one that is executed in
   * several pieces) to the same blocks.
   */
  default SharedRanges.Visit admitAsRangeOwner() {
    return SharedRanges.Visit.REFUSED;
  }

  /**
   * Adds the command to a batch without blocking. The command starts when the batch is submitted.
   *
   * @param data the data from the initiator, as requested by {@link #dataOutLength}, or null if
   *     there is none. The buffer must be aligned, and the data extends from position 0 to the
   *     limit. The command owns the buffer until the end of the command is reported
   * @param caller the callbacks that decide whether the command may begin and that receive the
   *     result. The callbacks are not used if this method returns false
   * @return false if the command would have to wait or cannot be batched. A call that returns false
   *     has no effect, and the caller must run the command with {@link #execute}
   */
  boolean start(Batch batch, @Nullable ByteBuffer data, Caller caller);

  /**
   * Executes the command and blocks until it is done. Errors caused by an initiator or a disk never
   * result in an exception.
   *
   * @param data the data from the initiator, as for {@link #start}. The initiator may send less
   *     data than the CDB specifies
   * @param caller the callbacks that decide whether the command may begin. The callbacks are not
   *     notified when the command ends
   * @return the result, or null if the caller did not allow the command to begin. After a null
   *     result, nothing is in flight and the command can be executed again
   */
  @Nullable ScsiResult execute(@Nullable ByteBuffer data, Caller caller);

  /**
   * Cancels the command permanently. When this method returns, the command is inactive and its
   * device requests have ended. A command that was in progress has the result {@link
   * ScsiResult#UNANSWERED}.
   *
   * @return false if the command had already ended
   * @throws TimeoutException if the command is still blocked in the device; it is cancelled but may
   *     still take effect
   */
  boolean abort() throws InterruptedException, TimeoutException;
}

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
     * Returns whether the initiator still expects the command to execute. Called immediately before
     * the command modifies anything, like {@link io.mirrorctl.core.block.Transfer#mayBegin}.
     */
    boolean mayBegin();

    /**
     * Returns how many more nanoseconds the initiator can be assumed to be waiting for the command,
     * if the initiator sends nothing further. The result is zero or negative if the initiator may
     * already have given up.
     */
    long countsFor();

    /**
     * Returns the number of nanoseconds that the command may still wait before its first
     * modification. The result is zero or negative if the command has waited too long.
     */
    long mayWaitFor();

    /**
     * Called once when the command has ended, on a thread that must not be blocked.
     *
     * @param result the result, or null if the command must be run with {@link #execute} after all,
     *     using the same data
     */
    void ended(@Nullable ScsiResult result);
  }

  /**
   * Returns the number of bytes that the command needs from the initiator according to its CDB, or
   * 0 if it ends without data.
   */
  long takes();

  /** Returns whether it is an error for the initiator to offer more data than {@link #takes}. */
  boolean takesExactly();

  /**
   * Returns the maximum number of bytes that the command returns according to its CDB. The
   * transport may have to hold this many bytes in memory.
   */
  long gives();

  /**
   * Returns the number of bytes that this piece of the command transfers, which is all the memory
   * that the transport needs. A long command is split into pieces, and {@link #rest} transfers the
   * remainder.
   */
  long piece();

  /**
   * Returns the continuation of this command, which transfers more data, if this piece has ended
   * with GOOD. The initiator sees all pieces as one command. The caller must either execute the
   * continuation next or {@linkplain #abort abort} the previous piece, because newer overlapping
   * writes are blocked until the caller does one of the two.
   *
   * @return null if nothing remains, as for nearly every command
   */
  @Nullable ScsiCommand rest();

  /** Returns whether the command may modify the contents of the device. */
  boolean modifies();

  /**
   * Attempts to execute the command on this head on behalf of another head, which is possible if
   * this head holds the block ranges that the command addresses. After this call, the command never
   * waits for a long write; {@link #execute} returns null instead.
   */
  default SharedRanges.Visit visit() {
    return SharedRanges.Visit.REFUSED;
  }

  /**
   * Starts the command with the next submit of the batch, without blocking.
   *
   * @param data the data that {@link #takes} asked for, from position 0 to the limit of an aligned
   *     buffer, or null if there is none; the command owns the buffer until its end is reported
   * @param caller is asked whether the command may begin and is notified when it ends, unless this
   *     method returns false
   * @return false, without any effect, if the command would have to wait or cannot be batched; the
   *     command must then be run with {@link #execute}
   */
  boolean start(Batch batch, @Nullable ByteBuffer data, Caller caller);

  /**
   * Executes the command and blocks until it is done. Errors caused by an initiator or a disk never
   * result in an exception.
   *
   * @param data as for {@link #start}; may be shorter if the initiator sends less than the CDB
   *     specifies
   * @param caller is asked whether the command may begin, but is not notified when it ends
   * @return the result, or null if the caller did not allow the command to begin; in that case
   *     nothing is in flight and the command can be executed again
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

package io.mirrorctl.scsi;

import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.SharedRanges;
import io.mirrorctl.scsi.protocol.ScsiResult;
import java.nio.ByteBuffer;
import java.util.concurrent.TimeoutException;
import org.jspecify.annotations.Nullable;

/**
 * A command that was taken by a {@link Nexus}: it waits for its data, runs once, and ends.
 *
 * <p>Threading: safe from any thread.
 */
public interface ScsiCommand {

  /** The code that has started a command. */
  interface Caller {
    /**
     * Whether the initiator still counts on the command: asked in the moment before it changes
     * something, as {@link io.mirrorctl.core.block.Transfer#mayBegin}.
     */
    boolean mayBegin();

    /**
     * For how many nanoseconds the initiator counts on the command yet, if nothing more is heard of
     * it; not positive if it does not now.
     */
    long countsFor();

    /**
     * For how many nanoseconds the command may yet wait before it changes something for the first
     * time; not positive if it has waited for too long.
     */
    long mayWaitFor();

    /**
     * It has ended. Called once, on a thread that must not be blocked.
     *
     * @param result null if {@link #execute} has to do it after all, with the same data
     */
    void ended(@Nullable ScsiResult result);
  }

  /** Bytes that it wants from the initiator, by its CDB; 0 if it ends without any. */
  long takes();

  /** Whether the initiator is wrong if it has more than that to send. */
  boolean takesExactly();

  /** Bytes that it returns at most, by its CDB: what the transport may have to hold in memory. */
  long gives();

  /**
   * Bytes of all these that it moves itself: the transport needs memory for no more. What is left
   * is for {@link #rest}.
   */
  long piece();

  /**
   * What continues this command, with more data, if it has ended with GOOD: to the initiator all
   * this is one command. Either this is executed next, or the one before is {@linkplain #abort
   * aborted}: newer writes in the same place wait for that.
   *
   * @return null if it was all, as for nearly every command
   */
  @Nullable ScsiCommand rest();

  /** Whether it may change what the device holds. */
  boolean modifies();

  /**
   * Another head wants to have it carried out here, if this one has its ranges. From then on it
   * waits for no long write: {@link #execute} returns null instead.
   */
  default SharedRanges.Visit visit() {
    return SharedRanges.Visit.REFUSED;
  }

  /**
   * Begins it with the next submit of the batch, without waiting for anything.
   *
   * @param data what {@link #takes} asked for, from position 0 to the limit, in an aligned buffer;
   *     the command's until the end is reported; null for none
   * @param caller is asked, and notified of the end, unless this returns false
   * @return false, and nothing has happened, if it has to wait for something, or is not one of
   *     those that begin together: {@link #execute} does it then
   */
  boolean start(Batch batch, @Nullable ByteBuffer data, Caller caller);

  /**
   * Does it, as long as that takes; never throws for what an initiator or a disk did.
   *
   * @param data as for {@link #start}; may be shorter, if the initiator sends less than the CDB
   *     says
   * @param caller is asked, but never notified
   * @return null if the caller has said that it may not begin: nothing is under way then, and it
   *     can be executed again
   */
  @Nullable ScsiResult execute(@Nullable ByteBuffer data, Caller caller);

  /**
   * Cancels it for good: when this returns, it does nothing any more, and what it had begun at a
   * device has ended. If it was under way, its result is {@link ScsiResult#UNANSWERED}.
   *
   * @return false if it had ended before
   * @throws TimeoutException if the device still holds it; it is cancelled, yet may take effect
   */
  boolean abort() throws InterruptedException, TimeoutException;
}

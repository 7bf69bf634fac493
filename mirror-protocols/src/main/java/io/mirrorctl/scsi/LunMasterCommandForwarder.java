package io.mirrorctl.scsi;

import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.scsi.protocol.ScsiResult;
import io.mirrorctl.scsi.state.NexusSession;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.UUID;
import org.jspecify.annotations.Nullable;

/**
 * The path from a head to the master of a unit. A head without direct access to the medium forwards
 * its medium access commands along this path.
 */
public interface LunMasterCommandForwarder {

  /**
   * A command that this head has admitted and is forwarding to the master. The master checks the
   * command again through a {@link ForwardedInitiatorSession}.
   */
  interface ForwardedCommand {

    /** Returns the session that sent the command. */
    NexusSession session();

    /** Returns the {@link LogicalUnitProperties#identity} of the command's unit. */
    UUID unit();

    /** Returns the command's CDB. */
    byte[] cdb();

    /** Returns the value that {@code LunRecord.version} had when this head admitted the command. */
    long version();

    /** Returns the data that the initiator has sent, or null if there is none. */
    @Nullable ByteBuffer data();

    /**
     * Returns the maximum number of bytes that the command sends to the initiator, or 0 if it sends
     * little or no data.
     */
    int dataInLength();

    /** Returns whether the command can change the content of the medium. */
    boolean modifies();

    /**
     * Returns how long the initiator is certain to keep waiting; see {@link
     * ScsiCommand.Caller#remainingValidityNanos}.
     */
    long remainingValidityNanos();

    /**
     * Returns how long the command is allowed to wait before it starts; see {@link
     * ScsiCommand.Caller#maxWaitNanos}. The master enforces this limit, because only the master
     * knows when the command starts.
     */
    long maxWaitNanos();

    /** Returns whether the command should end as soon as possible. */
    boolean isAborted();

    /**
     * Returns whether the command is forwarded because the other head probably holds the locks on
     * the addressed {@linkplain io.mirrorctl.core.block.SharedRanges block ranges}. The result of
     * such a command is null if the other head does not hold those locks, or if the command does
     * not succeed.
     */
    default boolean targetsRangeOwner() {
      return false;
    }

    /**
     * Reports that this head should stop forwarding commands for this range and acquire the range's
     * lock itself. The advice applies only to later commands, because the other head has already
     * executed this one.
     */
    default void acquireRangeNextTime() {}

    /**
     * Records the unit's size in blocks, as reported by the master head. The size is 0 if the
     * master does not know it.
     */
    void onCapacityReported(long blocks);

    /**
     * Reports the result of a command that was started asynchronously. The argument has the same
     * meaning as the return value of {@link LunMasterCommandForwarder#execute}. This method is
     * called once and must not block.
     */
    void onEnded(@Nullable ScsiResult result);

    /**
     * Reports the failure of an asynchronous command. The cause is the exception that {@link
     * LunMasterCommandForwarder#execute} would have thrown.
     */
    void onFailed(DeviceException cause);
  }

  /**
   * Adds a command to the batch without blocking; the command is forwarded when the batch is
   * submitted.
   *
   * @return false if the command would have to wait. After a false result, nothing has happened and
   *     the caller uses {@link #execute} instead
   */
  boolean start(Batch batch, ForwardedCommand forwarded);

  /**
   * Forwards a command and waits for its result, however long that takes.
   *
   * @return the result, or null if the initiator must confirm again that it is still waiting for
   *     the command; nothing is in flight in that case
   * @throws MasterLostException if contact with the master is lost
   * @throws IOException if the command could not be sent, in which case nothing has happened
   */
  @Nullable ScsiResult execute(ForwardedCommand forwarded) throws IOException;

  /**
   * Reports that a session of this head has ended and that the session's commands have completed.
   */
  void onEnded(NexusSession session);

  /**
   * Signals that contact with the master was lost, so that the outcome of a forwarded command is
   * unknown. A forwarded command that has not started when this exception is thrown will never
   * start. If the forwarded command has already locked its range at the master, newer commands wait
   * until it finishes.
   */
  final class MasterLostException extends DeviceException {
    private static final long serialVersionUID = 1L;

    public MasterLostException(String message) {
      super(IoFailure.BUSY, message);
    }
  }
}

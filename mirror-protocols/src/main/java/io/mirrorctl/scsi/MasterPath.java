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
 * The way to the master of a unit, by which another head has commands carried out that need the
 * medium: it does not touch that itself.
 */
public interface MasterPath {

  /** A command that this head has let pass. The master judges it again, by its {@link Guest}. */
  interface ForwardedCommand {

    /** Whose command it is. */
    NexusSession session();

    /** {@link UnitShape#identity} of its unit. */
    UUID unit();

    /** Its CDB. */
    byte[] cdb();

    /** {@code LunRecord.version} by which this head has let it pass. */
    long version();

    /** What the initiator has sent; null for nothing. */
    @Nullable ByteBuffer data();

    /** Bytes that it returns at most; 0 if that is nothing, or little. */
    int gives();

    /** Whether it may change what the medium holds. */
    boolean modifies();

    /** See {@link ScsiCommand.Caller#countsFor}. */
    long countsFor();

    /** See {@link ScsiCommand.Caller#mayWaitFor}: the master alone knows when it begins. */
    long mayWaitFor();

    /** Whether it is to end as soon as it can. */
    boolean isAborted();

    /**
     * Whether the other head is to carry it out only if it has the {@linkplain
     * io.mirrorctl.core.block.SharedRanges ranges} of the command. Else, and whenever it does not
     * succeed, its result is null.
     */
    default boolean isVisit() {
      return false;
    }

    /** The other head has carried out this visit, and is to have no more of them there. */
    default void takeNext() {}

    /** The master has said how many blocks the unit has; 0 if it does not know. */
    void heard(long blocks);

    /**
     * It was started and has ended, as by {@link MasterPath#execute}. Called once, on a thread that
     * must not be blocked.
     */
    void ended(@Nullable ScsiResult result);

    /** The same if that would have thrown this. */
    void failed(DeviceException cause);
  }

  /**
   * Has a command carried out that is sent with the next submit of the batch, without waiting for
   * anything.
   *
   * @return false, and nothing has happened, if it has to wait for something: {@link #execute} does
   *     it then
   */
  boolean start(Batch batch, ForwardedCommand forwarded);

  /**
   * Has a command carried out, as long as that takes.
   *
   * @return null if the initiator has to show anew that it counts on the command: nothing is under
   *     way then
   * @throws LostException if the master cannot be heard any more
   * @throws IOException if it could not be asked; nothing has happened then
   */
  @Nullable ScsiResult execute(ForwardedCommand forwarded) throws IOException;

  /** A session of this head is over, and its commands have ended. */
  void ended(NexusSession session);

  /**
   * Nobody knows whether a command has taken effect. From now on it does not begin to: if it has
   * its range at the master, newer commands wait for it.
   */
  final class LostException extends DeviceException {
    private static final long serialVersionUID = 1L;

    public LostException(String message) {
      super(IoFailure.BUSY, message);
    }
  }
}

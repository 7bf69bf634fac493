package io.mirrorctl.scsi;

import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.Transfer;
import io.mirrorctl.scsi.protocol.CheckCondition;
import io.mirrorctl.scsi.protocol.ScsiResult;
import io.mirrorctl.scsi.protocol.ScsiStatusException;
import io.mirrorctl.scsi.state.NexusSession;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.UUID;
import org.jspecify.annotations.Nullable;

/** A command that this head is forwarding to the master head of the command's logical unit. */
class ForwardedScsiCommand implements LunMasterCommandForwarder.ForwardedCommand {
  private final ScsiTask task;

  /**
   * Creates a forwarded command.
   *
   * @param task a command that this head has admitted
   */
  ForwardedScsiCommand(ScsiTask task) {
    this.task = task;
  }

  /**
   * Forwards the command to the master without blocking; see {@link
   * LunMasterCommandForwarder#start}.
   */
  final boolean start(LunMasterCommandForwarder master, Batch batch) {
    return !task.definition().isNonIdempotent() && isStillAwaited() && master.start(batch, this);
  }

  /**
   * Forwards the command to the master and waits for the result. Returns null if the initiator may
   * have stopped waiting. Before trying again, the caller must confirm that the initiator is still
   * waiting.
   */
  final @Nullable ScsiResult execute(LunMasterCommandForwarder master)
      throws ScsiStatusException, IOException {
    if (!isStillAwaited()) {
      return null;
    }
    try {
      return master.execute(this);
    } catch (LunMasterCommandForwarder.MasterLostException e) {
      if (task.definition().isNonIdempotent()) {
        throw new CheckCondition(DeviceErrorToSenseMapper.NON_RETRYABLE);
      }
      throw e;
    }
  }

  /**
   * Returns whether the initiator is still waiting for the command. This check is only preliminary
   * and does not mark the command as started. The master head makes the final check just before it
   * modifies data.
   */
  private boolean isStillAwaited() {
    return !modifies() || (!isAborted() && task.tryBeginForward() && remainingValidityNanos() > 0);
  }

  @Override
  public final NexusSession session() {
    return task.nexus().session();
  }

  @Override
  public final UUID unit() {
    return task.unit().properties().identity();
  }

  @Override
  public final byte[] cdb() {
    return task.cdb().bytes(task.definition().length());
  }

  @Override
  public final long version() {
    return task.version();
  }

  @Override
  public final @Nullable ByteBuffer data() {
    return task.data().hasRemaining() ? task.data() : null;
  }

  @Override
  public final int dataInLength() {
    return (int) task.dataInLength();
  }

  @Override
  public final boolean modifies() {
    return task.modifies();
  }

  @Override
  public final long remainingValidityNanos() {
    return task.caller().remainingValidityNanos();
  }

  @Override
  public final long maxWaitNanos() {
    return task.caller().maxWaitNanos();
  }

  @Override
  public final boolean isAborted() {
    return task.state().isAborted();
  }

  @Override
  public void onCapacityReported(long blocks) {
    task.unit().onMasterCapacity(blocks);
  }

  @Override
  public void onEnded(@Nullable ScsiResult result) {
    if (result == null) {
      task.complete(Transfer.Outcome.UNFINISHED);
    } else {
      task.complete(result);
    }
  }

  @Override
  public void onFailed(DeviceException cause) {
    task.complete(new Transfer.Failed(cause));
  }
}

package io.mirrorctl.scsi;

import static java.util.Objects.requireNonNull;

import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.ClientLivenessCheck;
import io.mirrorctl.core.block.SharedRanges;
import io.mirrorctl.scsi.protocol.CheckCondition;
import io.mirrorctl.scsi.protocol.ScsiResult;
import io.mirrorctl.scsi.protocol.ScsiStatus;
import io.mirrorctl.scsi.protocol.ScsiStatusException;
import io.mirrorctl.scsi.protocol.Sense;
import io.mirrorctl.scsi.state.LunRecord;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.ByteBuffer;
import java.util.concurrent.TimeoutException;
import org.jspecify.annotations.Nullable;

/**
 * The dispatcher that decides where a {@link ScsiTask} is executed, and runs it there. A task can
 * run in one of four places:
 *
 * <ul>
 *   <li>asynchronously in a batch, through the task's starter;
 *   <li>on a thread, through the task's handler;
 *   <li>on the master head ({@link ForwardedScsiCommand});
 *   <li>on the head that owns the task's block ranges ({@link CommandForwardedToRangeOwner}).
 * </ul>
 */
final class ScsiTaskDispatcher implements ScsiCommand {
  private static final System.Logger LOG = System.getLogger(ScsiTaskDispatcher.class.getName());

  /**
   * The maximum size of a command that is started asynchronously, without its own thread. Larger
   * commands are rare, and a thread adds little to the cost of transferring their data.
   */
  private static final long MAX_ASYNC_BYTES = 128 << 10;

  private final ScsiTask task;
  private final ScsiCommandDefinition definition;

  /**
   * Whether the other head forwarded the command because this head owns the command's block ranges.
   * If this head cannot execute a forwarded command immediately, the head that forwarded the
   * command executes it instead.
   */
  private boolean sentToRangeOwner;

  ScsiTaskDispatcher(ScsiTask task) {
    this.task = task;
    this.definition = task.definition();
  }

  ScsiTask task() {
    return task;
  }

  @Override
  public long dataOutLength() {
    return task.dataOutLength();
  }

  @Override
  public boolean requiresExactLength() {
    return !task.isRefused() && definition.dataOut().isExact();
  }

  @Override
  public long dataInLength() {
    return task.dataInLength();
  }

  @Override
  public long pieceLength() {
    return Math.max(dataOutLength(), dataInLength());
  }

  @Override
  public @Nullable ScsiCommand remainder() {
    return null;
  }

  @Override
  public boolean modifies() {
    return task.modifies();
  }

  @Override
  public boolean abort() throws InterruptedException, TimeoutException {
    return task.state().abort();
  }

  @Override
  public String toString() {
    return task.toString();
  }

  // ---- Execution without a thread

  private boolean canStart() {
    return !task.isRefused()
        && definition.starter() != null
        && task.blocks() > 0
        && task.isRangeFree();
  }

  @Override
  public SharedRanges.Visit admitAsRangeOwner() {
    sentToRangeOwner = true;
    return canStart()
        ? task.unit().device().ranges().visit(task.offset(), task.bytes(), task.modifies())
        : SharedRanges.Visit.REFUSED;
  }

  @Override
  public boolean start(Batch batch, @Nullable ByteBuffer data, Caller caller) {
    if (!canStart()
        || task.bytes() > MAX_ASYNC_BYTES
        || dataOutLength() != (data == null ? 0 : data.remaining())
        || !task.begin(data, caller)) {
      return false;
    }
    boolean started = false;
    try {
      started = enterAndStart(batch);
    } finally {
      if (!started) {
        boolean _ = task.pause();
      }
    }
    return started;
  }

  private boolean enterAndStart(Batch batch) {
    try {
      LunRecord record = task.tryLockRecord();
      if (record == null) {
        return false;
      }
      boolean started =
          task.mustForwardToMaster(record)
              ? forwardToMaster(batch)
              : requireNonNull(definition.starter()).start(task, batch);
      return started || forwardToRangeOwner(batch);
    } catch (ScsiStatusException e) {
      task.refuse(e); // The execute method reports the refusal.
      return false;
    }
  }

  /**
   * Returns the forwarder that sends commands to the master head. The forwarder exists whenever a
   * task has to be forwarded.
   */
  private LunMasterCommandForwarder masterForwarder() {
    return requireNonNull(task.unit().groups().masterForwarder());
  }

  private boolean forwardToMaster(Batch batch) {
    task.unlockRecord(); // See enterAndHandle for the reason.
    return new ForwardedScsiCommand(task).start(masterForwarder(), batch);
  }

  /**
   * Forwards the command to the other head if that head holds the range locks for the command's
   * blocks. This head then does not have to wait to acquire those locks itself.
   */
  private boolean forwardToRangeOwner(Batch batch) {
    LunMasterCommandForwarder peer = task.unit().groups().peerForwarder();
    if (peer == null || task.nexus().isForwarded()) {
      return false;
    }
    SharedRanges ranges = task.unit().device().ranges();
    if (!ranges.areElsewhere(task.offset(), task.bytes())) {
      return false;
    }
    task.unlockRecord(); // See enterAndHandle for the reason.
    return new CommandForwardedToRangeOwner(task, ranges).start(peer, batch);
  }

  // ---- Execution on a thread

  @Override
  public @Nullable ScsiResult execute(@Nullable ByteBuffer data, Caller caller) {
    task.readUnmapList(data);
    if (task.isRangeFree()) {
      return executeNow(data, caller);
    }
    if (wouldRiskDeadlock()) {
      return null;
    }
    SplitWriteRangeLock rangeLock = task.unit().splitWriteLock();
    try {
      return rangeLock.awaitTurn(task, caller) ? executeNow(data, caller) : null;
    } finally {
      rangeLock.endTurn(task);
    }
  }

  /**
   * Returns whether this command could deadlock by waiting for a long write (one that is executed
   * in several pieces). The risk arises for a forwarded command when two heads forward writes to
   * each other. The cycle would be:
   *
   * <ol>
   *   <li>The command waits for a long write on this head.
   *   <li>This head's long write waits for a write that was forwarded to the other head.
   *   <li>The forwarded write waits for a long write on the other head.
   *   <li>The other head's long write waits for the command.
   * </ol>
   */
  private boolean wouldRiskDeadlock() {
    LogicalUnit unit = task.unit();
    return sentToRangeOwner
        || (task.nexus().isForwarded() && unit.mustForwardToMaster(unit.state().record()));
  }

  private @Nullable ScsiResult executeNow(@Nullable ByteBuffer data, Caller caller) {
    if (!task.begin(data, caller)) {
      return task.abortedResult();
    }
    ScsiResult result = task.isRefused() ? task.refusalResult() : run();
    return result == null ? task.pauseForRetry() : task.end(result);
  }

  /**
   * Runs the command. Returns null if the caller must first confirm that the initiator is still
   * alive.
   */
  private @Nullable ScsiResult run() {
    try {
      return definition.access().changesState()
          ? new ClientLivenessCheck(task::mayModify).run(this::enterAndHandle)
          : enterAndHandle();
    } catch (ClientLivenessCheck.ExpiredException e) {
      return null;
    } catch (IOException e) {
      LOG.log(Level.DEBUG, () -> "%s: %s".formatted(task.describe(), e));
      return task.refusalResult(DeviceErrorToSenseMapper.toStatusException(e, task));
    } catch (OutOfMemoryError e) {
      // The buffers are exhausted, but other commands will release theirs soon.
      LOG.log(Level.WARNING, () -> "%s: %s".formatted(task.describe(), e));
      return ScsiResult.of(ScsiStatus.BUSY);
    } catch (RuntimeException | Error e) {
      LOG.log(Level.ERROR, task::describe, e);
      return task.refusalResult(new CheckCondition(Sense.INTERNAL_FAILURE));
    }
  }

  private @Nullable ScsiResult enterAndHandle() throws IOException {
    try {
      task.lockRecord();
      if (task.hasUnit() && task.mustForwardToMaster(task.unit().state().record())) {
        // Leave the gate, so that changes of the LUN record do not wait for this command. The
        // master checks the command again.
        task.unlockRecord();
        return new ForwardedScsiCommand(task).execute(masterForwarder());
      }
      return definition.handler().run(task);
    } catch (ScsiTask.CommandExpiredException e) {
      return null;
    } catch (ScsiStatusException e) {
      task.refuse(e);
      return task.refusalResult();
    }
  }
}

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
   * The maximum size of a command that is started without a thread. Larger commands are rare, and a
   * thread adds little to the cost of transferring their data.
   */
  private static final long MAX_ASYNC_BYTES = 128 << 10;

  private final ScsiTask task;
  private final ScsiCommandDefinition opcode;

  /**
   * Whether the other head forwarded the command because this head owns the command's block ranges.
   * If this head cannot execute a forwarded command immediately, the other head executes the
   * command itself.
   */
  private boolean isVisit;

  ScsiTaskDispatcher(ScsiTask task) {
    this.task = task;
    this.opcode = task.opcode();
  }

  ScsiTask task() {
    return task;
  }

  @Override
  public long takes() {
    return task.takes();
  }

  @Override
  public boolean takesExactly() {
    return !task.isRefused() && opcode.takes().isExact();
  }

  @Override
  public long gives() {
    return task.gives();
  }

  @Override
  public long piece() {
    return Math.max(takes(), gives());
  }

  @Override
  public @Nullable ScsiCommand rest() {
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
    return !task.isRefused() && opcode.starter() != null && task.blocks() > 0 && task.hasTurn();
  }

  @Override
  public SharedRanges.Visit visit() {
    isVisit = true;
    return canStart()
        ? task.unit().device().ranges().visit(task.offset(), task.bytes(), task.modifies())
        : SharedRanges.Visit.REFUSED;
  }

  @Override
  public boolean start(Batch batch, @Nullable ByteBuffer given, Caller by) {
    if (!canStart()
        || task.bytes() > MAX_ASYNC_BYTES
        || takes() != (given == null ? 0 : given.remaining())
        || !task.begin(given, by)) {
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
      LunRecord record = task.tryEnter();
      if (record == null) {
        return false;
      }
      boolean started =
          task.goesToMaster(record)
              ? startAtMaster(batch)
              : requireNonNull(opcode.starter()).start(task, batch);
      return started || startAtNeighbour(batch);
    } catch (ScsiStatusException e) {
      task.refuse(e); // The execute method reports the refusal.
      return false;
    }
  }

  /**
   * Returns the forwarder that sends commands to the master head. It exists whenever a task has to be forwarded.
   */
  private LunMasterCommandForwarder masterPath() {
    return requireNonNull(task.unit().groups().proxy());
  }

  private boolean startAtMaster(Batch batch) {
    task.leave(); // See enterAndHandle for the reason.
    return new ForwardedScsiCommand(task).start(masterPath(), batch);
  }

  /**
   * Forwards the command to the other head if that head holds the range locks for the command's
   * blocks. Forwarding avoids the wait for those locks to move to this head.
   */
  private boolean startAtNeighbour(Batch batch) {
    LunMasterCommandForwarder neighbour = task.unit().groups().neighbour();
    if (neighbour == null || task.nexus().isGuest()) {
      return false;
    }
    SharedRanges ranges = task.unit().device().ranges();
    if (!ranges.areElsewhere(task.offset(), task.bytes())) {
      return false;
    }
    task.leave(); // See enterAndHandle for the reason.
    return new CommandForwardedToRangeOwner(task, ranges).start(neighbour, batch);
  }

  // ---- Execution on a thread

  @Override
  public @Nullable ScsiResult execute(@Nullable ByteBuffer given, Caller by) {
    task.readList(given);
    if (task.hasTurn()) {
      return executeInTurn(given, by);
    }
    if (isAwaitedElsewhere()) {
      return null;
    }
    SplitWriteRangeLock others = task.unit().longWrites();
    try {
      return others.awaitTurn(task, by) ? executeInTurn(given, by) : null;
    } finally {
      others.endTurn(task);
    }
  }

  /**
   * Returns whether waiting could deadlock, because the command came from another head that may also be executing writes for this one. When two heads forward writes to each other, a forwarded command could deadlock if it
   * waited for a long (multi-piece) write. The deadlock would be the following cycle:
   *
   * <ol>
   *   <li>The command waits for a long write on this head.
   *   <li>This head's long write waits for a write that was forwarded to the other head.
   *   <li>The forwarded write waits for a long write on the other head.
   *   <li>The other head's long write waits for the command.
   * </ol>
   */
  private boolean isAwaitedElsewhere() {
    LogicalUnit unit = task.unit();
    return isVisit || (task.nexus().isGuest() && unit.isElsewhere(unit.state().record()));
  }

  private @Nullable ScsiResult executeInTurn(@Nullable ByteBuffer given, Caller by) {
    if (!task.begin(given, by)) {
      return task.aborted();
    }
    ScsiResult result = task.isRefused() ? task.refused() : run();
    return result == null ? task.pausedOrAborted() : task.end(result);
  }

  /**
   * Runs the command. Returns null if the command has to wait until its initiator is confirmed to
   * be still alive.
   */
  private @Nullable ScsiResult run() {
    try {
      return opcode.access().changes()
          ? new ClientLivenessCheck(task::mayChange).run(this::enterAndHandle)
          : enterAndHandle();
    } catch (ClientLivenessCheck.ExpiredException e) {
      return null;
    } catch (IOException e) {
      LOG.log(Level.DEBUG, () -> "%s: %s".formatted(task.describe(), e));
      return task.refused(DeviceErrorToSenseMapper.refusal(e, task));
    } catch (OutOfMemoryError e) {
      // The buffers are exhausted, but other commands will release theirs soon.
      LOG.log(Level.WARNING, () -> "%s: %s".formatted(task.describe(), e));
      return ScsiResult.of(ScsiStatus.BUSY);
    } catch (RuntimeException | Error e) {
      LOG.log(Level.ERROR, task::describe, e);
      return task.refused(new CheckCondition(Sense.INTERNAL_FAILURE));
    }
  }

  private @Nullable ScsiResult enterAndHandle() throws IOException {
    try {
      task.enter();
      if (task.hasUnit() && task.goesToMaster(task.unit().state().record())) {
        // Leave the gate, so that changes of the LUN record do not wait for this command. The
        // master checks the command again.
        task.leave();
        return new ForwardedScsiCommand(task).execute(masterPath());
      }
      return opcode.handler().run(task);
    } catch (ScsiTask.TooLate e) {
      return null;
    } catch (ScsiStatusException e) {
      task.refuse(e);
      return task.refused();
    }
  }
}

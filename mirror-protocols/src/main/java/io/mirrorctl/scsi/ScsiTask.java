package io.mirrorctl.scsi;

import static java.util.Objects.requireNonNull;

import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.Transfer;
import io.mirrorctl.scsi.ScsiCommand.Caller;
import io.mirrorctl.scsi.protocol.BlockLimits;
import io.mirrorctl.scsi.protocol.Cdb;
import io.mirrorctl.scsi.protocol.CdbLayout;
import io.mirrorctl.scsi.protocol.CheckCondition;
import io.mirrorctl.scsi.protocol.ScsiResult;
import io.mirrorctl.scsi.protocol.ScsiStatus;
import io.mirrorctl.scsi.protocol.ScsiStatusException;
import io.mirrorctl.scsi.protocol.Sense;
import io.mirrorctl.scsi.state.LunRecord;
import io.mirrorctl.scsi.state.LunRecordAccessor;
import io.mirrorctl.scsi.state.LunRecordSizeLimit;
import java.nio.ByteBuffer;
import java.util.Optional;
import org.jspecify.annotations.Nullable;

/**
 * A SCSI command from one nexus, as it is passed to the command's handler. The task contains the
 * request and its data, and checks whether the LUN record allows the command. {@link
 * ScsiTaskDispatcher} executes the task.
 *
 * <p>A running task first registers with its {@link TaskSet}, so that aborts can wait for it. It
 * then registers with the {@link LunRecordAccessor}, so that changes to the LUN record also wait
 * for the task. The task unregisters from both before its result is reported.
 */
final class ScsiTask extends ScsiRequest {
  private static final byte READ_16 = (byte) 0x88;

  private static final int UNIT_ATTENTION = 0x6;
  private static final UnitAttentions NO_ATTENTIONS = new UnitAttentions();

  private final TaskSet tasks;

  private final long dataOutLength;
  private final long dataInLength;

  /** Whether the command transfers too much data to be executed in one piece. */
  private final boolean oversized;

  /** The pending unit attentions of this nexus for the unit. */
  private final UnitAttentions attentions;

  /**
   * If this task is one piece of a long write, the locked block range of the whole write. For all
   * other tasks, this field is null.
   */
  private final SplitWriteRangeLock.@Nullable Range lockRange;

  private final TaskState state;

  /** The reason why the command is refused, or null if it has not been refused. */
  private @Nullable ScsiStatusException refusal;

  private @Nullable Caller caller;
  private ByteBuffer data = NO_DATA;

  /** Whether this task has locked the unit's LUN record against changes. */
  private boolean recordLocked;

  /**
   * Whether this task is a write that may have been forwarded to the master head. {@link
   * SplitWriteRangeLock} keeps track of forwarded writes.
   */
  private boolean forwarded;

  /** The version that the LUN record had when this head last allowed the task to run. */
  private long version;

  /**
   * The version that the LUN record had when another head accepted this task and forwarded it. The
   * value is 0 if the task was not forwarded or the version is not known.
   */
  private long forwardedVersion;

  /**
   * Creates a task.
   *
   * @param unit the addressed unit, or null if there is none at this LUN
   */
  ScsiTask(InitiatorTargetNexus nexus, @Nullable LunNexusState unit, Cdb cdb) {
    this(
        nexus,
        unit,
        cdb,
        unit == null ? nexus.unmappedLunTasks() : unit.tasks(),
        unit == null || nexus.isForwarded() ? NO_ATTENTIONS : unit.attentions(),
        null);
  }

  private ScsiTask(
      InitiatorTargetNexus nexus,
      @Nullable LunNexusState unit,
      Cdb cdb,
      TaskSet tasks,
      UnitAttentions attentions,
      SplitWriteRangeLock.@Nullable Range lockRange) {
    super(nexus, unit, cdb);
    this.tasks = tasks;
    this.state = new TaskState(tasks);
    this.attentions = attentions;
    this.lockRange = lockRange;
    this.refusal = cdbError();
    long outLength = 0;
    long inLength = 0;
    boolean tooLarge = false;
    if (refusal == null) {
      try {
        if (definition().layout() != CdbLayout.NONE) {
          checkRange();
        }
        outLength = definition().dataOut().of(this);
        inLength = definition().dataIn().of(this);
        tooLarge = Math.max(outLength, inLength) > BlockLimits.MAX_TRANSFER_BYTES;
        if (tooLarge) {
          throw invalidLengthError();
        }
        if (outLength > 0) {
          checkAdmissionEarly();
        }
      } catch (ScsiStatusException e) {
        refusal = e;
      }
    }
    this.dataOutLength = refusal == null ? outLength : 0;
    this.dataInLength = refusal == null ? inLength : 0;
    this.oversized = tooLarge;
  }

  /**
   * Returns whether the command is valid except that its transfer is too large to execute in one
   * piece.
   */
  boolean isOversized() {
    return oversized;
  }

  /**
   * Returns a piece of this command, which is a separate task that covers a subset of this
   * command's blocks. An abort of this command also applies to every piece. Only the first piece
   * reports pending unit attentions.
   */
  ScsiTask piece(long from, long count, SplitWriteRangeLock.Range range) {
    UnitAttentions toReport = from == firstBlock() ? attentions : NO_ATTENTIONS;
    return new ScsiTask(nexus(), unitNexus(), cdb().withRange(from, count), tasks, toReport, range);
  }

  /**
   * Returns a zero-length READ that tests whether this command's range fits within the unit. The
   * READ addresses the end of the range, and fails if the range extends beyond the unit. Returns
   * null if this head has already checked the range itself, which it does whenever it knows the
   * unit's size.
   */
  @Nullable ScsiTask rangeProbe() {
    if (unitBlocks() > 0) {
      return null;
    }
    Cdb read = new Cdb(new byte[] {READ_16}).withRange(firstBlock() + blocks(), 0);
    return new ScsiTask(nexus(), unitNexus(), read, tasks, NO_ATTENTIONS, null);
  }

  /**
   * Records which version of the LUN record the forwarding head used; see {@link
   * ForwardedInitiatorSession#accept}. Must be called before the task starts.
   */
  void setForwardedVersion(long senderVersion) {
    forwardedVersion = senderVersion;
  }

  // ---- data

  /**
   * Returns the data that the initiator sent, from position 0 to the limit. The data may be shorter
   * than the CDB specifies.
   */
  ByteBuffer data() {
    return data;
  }

  /** Returns the data as a parameter list, and rejects the command if the list is incomplete. */
  ByteBuffer parameters() throws CheckCondition {
    if (data.limit() < dataOutLength) {
      throw new CheckCondition(Sense.LENGTH_ERROR);
    }
    return data;
  }

  /** See {@link ScsiCommand#dataOutLength}. */
  long dataOutLength() {
    return dataOutLength;
  }

  /** See {@link ScsiCommand#dataInLength}. */
  long dataInLength() {
    return dataInLength;
  }

  /** See {@link ScsiCommand#modifies}. */
  boolean modifies() {
    return refusal == null && definition().access().changesState();
  }

  // ---- the unit's gate

  /**
   * Locks the unit's LUN record against changes, waiting if necessary, and checks the command
   * against the record.
   */
  void lockRecord() throws ScsiStatusException {
    lockRecord(attentions);
  }

  private void lockRecord(UnitAttentions attentions) throws ScsiStatusException {
    if (definition().access() == CommandAccessType.IDENTITY) {
      return;
    }
    try {
      LunRecord record = unit().state().enter();
      recordLocked = true;
      if (isStale(record)) {
        throw new CommandExpiredException();
      }
      checkAccess(record, attentions);
    } catch (InterruptedException e) {
      throw ScsiStatusException.interrupted();
    }
  }

  /**
   * Like {@link #lockRecord()}, locks the LUN record against changes, but does not wait. Returns
   * the LUN record, or null if the command cannot start now.
   */
  @Nullable LunRecord tryLockRecord() throws ScsiStatusException {
    LunRecord record = unit().state().tryEnter();
    recordLocked = record != null;
    if (record == null || isStale(record)) {
      return null;
    }
    checkAccess(record, attentions);
    return record;
  }

  /**
   * Unlocks the LUN record and locks it again, so that pending record changes and aborts can
   * proceed. The command may be refused if the record has changed or an abort has arrived in the
   * meantime.
   */
  void relockRecord() throws ScsiStatusException {
    unlockRecord();
    checkNotAborted();
    lockRecord(NO_ATTENTIONS);
    if (mustForwardToMaster(unit().state().record())) {
      throw new ScsiStatusException(
          ScsiStatus.BUSY); // The new master executes the command from the beginning.
    }
  }

  /**
   * Returns whether this forwarded command may have been aborted by a reset or a preemption while
   * it was in transit to this head.
   */
  private boolean isStale(LunRecord record) {
    return forwardedVersion != 0 && modifies() && unit().hasAbortedSince(forwardedVersion, record);
  }

  private void checkAccess(LunRecord record, UnitAttentions attentions) throws ScsiStatusException {
    version = record.version();
    if (record.sanitizing().isPresent()) {
      unit().sanitizer().resume(); // The sanitizer stops while its device is unavailable.
    }
    PortGroupStateTracker groups = unit().groupStates();
    if (recordLocked) {
      groups.reportChanges(record, Optional.empty());
    }
    groups.check(record, definition(), port(), attentions);
    ScsiCommandAdmissionChecks.check(
        record,
        definition().access(),
        unit().properties().readOnly(),
        nexus().session(),
        attentions);
    if (definition().access().needsMedium() && !mustForwardToMaster(record)) {
      checkRange(); // Check again, because the device may have been unavailable earlier.
      if (unitBlocks() == 0) {
        throw DeviceErrorToSenseMapper.unavailable(this);
      }
    }
  }

  /**
   * Checks the command against the LUN record early, so that no data is fetched for a refused
   * command. The early check is skipped if the record is being changed, because this head's copy
   * may be stale. A command that skips the early check is still checked when it starts.
   */
  private void checkAdmissionEarly() throws ScsiStatusException {
    LunRecord record = unit().state().tryEnter();
    if (record != null) {
      try {
        checkAccess(record, attentions);
      } finally {
        unit().state().leave();
      }
    }
  }

  /** Returns whether the command must be forwarded to the master. */
  boolean mustForwardToMaster(LunRecord record) throws ScsiStatusException {
    boolean mustForward = definition().requiresMaster() && unit().mustForwardToMaster(record);
    if (mustForward && nexus().isForwarded()) {
      // The command came from the master, or the master has just changed.
      throw new ScsiStatusException(ScsiStatus.BUSY);
    }
    return mustForward;
  }

  /**
   * Unlocks the LUN record, so that it can change. After this call, the command must do nothing
   * that depends on the record.
   */
  void unlockRecord() {
    if (recordLocked) {
      recordLocked = false;
      unit().state().leave();
    }
  }

  /**
   * Changes the LUN record. The change is made only if the latest record still permits the command
   * and the initiator is still waiting for the command. The command must not access the unit after
   * this call.
   */
  LunRecord changeRecord(LunRecord.Cause cause, LunRecordAccessor.Transition transition)
      throws ScsiStatusException {
    unlockRecord();
    try {
      return unit()
          .state()
          .change(
              new LunRecord.Change(cause, Optional.of(nexus().session())),
              record -> {
                checkAccess(record, attentions);
                if (!mayModify()) {
                  throw new CommandExpiredException();
                }
                LunRecord next = transition.apply(record);
                LunRecordSizeLimit.check(record, next, cause, unit().state().maxBytes());
                return next;
              });
    } catch (InterruptedException e) {
      throw ScsiStatusException.interrupted();
    }
  }

  /** See {@link LunMasterCommandForwarder.ForwardedCommand#version}. */
  long version() {
    return version;
  }

  /**
   * Signals that a command has waited so long to start that its caller might no longer expect it to
   * run.
   */
  static final class CommandExpiredException extends ScsiStatusException {
    private static final long serialVersionUID = 1L;

    private CommandExpiredException() {
      super(ScsiStatus.BUSY);
    }
  }

  // ---- overlapping long writes

  /**
   * Returns whether the command can proceed without waiting for a long write (one that is executed
   * in several pieces) to the same blocks.
   */
  boolean isRangeFree() {
    return refusal != null
        || definition().access() != CommandAccessType.WRITE
        || unit().splitWriteLock().isFree(this);
  }

  /**
   * Returns whether the command can be forwarded to the master without conflicting with this head's
   * other writes.
   */
  boolean tryBeginForward() {
    forwarded = lockRange == null && definition().access() == CommandAccessType.WRITE;
    return !forwarded || unit().splitWriteLock().tryBeginForward(this);
  }

  /**
   * Returns the locked range of the whole write if this task is one piece of a long write; see
   * {@link #piece}.
   */
  SplitWriteRangeLock.@Nullable Range lockRange() {
    return lockRange;
  }

  // ---- lifecycle

  TaskSet tasks() {
    return tasks;
  }

  TaskState state() {
    return state;
  }

  /** Returns the caller that started the task. */
  Caller caller() {
    return requireNonNull(caller, "the task has not begun");
  }

  /**
   * Activates the task, and returns whether it is allowed to run. The task stays active until
   * {@link #pause} or {@link #end} is called.
   */
  boolean begin(@Nullable ByteBuffer dataOut, Caller startedBy) {
    if (!state.begin()) {
      return false;
    }
    data = dataOut == null ? NO_DATA : dataOut;
    caller = startedBy;
    return true;
  }

  /**
   * Returns whether the command is still allowed to modify the logical unit. The command calls this
   * method just before it writes, when it no longer has to wait for anything.
   */
  boolean mayModify() {
    return !state.isAborted() && isRangeFree() && caller().mayBegin();
  }

  /** Throws an exception if the command has been aborted. */
  void checkNotAborted() throws ScsiStatusException {
    if (state.isAborted()) {
      throw new ScsiStatusException(ScsiStatus.UNANSWERED);
    }
  }

  /**
   * Deactivates the task so that it can be started again. Returns false if the task has been
   * aborted.
   */
  boolean pause() {
    releaseLocks();
    return state.pause();
  }

  /**
   * Pauses the task. Returns null if the task can be executed again. If the task was aborted,
   * returns the result that reports the abort.
   */
  @Nullable ScsiResult pauseForRetry() {
    return pause() ? null : abortedResult();
  }

  /** Ends the task and returns the result for the initiator. */
  ScsiResult end(ScsiResult result) {
    releaseLocks();
    if (state.end()) {
      return result;
    }
    result.release();
    return abortedResult();
  }

  private void releaseLocks() {
    unlockRecord();
    if (forwarded) {
      forwarded = false;
      unit().splitWriteLock().endForward(this);
    }
  }

  /**
   * Reports the result of an asynchronous command to the code that started it. This method must not
   * block.
   */
  void complete(ScsiResult result) {
    caller().onEnded(end(result));
  }

  /** Handles an asynchronous transfer that did not succeed. */
  void complete(Transfer.Outcome outcome) {
    if (outcome instanceof Transfer.Failed(DeviceException cause)
        && cause.failure() != IoFailure.MEDIUM) {
      complete(refusalResult(DeviceErrorToSenseMapper.toStatusException(cause, this)));
    } else { // Retry the command on a thread, which reports the failure in more detail.
      caller().onEnded(pauseForRetry());
    }
  }

  /** Returns the result of an aborted command. */
  ScsiResult abortedResult() {
    if (refusal instanceof CheckCondition unreported
        && unreported.sense().key() == UNIT_ATTENTION) {
      // The next command reports the unit attention instead.
      attentions.add(unreported.sense().code());
    }
    return tasks.isAborted() ? tasks.abortResult() : ScsiResult.UNANSWERED;
  }

  /** Refuses the command, so that it does not start or continue. */
  void refuse(ScsiStatusException reason) {
    refusal = reason;
  }

  boolean isRefused() {
    return refusal != null;
  }

  /** Returns the result of a command for which {@link #isRefused} is true. */
  ScsiResult refusalResult() {
    return refusalResult(requireNonNull(refusal));
  }

  /**
   * Returns the result for a command that is refused for the given reason. The sense data is in the
   * format that the unit uses.
   */
  ScsiResult refusalResult(ScsiStatusException reason) {
    if (!(reason instanceof CheckCondition condition)) {
      return ScsiResult.of(reason.status());
    }
    boolean descriptors = hasUnit() && unit().state().record().modes().descriptorSense();
    return ScsiResult.of(condition.sense(), descriptors);
  }
}

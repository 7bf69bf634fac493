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
 * <p>A running task first registers with its {@link TaskSet}, so that an abort can wait for it, and then with the {@link LunRecordAccessor}, so that a change to the LUN record can wait for it. It removes both registrations before its result is reported.
 */
final class ScsiTask extends ScsiRequest {
  private static final byte READ_16 = (byte) 0x88;

  private static final int UNIT_ATTENTION = 0x6;
  private static final UnitAttentions NO_ATTENTIONS = new UnitAttentions();

  private final TaskSet tasks;

  private final long takes;
  private final long gives;

  /** Whether the command transfers too much data to be executed in one piece. */
  private final boolean isLong;

  /** The pending unit attentions of this nexus for the unit. */
  private final UnitAttentions attentions;

  /**
   * The locked block range of the split write that contains this task, or null if this task is not
   * a piece of a split write.
   */
  private final SplitWriteRangeLock.@Nullable Range place;

  private final TaskState state;

  /** The reason why the command is refused, or null if it has not been refused. */
  private @Nullable ScsiStatusException refusal;

  private @Nullable Caller caller;
  private ByteBuffer data = NO_DATA;

  /** Whether this task has locked the unit's LUN record against changes. */
  private boolean inside;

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
  private long sentAt;

  /**
   * Creates a task.
   *
   * @param unit the addressed unit, or null if there is none at this LUN
   */
  ScsiTask(DefaultNexus nexus, @Nullable LunNexusState unit, Cdb cdb) {
    this(
        nexus,
        unit,
        cdb,
        unit == null ? nexus.strays() : unit.tasks(),
        unit == null || nexus.isGuest() ? NO_ATTENTIONS : unit.attentions(),
        null);
  }

  private ScsiTask(
      DefaultNexus nexus,
      @Nullable LunNexusState unit,
      Cdb cdb,
      TaskSet tasks,
      UnitAttentions attentions,
      SplitWriteRangeLock.@Nullable Range place) {
    super(nexus, unit, cdb);
    this.tasks = tasks;
    this.state = new TaskState(tasks);
    this.attentions = attentions;
    this.place = place;
    this.refusal = malformed();
    long wanted = 0;
    long returned = 0;
    boolean tooMuch = false;
    if (refusal == null) {
      try {
        if (opcode().span() != CdbLayout.NONE) {
          checkRange();
        }
        wanted = opcode().takes().of(this);
        returned = opcode().gives().of(this);
        tooMuch = Math.max(wanted, returned) > BlockLimits.TRANSFER_BYTES;
        if (tooMuch) {
          throw wrongLength();
        }
        if (wanted > 0) {
          checkAdmissionEarly();
        }
      } catch (ScsiStatusException e) {
        refusal = e;
      }
    }
    this.takes = refusal == null ? wanted : 0;
    this.gives = refusal == null ? returned : 0;
    this.isLong = tooMuch;
  }

  /**
   * Returns whether the command is valid except that its transfer is too large to execute in one
   * piece.
   */
  boolean isLong() {
    return isLong;
  }

  /**
   * Returns a separate command for a subset of this command's blocks. An abort of this command also
   * applies to every piece. Only the first piece reports pending unit attentions.
   */
  ScsiTask piece(long from, long count, SplitWriteRangeLock.Range at) {
    UnitAttentions toTell = from == first() ? attentions : NO_ATTENTIONS;
    return new ScsiTask(nexus(), unitNexus(), cdb().withRange(from, count), tasks, toTell, at);
  }

  /**
   * Returns a zero-length READ that tests whether this command's range fits within the unit. The
   * READ addresses the end of the range, and fails if the range extends beyond the unit. Returns
   * null if this head knew the unit's size and has already checked the range.
   */
  @Nullable ScsiTask rangeProbe() {
    if (unitBlocks() > 0) {
      return null;
    }
    Cdb read = new Cdb(new byte[] {READ_16}).withRange(first() + blocks(), 0);
    return new ScsiTask(nexus(), unitNexus(), read, tasks, NO_ATTENTIONS, null);
  }

  /**
   * Records which version of the LUN record the forwarding head used; see {@link
   * ForwardedInitiatorSession#take}. Must be called before the task starts.
   */
  void sentAt(long versionThere) {
    sentAt = versionThere;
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
    if (data.limit() < takes) {
      throw new CheckCondition(Sense.LENGTH_ERROR);
    }
    return data;
  }

  /** See {@link ScsiCommand#takes}. */
  long takes() {
    return takes;
  }

  /** See {@link ScsiCommand#gives}. */
  long gives() {
    return gives;
  }

  /** See {@link ScsiCommand#modifies}. */
  boolean modifies() {
    return refusal == null && opcode().access().changes();
  }

  // ---- the unit's gate

  /**
   * Locks the unit's LUN record against changes, waiting if necessary, and checks the command
   * against the record.
   */
  void enter() throws ScsiStatusException {
    enter(attentions);
  }

  private void enter(UnitAttentions attentions) throws ScsiStatusException {
    if (opcode().access() == CommandAccessType.IDENTITY) {
      return;
    }
    try {
      LunRecord record = unit().state().enter();
      inside = true;
      if (isStale(record)) {
        throw new TooLate();
      }
      checkAccess(record, attentions);
    } catch (InterruptedException e) {
      throw ScsiStatusException.interrupted();
    }
  }

  /**
   * Locks the LUN record against changes like {@link #enter()}, but does not wait. Returns the LUN
   * record, or null if the command cannot start now.
   */
  @Nullable LunRecord tryEnter() throws ScsiStatusException {
    LunRecord record = unit().state().tryEnter();
    inside = record != null;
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
  void enterAgain() throws ScsiStatusException {
    leave();
    checkNotAborted();
    enter(NO_ATTENTIONS);
    if (goesToMaster(unit().state().record())) {
      throw new ScsiStatusException(
          ScsiStatus.BUSY); // The new master executes the command from the beginning.
    }
  }

  /**
   * Returns whether this forwarded command may have been aborted on its way here, by a reset or a
   * preemption.
   */
  private boolean isStale(LunRecord record) {
    return sentAt != 0 && modifies() && unit().hasAbortedSince(sentAt, record);
  }

  private void checkAccess(LunRecord record, UnitAttentions attentions) throws ScsiStatusException {
    version = record.version();
    if (record.sanitizing().isPresent()) {
      unit().sanitizer().resume(); // The sanitizer stops while its device is unavailable.
    }
    PortGroupStateTracker groups = unit().shownGroups();
    if (inside) {
      groups.reportChanges(record, Optional.empty());
    }
    groups.check(record, opcode(), port(), attentions);
    ScsiCommandAdmissionChecks.check(
        record, opcode().access(), unit().shape().readOnly(), nexus().session(), attentions);
    if (opcode().access().needsMedium() && !goesToMaster(record)) {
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
  boolean goesToMaster(LunRecord record) throws ScsiStatusException {
    boolean goes = opcode().isForMaster() && unit().isElsewhere(record);
    if (goes && nexus().isGuest()) {
      // The command came from the master, or the master has just changed.
      throw new ScsiStatusException(ScsiStatus.BUSY);
    }
    return goes;
  }

  /**
   * Unlocks the LUN record, so that it can change. After this call, the command must do
   * nothing that depends on the record.
   */
  void leave() {
    if (inside) {
      inside = false;
      unit().state().leave();
    }
  }

  /**
   * Changes the LUN record. The change is made only if the latest record still permits the command
   * and the initiator is still waiting for it. The command must not access the unit after this
   * call.
   */
  LunRecord change(LunRecord.Cause cause, LunRecordAccessor.Transition to)
      throws ScsiStatusException {
    leave();
    try {
      return unit()
          .state()
          .change(
              new LunRecord.Change(cause, Optional.of(nexus().session())),
              record -> {
                checkAccess(record, attentions);
                if (!mayChange()) {
                  throw new TooLate();
                }
                LunRecord next = to.of(record);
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
   * The exception for a command that has waited too long to be executed. This exception is thrown
   * if the caller has stopped waiting for the command, or may have stopped.
   */
  static final class TooLate extends ScsiStatusException {
    private static final long serialVersionUID = 1L;

    private TooLate() {
      super(ScsiStatus.BUSY);
    }
  }

  // ---- overlapping long writes

  /**
   * Returns whether the command can proceed without waiting for an overlapping write that is being executed in several pieces.
   */
  boolean hasTurn() {
    return refusal != null
        || opcode().access() != CommandAccessType.WRITE
        || unit().longWrites().isFree(this);
  }

  /**
   * Returns whether the command can be forwarded to the master without conflicting with this head's
   * other writes.
   */
  boolean mayForward() {
    forwarded = place == null && opcode().access() == CommandAccessType.WRITE;
    return !forwarded || unit().longWrites().tryBeginForward(this);
  }

  /**
   * Returns the block range that is locked for a split write, if this task is a piece of one; see
   * {@link #piece}.
   */
  SplitWriteRangeLock.@Nullable Range place() {
    return place;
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
   * Activates the task, and returns whether it may run. It stays active until {@link
   * #pause} or {@link #end}.
   */
  boolean begin(@Nullable ByteBuffer given, Caller by) {
    if (!state.begin()) {
      return false;
    }
    data = given == null ? NO_DATA : given;
    caller = by;
    return true;
  }

  /**
   * Returns whether the command may still modify the logical unit. The command calls this method just before it writes, when it no longer has to wait for anything.
   */
  boolean mayChange() {
    return !state.isAborted() && hasTurn() && caller().mayBegin();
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
    leaveUnit();
    return state.pause();
  }

  /**
   * Pauses the task. Returns null if the task can be executed again. If the task was aborted,
   * returns the result that reports the abort.
   */
  @Nullable ScsiResult pausedOrAborted() {
    return pause() ? null : aborted();
  }

  /** Ends the task and returns the result for the initiator. */
  ScsiResult end(ScsiResult result) {
    leaveUnit();
    if (state.end()) {
      return result;
    }
    result.release();
    return aborted();
  }

  private void leaveUnit() {
    leave();
    if (forwarded) {
      forwarded = false;
      unit().longWrites().endForward(this);
    }
  }

  /**
   * Reports the result of an asynchronous command to the code that started it. This method must not
   * block.
   */
  void ended(ScsiResult result) {
    caller().ended(end(result));
  }

  /** Handles an asynchronous transfer that did not succeed. */
  void ended(Transfer.Outcome outcome) {
    if (outcome instanceof Transfer.Failed(DeviceException cause)
        && cause.failure() != IoFailure.MEDIUM) {
      ended(refused(DeviceErrorToSenseMapper.refusal(cause, this)));
    } else { // Retry the command on a thread, which reports the failure in more detail.
      caller().ended(pausedOrAborted());
    }
  }

  /** Returns the result of an aborted command. */
  ScsiResult aborted() {
    if (refusal instanceof CheckCondition unheard && unheard.sense().key() == UNIT_ATTENTION) {
      // The next command reports the unit attention instead.
      attentions.add(unheard.sense().code());
    }
    return tasks.isAborted() ? tasks.end() : ScsiResult.UNANSWERED;
  }

  /** Refuses the command, so that it does not start or continue. */
  void refuse(ScsiStatusException why) {
    refusal = why;
  }

  boolean isRefused() {
    return refusal != null;
  }

  /** Returns the result of a command for which {@link #isRefused} is true. */
  ScsiResult refused() {
    return refused(requireNonNull(refusal));
  }

  /** Returns the result for a refusal, with sense data in the unit's format. */
  ScsiResult refused(ScsiStatusException why) {
    if (!(why instanceof CheckCondition wrong)) {
      return ScsiResult.of(why.status());
    }
    boolean descriptors = hasUnit() && unit().state().record().modes().descriptorSense();
    return ScsiResult.of(wrong.sense(), descriptors);
  }
}

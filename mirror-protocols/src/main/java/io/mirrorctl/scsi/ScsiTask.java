package io.mirrorctl.scsi;

import static java.util.Objects.requireNonNull;

import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.Transfer;
import io.mirrorctl.scsi.ScsiCommand.Caller;
import io.mirrorctl.scsi.protocol.BlockLimits;
import io.mirrorctl.scsi.protocol.Cdb;
import io.mirrorctl.scsi.protocol.CheckCondition;
import io.mirrorctl.scsi.protocol.Refusal;
import io.mirrorctl.scsi.protocol.ScsiResult;
import io.mirrorctl.scsi.protocol.ScsiStatus;
import io.mirrorctl.scsi.protocol.Sense;
import io.mirrorctl.scsi.protocol.Span;
import io.mirrorctl.scsi.state.LunRecord;
import io.mirrorctl.scsi.state.LunState;
import io.mirrorctl.scsi.state.RecordRoom;
import java.nio.ByteBuffer;
import java.util.Optional;
import org.jspecify.annotations.Nullable;

/**
 * A command of one nexus, as its handler sees it: the request, its data, and whether the record of
 * its unit allows it. {@link TaskRunner} has it carried out.
 *
 * <p>On its way it is counted in its {@link TaskSet}, so that aborts can wait for it, and then
 * inside the {@link LunState}, so that changes of the record can. It leaves both before its result
 * is reported.
 */
final class ScsiTask extends ScsiRequest {
  private static final byte READ_16 = (byte) 0x88;

  private static final int UNIT_ATTENTION = 0x6;
  private static final UnitAttentions NO_ATTENTIONS = new UnitAttentions();

  private final TaskSet tasks;

  private final long takes;
  private final long gives;

  /** Whether it moves too much to be carried out whole. */
  private final boolean isLong;

  /** What its nexus has yet to hear of the unit. */
  private final UnitAttentions attentions;

  /** Of the long write that this is a piece of; null if it is none. */
  private final LongWrites.@Nullable Place place;

  private final TaskState state;

  /** Why it does not run, once that is known. */
  private @Nullable Refusal refusal;

  private @Nullable Caller caller;
  private ByteBuffer data = NO_DATA;

  /** Whether the record of the unit stays as it is, for this task. */
  private boolean inside;

  /** Whether {@link LongWrites} knows that the master may have it. */
  private boolean isAway;

  /** Of the record by which it was last let in here. */
  private long version;

  /** The same at the head that has sent it here; 0 if none has, or that is not known. */
  private long sentAt;

  /**
   * @param unit null if there is none at this LUN
   */
  ScsiTask(TargetNexus nexus, @Nullable UnitNexus unit, Cdb cdb) {
    this(
        nexus,
        unit,
        cdb,
        unit == null ? nexus.strays() : unit.tasks(),
        unit == null || nexus.isGuest() ? NO_ATTENTIONS : unit.attentions(),
        null);
  }

  private ScsiTask(
      TargetNexus nexus,
      @Nullable UnitNexus unit,
      Cdb cdb,
      TaskSet tasks,
      UnitAttentions attentions,
      LongWrites.@Nullable Place place) {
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
        if (opcode().span() != Span.NONE) {
          checkRange();
        }
        wanted = opcode().takes().of(this);
        returned = opcode().gives().of(this);
        tooMuch = Math.max(wanted, returned) > BlockLimits.TRANSFER_BYTES;
        if (tooMuch) {
          throw wrongLength();
        }
        if (wanted > 0) {
          judgeAhead();
        }
      } catch (Refusal e) {
        refusal = e;
      }
    }
    this.takes = refusal == null ? wanted : 0;
    this.gives = refusal == null ? returned : 0;
    this.isLong = tooMuch;
  }

  /** Whether it is refused as it moves too much at once, and nothing else is wrong with it. */
  boolean isLong() {
    return isLong;
  }

  /**
   * A command of its own about some of this one's blocks. They end with the same aborts, and only
   * the first piece reports pending unit attentions.
   */
  ScsiTask piece(long from, long count, LongWrites.Place at) {
    UnitAttentions toTell = from == first() ? attentions : NO_ATTENTIONS;
    return new ScsiTask(nexus(), unitNexus(), cdb().about(from, count), tasks, toTell, at);
  }

  /**
   * A READ of no blocks at the end of this command's range, which fails if that lies outside the
   * unit. Null if this head knew the size, and has checked that.
   */
  @Nullable ScsiTask rangeProbe() {
    if (unitBlocks() > 0) {
      return null;
    }
    Cdb read = new Cdb(new byte[] {READ_16}).about(first() + blocks(), 0);
    return new ScsiTask(nexus(), unitNexus(), read, tasks, NO_ATTENTIONS, null);
  }

  /** See {@link Guest#take}; to be called before it starts. */
  void sentAt(long versionThere) {
    sentAt = versionThere;
  }

  // ---- its data

  /** What the initiator sent, from position 0 to the limit; may be less than the CDB says. */
  ByteBuffer data() {
    return data;
  }

  /** The same for a parameter list, which is refused unless all of it is here. */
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

  // ---- the gate of its unit

  /** Waits until it is inside, where the record stays as it is, and judges it by that. */
  void enter() throws Refusal {
    enter(attentions);
  }

  private void enter(UnitAttentions attentions) throws Refusal {
    if (opcode().access() == Access.IDENTITY) {
      return;
    }
    try {
      LunRecord record = unit().state().enter();
      inside = true;
      if (isStale(record)) {
        throw new TooLate();
      }
      judge(record, attentions);
    } catch (InterruptedException e) {
      throw Refusal.interrupted();
    }
  }

  /** The same without waiting; returns the record, or null if the command cannot begin now. */
  @Nullable LunRecord tryEnter() throws Refusal {
    LunRecord record = unit().state().tryEnter();
    inside = record != null;
    if (record == null || isStale(record)) {
      return null;
    }
    judge(record, attentions);
    return record;
  }

  /** Lets changes of the record and aborts have their turn; the command may be refused then. */
  void enterAgain() throws Refusal {
    leave();
    checkGoesOn();
    enter(NO_ATTENTIONS);
    if (goesToMaster(unit().state().record())) {
      throw new Refusal(ScsiStatus.BUSY); // the new one does it from the beginning
    }
  }

  /** Whether a reset or a preemption may have overtaken it on its way from the other head. */
  private boolean isStale(LunRecord record) {
    return sentAt != 0 && modifies() && unit().hasAbortedSince(sentAt, record);
  }

  private void judge(LunRecord record, UnitAttentions attentions) throws Refusal {
    version = record.version();
    if (record.sanitizing().isPresent()) {
      unit().sanitizer().goOn(); // it stops when its device is away
    }
    ShownGroups groups = unit().shownGroups();
    if (inside) {
      groups.look(record, Optional.empty());
    }
    groups.check(record, opcode(), port(), attentions);
    Admission.check(
        record, opcode().access(), unit().shape().readOnly(), nexus().session(), attentions);
    if (opcode().access().needsMedium() && !goesToMaster(record)) {
      checkRange(); // again, as the device may have been away before
      if (unitBlocks() == 0) {
        throw DeviceErrors.away(this);
      }
    }
  }

  /**
   * What is refused now fetches no data. While the record changes, this head may have an old one:
   * then the command is judged when it begins.
   */
  private void judgeAhead() throws Refusal {
    LunRecord record = unit().state().tryEnter();
    if (record != null) {
      try {
        judge(record, attentions);
      } finally {
        unit().state().leave();
      }
    }
  }

  /** Whether another head has to carry it out. */
  boolean goesToMaster(LunRecord record) throws Refusal {
    boolean goes = opcode().isForMaster() && unit().isElsewhere(record);
    if (goes && nexus().isGuest()) {
      throw new Refusal(ScsiStatus.BUSY); // it comes from there, or the master has just changed
    }
    return goes;
  }

  /** Lets the record of its unit change: the command does nothing more that is judged by it. */
  void leave() {
    if (inside) {
      inside = false;
      unit().state().leave();
    }
  }

  /**
   * Changes the record of the unit, if by the record as it is then the command is still allowed and
   * the initiator counts on it. The last thing that a command does with the unit.
   */
  LunRecord change(LunRecord.Cause cause, LunState.Transition to) throws Refusal {
    leave();
    try {
      return unit()
          .state()
          .change(
              new LunRecord.Change(cause, Optional.of(nexus().session())),
              record -> {
                judge(record, attentions);
                if (!mayChange()) {
                  throw new TooLate();
                }
                LunRecord next = to.of(record);
                RecordRoom.check(record, next, cause, unit().state().mostBytes());
                return next;
              });
    } catch (InterruptedException e) {
      throw Refusal.interrupted();
    }
  }

  /** See {@link MasterPath.ForwardedCommand#version}. */
  long version() {
    return version;
  }

  /** The caller does not count on the command now, or may not. */
  static final class TooLate extends Refusal {
    private static final long serialVersionUID = 1L;

    private TooLate() {
      super(ScsiStatus.BUSY);
    }
  }

  // ---- long writes in the same place

  /** Whether it is not to wait for the end of one. */
  boolean hasTurn() {
    return refusal != null || opcode().access() != Access.WRITE || unit().longWrites().isFree(this);
  }

  /** Whether it may go to the master, as far as other writes of this head are concerned. */
  boolean mayGo() {
    isAway = place == null && opcode().access() == Access.WRITE;
    return !isAway || unit().longWrites().mayGo(this);
  }

  /** See {@link #piece}. */
  LongWrites.@Nullable Place place() {
    return place;
  }

  // ---- from its beginning to its result

  TaskSet tasks() {
    return tasks;
  }

  TaskState state() {
    return state;
  }

  /** The code that has begun it. */
  Caller caller() {
    return requireNonNull(caller, "the task has not begun");
  }

  /** Whether it may do something from now on, until {@link #pause} or {@link #end}. */
  boolean begin(@Nullable ByteBuffer given, Caller by) {
    if (!state.begin()) {
      return false;
    }
    data = given == null ? NO_DATA : given;
    caller = by;
    return true;
  }

  /** Whether it may still change something; asked when it waits for nobody any more. */
  boolean mayChange() {
    return !state.isAborted() && hasTurn() && caller().mayBegin();
  }

  /** Returns unless the command was aborted. */
  void checkGoesOn() throws Refusal {
    if (state.isAborted()) {
      throw new Refusal(ScsiStatus.UNANSWERED);
    }
  }

  /** It does nothing any more, and can be started again; false if it was aborted meanwhile. */
  boolean pause() {
    comeBack();
    return state.pause();
  }

  /** Pauses it; null if it can be executed from now on. */
  @Nullable ScsiResult pausedOrAborted() {
    return pause() ? null : aborted();
  }

  /** It does nothing any more; returns the result for the initiator. */
  ScsiResult end(ScsiResult result) {
    comeBack();
    if (state.end()) {
      return result;
    }
    result.release();
    return aborted();
  }

  private void comeBack() {
    leave();
    if (isAway) {
      isAway = false;
      unit().longWrites().cameBack(this);
    }
  }

  /** A started command has ended; on a thread that must not be kept. */
  void ended(ScsiResult result) {
    caller().ended(end(result));
  }

  /** A started transfer has ended without success. */
  void ended(Transfer.Outcome outcome) {
    if (outcome instanceof Transfer.Failed(DeviceException cause)
        && cause.failure() != IoFailure.MEDIUM) {
      ended(refused(DeviceErrors.refusal(cause, this)));
    } else { // a thread finds out more
      caller().ended(pausedOrAborted());
    }
  }

  /** The result of a command that was aborted. */
  ScsiResult aborted() {
    if (refusal instanceof CheckCondition unheard && unheard.sense().key() == UNIT_ATTENTION) {
      attentions.add(unheard.sense().code()); // for the next command
    }
    return tasks.isAborted() ? tasks.end() : ScsiResult.UNANSWERED;
  }

  /** It does not run, or not on. */
  void refuse(Refusal why) {
    refusal = why;
  }

  boolean isRefused() {
    return refusal != null;
  }

  /** The result of a command that {@link #isRefused}. */
  ScsiResult refused() {
    return refused(requireNonNull(refusal));
  }

  /** The result for a reason, with sense in the format of the unit. */
  ScsiResult refused(Refusal why) {
    if (!(why instanceof CheckCondition wrong)) {
      return ScsiResult.of(why.status());
    }
    boolean descriptors = hasUnit() && unit().state().record().modes().descriptorSense();
    return ScsiResult.of(wrong.sense(), descriptors);
  }
}

package io.mirrorctl.scsi;

import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.ClientLease;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SharedRanges;
import io.mirrorctl.core.block.Transfer;
import io.mirrorctl.core.env.Invariant;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.ByteBuffer;
import java.util.Optional;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicReference;
import org.jspecify.annotations.Nullable;

/**
 * A command of one nexus, from its CDB to its result.
 *
 * <p>On its way it is counted in its {@link TaskSet}, so that aborts can wait for it, and then
 * inside the {@link LunState}, so that changes of the record can. It leaves both before its result
 * is reported.
 */
final class ScsiTask implements ScsiCommand {
  private static final System.Logger LOG = System.getLogger(ScsiTask.class.getName());

  /** Longer ones are few, and a thread for each costs little beside them. */
  private static final long LONGEST_STARTED = 128 << 10;

  private static final ByteBuffer NO_DATA = ByteBuffer.allocate(0);
  private static final byte READ_16 = (byte) 0x88;
  private static final int UNIT_ATTENTION = 0x6;
  private static final UnitAttentions NO_ATTENTIONS = new UnitAttentions();

  /** Invalid field in command information unit. */
  private static final Sense INVALID_LENGTH = new Sense(0x5, 0x0e03);

  private enum State {
    WAITING,
    RUNNING,
    /** Running, and to end as soon as it can. */
    ABORTING,
    ENDED
  }

  private final TargetNexus nexus;
  private final @Nullable UnitNexus unit;
  private final Cdb cdb;
  private final TaskSet tasks;
  private final Opcode opcode;
  private final long first;
  private final long blocks;
  private final long takes;
  private final long gives;

  /** Whether it moves too much to be carried out whole. */
  private final boolean isLong;

  /** What its nexus has yet to hear of the unit. */
  private final UnitAttentions attentions;

  /** Of the long write that this is a piece of; null if it is none. */
  private final LongWrites.@Nullable Place place;

  private final AtomicReference<State> state = new AtomicReference<>(State.WAITING);

  /** Of the unit, when that was last judged. */
  private long unitBlocks;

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

  /** Whether the other head does it itself unless this one can at once. */
  private boolean isVisit;

  /** The blocks that its data name, once these are here; null if its CDB names them. */
  private volatile @Nullable UnmapList listed;

  /**
   * @param unit null if there is none at this LUN
   */
  ScsiTask(TargetNexus nexus, @Nullable UnitNexus unit, Cdb cdb) {
    this(
        nexus,
        unit,
        cdb,
        unit == null ? nexus.strays() : unit.tasks(),
        unit == null || nexus.kind() != TargetNexus.Kind.OWN ? NO_ATTENTIONS : unit.attentions(),
        null);
  }

  private ScsiTask(
      TargetNexus nexus,
      @Nullable UnitNexus unit,
      Cdb cdb,
      TaskSet tasks,
      UnitAttentions attentions,
      LongWrites.@Nullable Place place) {
    this.nexus = nexus;
    this.unit = unit;
    this.cdb = cdb;
    this.tasks = tasks;
    this.attentions = attentions;
    this.place = place;
    Opcode row = Opcodes.UNKNOWN;
    try {
      row = Opcodes.of(cdb, unit == null ? null : unit.unit());
      row.check(cdb);
    } catch (Refusal e) {
      refusal = e;
    }
    this.opcode = row;
    this.first = row.span().first(cdb);
    this.blocks = row.span().blocks(cdb);
    long wanted = 0;
    long returned = 0;
    boolean tooMuch = false;
    if (refusal == null) {
      try {
        if (row.span() != Span.NONE) {
          checkRange();
        }
        wanted = row.takes().of(this);
        returned = row.gives().of(this);
        tooMuch = Math.max(wanted, returned) > BlockLimits.TRANSFER_BYTES;
        if (tooMuch) {
          throw new CheckCondition(Sense.inCdb(row.span().blocksAt()));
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
    UnitAttentions toTell = from == first ? attentions : NO_ATTENTIONS;
    return new ScsiTask(nexus, unit, cdb.about(from, count), tasks, toTell, at);
  }

  /**
   * A READ of no blocks at the end of this command's range, which fails if that lies outside the
   * unit. Null if this head knew the size, and has checked that.
   */
  @Nullable ScsiTask rangeProbe() {
    if (unitBlocks > 0) {
      return null;
    }
    Cdb read = new Cdb(new byte[] {READ_16}).about(first + blocks, 0);
    return new ScsiTask(nexus, unit, read, tasks, NO_ATTENTIONS, null);
  }

  /** See {@link Guest#take}; to be called before it starts. */
  void sentAt(long versionThere) {
    sentAt = versionThere;
  }

  /** Looks how large the unit is, and whether the command's range lies inside. */
  private void checkRange() throws CheckCondition {
    unitBlocks = unit().blocks();
    boolean inside = first >= 0 && first <= unitBlocks && blocks <= unitBlocks - first;
    if (unitBlocks > 0 && opcode.span() != Span.NONE && !inside) { // without blocks: not ready
      throw new CheckCondition(Sense.LBA_OUT_OF_RANGE);
    }
  }

  // ---- what the initiator wants

  TargetNexus nexus() {
    return nexus;
  }

  /** Our port by which it came. */
  TargetPort port() {
    return nexus.session().registrant().port();
  }

  /**
   * Whether there is a unit at its LUN; of the others only {@link Access#IDENTITY} gets this far.
   */
  boolean hasUnit() {
    return unit != null;
  }

  LogicalUnit unit() {
    return unitNexus().unit();
  }

  UnitNexus unitNexus() {
    Invariant.check(unit != null, "%s has no unit", opcode);
    return unit;
  }

  Opcode opcode() {
    return opcode;
  }

  Cdb cdb() {
    return cdb;
  }

  /** The first block that the CDB names. */
  long first() {
    return first;
  }

  /** How many blocks it names. */
  long blocks() {
    return blocks;
  }

  /** Whether it may be about one of the blocks from {@code from} on and before {@code end}. */
  boolean overlaps(long from, long end) {
    UnmapList list = listed;
    if (list != null) {
      return list.overlaps(from, end);
    }
    boolean isOpen = blocks == 0; // up to the unit's end
    return first < end && (isOpen || from < first + blocks);
  }

  /** How many there are from the first one to the unit's end. */
  long blocksToEnd() {
    return unitBlocks - first;
  }

  /** The first of them, as an offset in the device. */
  long offset() {
    return first * unit().blockSize();
  }

  /** Their bytes. */
  long bytes() {
    return blocks * unit().blockSize();
  }

  /** What the initiator sent, from position 0 to the limit; may be less than the CDB says. */
  ByteBuffer data() {
    return data;
  }

  @Override
  public long takes() {
    return takes;
  }

  @Override
  public boolean takesExactly() {
    return refusal == null && opcode.takes().isExact();
  }

  @Override
  public long gives() {
    return gives;
  }

  @Override
  public long piece() {
    return Math.max(takes, gives);
  }

  @Override
  public @Nullable ScsiCommand rest() {
    return null;
  }

  @Override
  public boolean modifies() {
    return refusal == null && opcode.access().changes();
  }

  @Override
  public String toString() {
    return opcode.span() == Span.NONE
        ? opcode.name()
        : "%s of %d blocks at %d".formatted(opcode.name(), blocks, first);
  }

  // ---- its way through the unit

  @Override
  public boolean start(Batch batch, @Nullable ByteBuffer given, Caller by) {
    if (refusal != null
        || opcode.starter() == null
        || blocks == 0
        || bytes() > LONGEST_STARTED
        || !hasTurn()
        || takes != (given == null ? 0 : given.remaining())
        || !begin(given, by)) {
      return false;
    }
    boolean started = false;
    try {
      Starter how = tryEnter();
      started = how != null && (how.start(this, batch) || startAtNeighbour(batch));
    } finally {
      if (!started) {
        pause();
      }
    }
    return started;
  }

  @Override
  public @Nullable ScsiResult execute(@Nullable ByteBuffer given, Caller by) {
    if (opcode.lists()) {
      listed = UnmapList.named(given == null ? NO_DATA : given);
    }
    if (hasTurn()) {
      return executeInTurn(given, by);
    }
    if (isAwaitedElsewhere()) {
      return null;
    }
    LongWrites others = unit().longWrites();
    try {
      return others.awaitTurn(this, by) ? executeInTurn(given, by) : null;
    } finally {
      others.hadTurn(this);
    }
  }

  /**
   * Whether it comes from a head that may have writes of this one. It must not wait for a long
   * write then: that may wait for a write at the other head, which waits for a long write there,
   * which waits for this command.
   */
  private boolean isAwaitedElsewhere() {
    return isVisit
        || (nexus.kind() != TargetNexus.Kind.OWN && unit().isElsewhere(unit().state().record()));
  }

  private @Nullable ScsiResult executeInTurn(@Nullable ByteBuffer given, Caller by) {
    if (!begin(given, by)) {
      return aborted();
    }
    ScsiResult result = refusal == null ? run() : refused(refusal);
    if (result != null) {
      return end(result);
    }
    return pausedOrAborted();
  }

  /** Null if the caller has to be asked again before it goes on. */
  private @Nullable ScsiResult run() {
    try {
      return opcode.access().changes()
          ? new ClientLease(this::mayChange).run(this::enterAndHandle)
          : enterAndHandle();
    } catch (ClientLease.OverException e) {
      return null;
    } catch (IOException e) {
      LOG.log(Level.DEBUG, () -> "%s: %s: %s".formatted(unit, this, e));
      return refused(DeviceErrors.refusal(e, this));
    } catch (OutOfMemoryError e) { // of buffers: others give theirs back soon
      LOG.log(Level.WARNING, () -> "%s: %s: %s".formatted(unit, this, e));
      return refused(new Refusal(ScsiStatus.BUSY));
    } catch (RuntimeException | Error e) {
      LOG.log(Level.ERROR, () -> "%s: %s".formatted(unit, this), e);
      return refused(new CheckCondition(Sense.INTERNAL_FAILURE));
    }
  }

  private @Nullable ScsiResult enterAndHandle() throws IOException {
    try {
      enter(attentions);
      if (unit != null && goesToMaster(unit().state().record())) {
        leave(); // judged again there: who changes the record must not have to wait for it here
        return new ForwardedTask(this).execute(unit().groups().proxy());
      }
      return opcode.handler().run(this);
    } catch (TooLate e) {
      return null;
    } catch (Refusal e) {
      refusal = e;
      return refused(e);
    }
  }

  /** Whether it may do something from now on, until {@link #pause} or {@link #end}. */
  private boolean begin(@Nullable ByteBuffer given, Caller by) {
    if (!tasks.enter()) {
      return false;
    }
    if (!state.compareAndSet(State.WAITING, State.RUNNING)) {
      tasks.leave();
      return false;
    }
    data = given == null ? NO_DATA : given;
    caller = by;
    return true;
  }

  private void enter(UnitAttentions attentions) throws Refusal {
    if (opcode.access() == Access.IDENTITY) {
      return;
    }
    try {
      LunRecord record = unit().state().enter();
      inside = true;
      if (isStale(record)) {
        throw new TooLate();
      }
      judge(record, attentions);
    } catch (InterruptedException e) { // only the end of a connection interrupts
      Thread.currentThread().interrupt();
      throw new Refusal(ScsiStatus.BUSY);
    }
  }

  /** The starter that begins the command; null if it has to wait. */
  private @Nullable Starter tryEnter() {
    LunRecord record = unit().state().tryEnter();
    if (record == null) {
      return null;
    }
    inside = true;
    if (isStale(record)) {
      return null;
    }
    try {
      judge(record, attentions);
      return goesToMaster(record) ? ScsiTask::startAtMaster : opcode.starter();
    } catch (Refusal e) {
      refusal = e; // reported by execute
      return null;
    }
  }

  /** Whether a reset or a preemption may have overtaken it on its way from the other head. */
  private boolean isStale(LunRecord record) {
    return sentAt != 0 && modifies() && unit().hasAbortedSince(sentAt, record);
  }

  private boolean startAtMaster(Batch batch) {
    leave(); // as in enterAndHandle
    return new ForwardedTask(this).start(unit().groups().proxy(), batch);
  }

  /** Another head does it if this one would have to wait until it gets the ranges. */
  private boolean startAtNeighbour(Batch batch) {
    MasterPath neighbour = unit().groups().neighbour();
    if (neighbour == null || nexus.kind() != TargetNexus.Kind.OWN) {
      return false;
    }
    SharedRanges ranges = unit().device().ranges();
    if (!ranges.areElsewhere(offset(), bytes())) {
      return false;
    }
    leave(); // as in enterAndHandle
    return new VisitingTask(this, ranges).start(neighbour, batch);
  }

  @Override
  public SharedRanges.Visit visit() {
    isVisit = true;
    return unit == null || opcode.starter() == null || refusal != null || blocks == 0 || !hasTurn()
        ? SharedRanges.Visit.REFUSED
        : unit.unit().device().ranges().visit(offset(), bytes(), opcode.access().changes());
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
    groups.check(record, opcode, port(), attentions);
    Admission.check(
        record, opcode.access(), unit().shape().readOnly(), nexus.session(), attentions);
    if (opcode.access().needsMedium() && !goesToMaster(record)) {
      checkRange(); // again, as the device may have been away before
      if (unitBlocks == 0) {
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
  private boolean goesToMaster(LunRecord record) throws Refusal {
    boolean goes = opcode.isForMaster() && unit().isElsewhere(record);
    if (goes && nexus.kind() != TargetNexus.Kind.OWN) {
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

  /** Whether it may go to the master, as far as other writes of this head are concerned. */
  boolean mayGo() {
    isAway = place == null && opcode.access() == Access.WRITE;
    return !isAway || unit().longWrites().mayGo(this);
  }

  private void comeBack() {
    leave();
    if (isAway) {
      isAway = false;
      unit().longWrites().cameBack(this);
    }
  }

  /** It does nothing any more, and can be started again; false if it was aborted meanwhile. */
  private boolean pause() {
    comeBack();
    boolean goesOn = state.compareAndSet(State.RUNNING, State.WAITING);
    if (!goesOn) {
      state.set(State.ENDED);
    }
    tasks.leave();
    return goesOn;
  }

  /** Pauses it; null if it can be executed from now on. */
  private @Nullable ScsiResult pausedOrAborted() {
    return pause() && !tasks.isAborted() ? null : aborted();
  }

  /** It does nothing any more; returns the result for the initiator. */
  private ScsiResult end(ScsiResult result) {
    comeBack();
    boolean aborted = state.getAndSet(State.ENDED) == State.ABORTING || tasks.isAborted();
    tasks.leave();
    if (!aborted) {
      return result;
    }
    if (result.pooled()) {
      AlignedBuffers.shared().release(result.data());
    }
    return aborted();
  }

  private ScsiResult aborted() {
    if (refusal instanceof CheckCondition unheard && unheard.sense().key() == UNIT_ATTENTION) {
      attentions.add(unheard.sense().code()); // for the next command
    }
    return tasks.isAborted() ? tasks.end() : ScsiResult.UNANSWERED;
  }

  private ScsiResult refused(Refusal why) {
    if (!(why instanceof CheckCondition wrong)) {
      return ScsiResult.of(why.status());
    }
    boolean descriptors = unit != null && unit().state().record().modes().descriptorSense();
    return new ScsiResult(
        ScsiStatus.CHECK_CONDITION, wrong.sense().encode(descriptors), null, false);
  }

  @Override
  public boolean abort() throws InterruptedException, TimeoutException {
    State before =
        state.getAndUpdate(
            now -> now == State.WAITING || now == State.ENDED ? State.ENDED : State.ABORTING);
    if (before == State.WAITING || before == State.ENDED) {
      return before == State.WAITING;
    }
    tasks.await(() -> state.get() == State.ENDED);
    return true;
  }

  // ---- for handlers

  /** Whether it may still change something; asked when it waits for nobody any more. */
  boolean mayChange() {
    return !isAborted() && hasTurn() && caller.mayBegin();
  }

  /** Whether it is not to wait for the end of a long write in the same place. */
  private boolean hasTurn() {
    return refusal != null || opcode.access() != Access.WRITE || unit().longWrites().isFree(this);
  }

  /** See {@link MasterPath.Errand#version}. */
  long version() {
    return version;
  }

  /** See {@link #piece}. */
  LongWrites.@Nullable Place place() {
    return place;
  }

  TaskSet tasks() {
    return tasks;
  }

  /** See {@link Caller#countsFor}. */
  long countsFor() {
    return caller.countsFor();
  }

  /** See {@link Caller#mayWaitFor}. */
  long mayWaitFor() {
    return caller.mayWaitFor();
  }

  /** Whether it was aborted before it began, or has ended. */
  boolean isOver() {
    return state.get() == State.ENDED || tasks.isAborted();
  }

  boolean isAborted() {
    return state.get() != State.RUNNING || tasks.isAborted();
  }

  /** A part of a long command. */
  @FunctionalInterface
  interface Piece {
    /**
     * Does it.
     *
     * @param at where it begins, in bytes from the beginning of the command's range
     */
    void run(long at, int length) throws Refusal, IOException;
  }

  /**
   * Does a long command piece by piece. In between changes of the unit's record and aborts have
   * their turn, after which the rest may be refused.
   *
   * @param longest piece, such that it is done in a second
   */
  void inPieces(long bytes, int longest, Piece piece) throws Refusal, IOException {
    for (long at = 0; at < bytes; at += longest) {
      if (at > 0) {
        leave();
        checkGoesOn();
        enter(NO_ATTENTIONS);
        if (goesToMaster(unit().state().record())) {
          throw new Refusal(ScsiStatus.BUSY); // the new one does it from the beginning
        }
      }
      piece.run(at, (int) Math.min(longest, bytes - at));
    }
  }

  /** The caller does not count on the command now, or may not. */
  private static final class TooLate extends Refusal {
    private static final long serialVersionUID = 1L;

    private TooLate() {
      super(ScsiStatus.BUSY);
    }
  }

  /** Returns unless the command was aborted. */
  void checkGoesOn() throws Refusal {
    if (isAborted()) {
      throw new Refusal(ScsiStatus.UNANSWERED);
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
              new LunRecord.Change(cause, Optional.of(nexus.session())),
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
      Thread.currentThread().interrupt();
      throw new Refusal(ScsiStatus.BUSY);
    }
  }

  /** Refuses data that ends within a block; nothing may have been done with it yet. */
  void checkWholeBlocks() throws CheckCondition {
    if (data.limit() % unit().blockSize() != 0) {
      throw new CheckCondition(INVALID_LENGTH);
    }
  }

  // ---- for starters

  /** A started command has ended; on a thread that must not be kept. */
  void ended(ScsiResult result) {
    caller.ended(end(result));
  }

  /** A started transfer has ended without success. */
  void ended(Transfer.Outcome outcome) {
    if (outcome instanceof Transfer.Failed(DeviceException cause)
        && cause.failure() != IoFailure.MEDIUM) {
      ended(refused(DeviceErrors.refusal(cause, this)));
    } else { // a thread finds out more
      caller.ended(pausedOrAborted());
    }
  }
}

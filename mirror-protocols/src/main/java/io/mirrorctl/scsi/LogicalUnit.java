package io.mirrorctl.scsi;

import static com.google.common.base.Preconditions.checkArgument;

import com.google.common.collect.ImmutableSet;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.scsi.LunNexusState.UnflushedLosses;
import io.mirrorctl.scsi.TargetPortGroupCommands.MasterChoice;
import io.mirrorctl.scsi.protocol.CheckCondition;
import io.mirrorctl.scsi.protocol.ScsiResult;
import io.mirrorctl.scsi.protocol.ScsiStatus;
import io.mirrorctl.scsi.protocol.ScsiStatusException;
import io.mirrorctl.scsi.protocol.Sense;
import io.mirrorctl.scsi.protocol.TargetPort;
import io.mirrorctl.scsi.state.LunRecord;
import io.mirrorctl.scsi.state.LunRecordAccessor;
import io.mirrorctl.scsi.state.NexusSession;
import io.mirrorctl.scsi.state.Registrant;
import io.mirrorctl.scsi.state.VolatileLunState;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicLong;
import org.jspecify.annotations.Nullable;

/**
 * A block device presented as a SCSI disk. One instance serves all nexuses of all targets in which
 * the unit is mapped.
 *
 * <p>Threading: safe to call from any thread.
 */
public final class LogicalUnit {
  private static final ImmutableSet<LunRecord.Cause> ABORTING =
      ImmutableSet.of(
          LunRecord.Cause.START, LunRecord.Cause.RESET, LunRecord.Cause.PREEMPT_AND_ABORT);

  private final BlockDevice device;
  private final LogicalUnitProperties shape;
  private final LunRecordAccessor state;
  private final PortGroups groups;
  private final PortGroupStateTracker shownGroups;
  private final MasterChoice masterWish;
  private final ScsiSanitizeWorker sanitizer;

  /**
   * The last known number of blocks. The value comes from the device when the device is available,
   * or from a report by the master head.
   */
  private final AtomicLong blocks;

  /**
   * The nexuses that logged in when the unit's size was not yet known. The initiators of these
   * nexuses may have registered the disk with a capacity of 0, and must be notified once the size
   * is known.
   */
  private final Set<LunNexusState> withoutSize = ConcurrentHashMap.newKeySet();

  private final Set<LunNexusState> nexuses = ConcurrentHashMap.newKeySet();
  private final UnflushedLosses losses;
  private final SplitWriteRangeLock longWrites;

  /**
   * The version of the LUN record that resulted from the last change that may have aborted
   * commands.
   */
  private volatile long lastAbort;

  /** Creates a unit that is served by a single head. */
  public LogicalUnit(
      BlockDevice device, LogicalUnitProperties shape, LunRecordAccessor state, Env env) {
    this(device, shape, state, PortGroups.ONE_HEAD, env);
  }

  /**
   * Creates a unit.
   *
   * @param device the backing device, which its owner closes when the unit is no longer mapped; the
   *     unit is not ready while the device's size is 0
   * @param state the state against which commands are checked
   * @param groups the port groups of the heads that serve the unit
   */
  public LogicalUnit(
      BlockDevice device,
      LogicalUnitProperties shape,
      LunRecordAccessor state,
      PortGroups groups,
      Env env) {
    checkArgument(
        shape.blockSize() % device.blockSizes().minimum() == 0,
        "%s cannot have blocks of %s bytes",
        device.name(),
        shape.blockSize());
    this.device = device;
    this.losses = new UnflushedLosses(device);
    this.shape = shape;
    this.state = state;
    this.groups = groups;
    this.blocks = new AtomicLong(device.sizeBytes() / shape.blockSize());
    this.shownGroups = new PortGroupStateTracker(groups, this, state.record(), env);
    this.masterWish = new MasterChoice(env);
    this.sanitizer = new ScsiSanitizeWorker(this, env);
    this.longWrites = new SplitWriteRangeLock(env);
    this.lastAbort = state.record().version();
    state.listen(this::raiseAttention);
    sanitizer.resume();
  }

  /**
   * Queues a unit attention for each nexus of the given target, or of all targets if the target is
   * null.
   */
  void raiseAttention(int attention, @Nullable ScsiTarget by) {
    for (LunNexusState one : nexuses) {
      if (by == null || one.nexus().target() == by) {
        one.attentions().add(attention);
      }
    }
  }

  /**
   * Queues a unit attention for each nexus, except the nexus that the given session uses. A
   * session's nexus is identified by its initiator port and target port.
   */
  void notifyAllExcept(Optional<NexusSession> but, int attention) {
    for (LunNexusState one : nexuses) {
      Registrant who = one.nexus().session().registrant();
      if (but.isEmpty() || !but.get().registrant().equals(who)) {
        one.attentions().add(attention);
      }
    }
  }

  private void raiseAttention(LunRecord old, LunRecord now) {
    if (ABORTING.contains(now.change().cause())) {
      lastAbort = now.version();
    }
    masterWish.onChange(now.change());
    // First report the port group state changes that this record change did not cause.
    shownGroups.reportChanges(old, Optional.empty());
    shownGroups.reportChanges(now, now.change().by());
    if (now.sanitizing().isPresent()) {
      sanitizer.resume(); // This head may have become the master.
    }
    for (LunNexusState one : nexuses) {
      NexusSession session = one.nexus().session();
      one.attentions().add(old, now, session);
      if (isAborted(old, now, session) || isResetElsewhere(now.change(), one.nexus())) {
        one.abortTasks(ScsiResult.of(ScsiStatus.TASK_ABORTED));
      }
    }
  }

  private static boolean isAborted(LunRecord old, LunRecord now, NexusSession session) {
    return now.change().cause() == LunRecord.Cause.PREEMPT_AND_ABORT
        && old.reservations().isRegistered(session.registrant())
        && !now.reservations().isRegistered(session.registrant())
        && !now.change().isBy(session);
  }

  /**
   * Returns whether the change is a reset that another head executed. After a reset on another
   * head, this head still has to abort the commands of the given nexus. The result is false for a
   * nexus of another head, because each head aborts the commands that it has forwarded.
   */
  private static boolean isResetElsewhere(LunRecord.Change change, DefaultNexus nexus) {
    return change.cause() == LunRecord.Cause.RESET
        && !nexus.isGuest()
        && change.by().filter(by -> by.head() != nexus.session().head()).isPresent();
  }

  /**
   * Returns whether commands may have been aborted since the given version of the LUN record. The
   * result is also true if the given version is higher than the current one, which means that the
   * earlier record was lost.
   */
  boolean hasAbortedSince(long version, LunRecord now) {
    return version < now.version() ? version < lastAbort : version > now.version();
  }

  public LogicalUnitProperties shape() {
    return shape;
  }

  BlockDevice device() {
    return device;
  }

  LunRecordAccessor state() {
    return state;
  }

  PortGroups groups() {
    return groups;
  }

  /** Returns whether the LUN record gives another head exclusive use of the medium. */
  boolean isElsewhere(LunRecord record) {
    return groups.proxy() != null && !groups.isMaster(record);
  }

  /** Returns whether several heads can serve the unit, regardless of how many do so now. */
  boolean hasHeads() {
    return !groups.equals(PortGroups.ONE_HEAD);
  }

  /** Returns the SCSI error that initiators receive when this head cannot reach the medium. */
  ScsiStatusException notReady() {
    // Another head is about to become the master, and the retry will be forwarded to it.
    if (groups.proxy() != null) {
      return new ScsiStatusException(ScsiStatus.BUSY);
    }
    return new CheckCondition(hasHeads() ? Sense.PORT_UNAVAILABLE : Sense.NOT_READY);
  }

  /** Returns the ports through which a target exposes the unit. The list covers all heads. */
  List<TargetPort> ports(String target) {
    return groups.by(state.record()).stream()
        .flatMap(group -> group.ports().stream())
        .map(port -> new TargetPort(target, port))
        .toList();
  }

  PortGroupStateTracker shownGroups() {
    return shownGroups;
  }

  MasterChoice masterWish() {
    return masterWish;
  }

  ScsiSanitizeWorker sanitizer() {
    return sanitizer;
  }

  SplitWriteRangeLock longWrites() {
    return longWrites;
  }

  int blockSize() {
    return shape.blockSize();
  }

  /**
   * Returns the device's current size in whole blocks. If the size has changed, this method also
   * notifies all nexuses.
   */
  long blocks() {
    long now = device.sizeBytes() / shape.blockSize();
    updateCapacity(now);
    return now;
  }

  /**
   * Records the number of blocks that the master head reports. This head uses the reported number
   * whenever it cannot reach the device itself.
   */
  void onMasterCapacity(long now) {
    if (blocks() == 0) {
      updateCapacity(now);
    }
  }

  private void updateCapacity(long now) {
    long before = blocks.get();
    if (now != before && now > 0 && blocks.compareAndSet(before, now) && before > 0) {
      raiseAttention(UnitAttentions.CAPACITY_CHANGED, null);
    }
    if (now > 0 && !withoutSize.isEmpty()) {
      withoutSize.forEach(nexus -> nexus.attentions().add(UnitAttentions.CAPACITY_CHANGED));
      withoutSize.clear();
    }
  }

  /** Returns the tracker for lost unflushed writes; see {@link LunNexusState#flush}. */
  UnflushedLosses losses() {
    return losses;
  }

  void joined(LunNexusState nexus) {
    // Earlier changes must not be reported to the new nexus.
    shownGroups.reportChanges(state.record(), Optional.empty());
    if (device.sizeBytes() == 0 && groups.proxy() == null) {
      withoutSize.add(nexus);
    }
    nexuses.add(nexus);
  }

  void left(LunNexusState nexus) {
    nexuses.remove(nexus);
    withoutSize.remove(nexus);
  }

  /**
   * Aborts the commands of all nexuses, and then clears all other state that a reset clears.
   *
   * @param by the nexus that requested the reset; it receives no responses to its own aborted
   *     commands
   */
  Nexus.PendingAbort reset(DefaultNexus by) {
    var ending = new ArrayList<TaskSet>();
    for (LunNexusState one : nexuses) {
      boolean own = one.nexus().equals(by);
      ending.add(
          one.abortTasks(own ? ScsiResult.UNANSWERED : ScsiResult.of(ScsiStatus.TASK_ABORTED)));
    }
    return () -> {
      for (TaskSet tasks : ending) {
        tasks.awaitIdle();
      }
      clearStateAfterReset(by);
    };
  }

  private void clearStateAfterReset(DefaultNexus by) throws InterruptedException, TimeoutException {
    try {
      LunRecord _ =
          state.change(
              new LunRecord.Change(LunRecord.Cause.RESET, Optional.of(by.session())),
              LogicalUnit::afterReset);
    } catch (ScsiStatusException e) {
      throw new TimeoutException("the device has not completed its outstanding commands");
    }
  }

  private static LunRecord afterReset(LunRecord record) {
    VolatileLunState holds = record.holds();
    return record
        .with(record.savedModes(), record.savedModes())
        .with(new VolatileLunState(Optional.empty(), ImmutableSet.of(), holds.ejected()));
  }

  @Override
  public String toString() {
    return shape.name();
  }
}

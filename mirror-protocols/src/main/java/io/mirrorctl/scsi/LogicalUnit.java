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
  private static final ImmutableSet<LunRecord.Cause> ABORTING_CAUSES =
      ImmutableSet.of(
          LunRecord.Cause.START, LunRecord.Cause.RESET, LunRecord.Cause.PREEMPT_AND_ABORT);

  private final BlockDevice device;
  private final LogicalUnitProperties properties;
  private final LunRecordAccessor state;
  private final PortGroups groups;
  private final PortGroupStateTracker groupStates;
  private final MasterChoice masterChoice;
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
  private final Set<LunNexusState> awaitingCapacity = ConcurrentHashMap.newKeySet();

  private final Set<LunNexusState> nexuses = ConcurrentHashMap.newKeySet();
  private final UnflushedLosses losses;
  private final SplitWriteRangeLock splitWriteLock;

  /** The LUN record's version after the most recent change that could abort commands. */
  private volatile long lastAbortVersion;

  /** Creates a unit that is served by a single head. */
  public LogicalUnit(
      BlockDevice device, LogicalUnitProperties properties, LunRecordAccessor state, Env env) {
    this(device, properties, state, PortGroups.SINGLE_HEAD, env);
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
      LogicalUnitProperties properties,
      LunRecordAccessor state,
      PortGroups groups,
      Env env) {
    checkArgument(
        properties.blockSize() % device.blockSizes().minimum() == 0,
        "%s cannot have blocks of %s bytes",
        device.name(),
        properties.blockSize());
    this.device = device;
    this.losses = new UnflushedLosses(device);
    this.properties = properties;
    this.state = state;
    this.groups = groups;
    this.blocks = new AtomicLong(device.sizeBytes() / properties.blockSize());
    this.groupStates = new PortGroupStateTracker(groups, this, state.record(), env);
    this.masterChoice = new MasterChoice(env);
    this.sanitizer = new ScsiSanitizeWorker(this, env);
    this.splitWriteLock = new SplitWriteRangeLock(env);
    this.lastAbortVersion = state.record().version();
    state.addListener(this::raiseAttention);
    sanitizer.resume();
  }

  /**
   * Queues a unit attention for each nexus of the given target, or of all targets if the target is
   * null.
   */
  void raiseAttention(int attention, @Nullable ScsiTarget target) {
    for (LunNexusState nexusState : nexuses) {
      if (target == null || nexusState.nexus().target() == target) {
        nexusState.attentions().add(attention);
      }
    }
  }

  /**
   * Queues a unit attention for each nexus, except the nexus that the given session uses. A
   * session's nexus is identified by its initiator port and target port.
   */
  void notifyAllExcept(Optional<NexusSession> excluded, int attention) {
    for (LunNexusState nexusState : nexuses) {
      Registrant registrant = nexusState.nexus().session().registrant();
      if (excluded.isEmpty() || !excluded.get().registrant().equals(registrant)) {
        nexusState.attentions().add(attention);
      }
    }
  }

  private void raiseAttention(LunRecord old, LunRecord current) {
    if (ABORTING_CAUSES.contains(current.change().cause())) {
      lastAbortVersion = current.version();
    }
    masterChoice.onChange(current.change());
    // First report the port group state changes that this record change did not cause.
    groupStates.reportChanges(old, Optional.empty());
    groupStates.reportChanges(current, current.change().originator());
    if (current.sanitizing().isPresent()) {
      sanitizer.resume(); // This head may have become the master.
    }
    for (LunNexusState nexusState : nexuses) {
      NexusSession session = nexusState.nexus().session();
      nexusState.attentions().add(old, current, session);
      if (isAborted(old, current, session) || isRemoteReset(current.change(), nexusState.nexus())) {
        nexusState.abortTasks(ScsiResult.of(ScsiStatus.TASK_ABORTED));
      }
    }
  }

  private static boolean isAborted(LunRecord old, LunRecord current, NexusSession session) {
    return current.change().cause() == LunRecord.Cause.PREEMPT_AND_ABORT
        && old.reservations().isRegistered(session.registrant())
        && !current.reservations().isRegistered(session.registrant())
        && !current.change().isBy(session);
  }

  /**
   * Returns whether the change is a reset that another head executed. After a reset on another
   * head, this head still has to abort the commands of the given nexus. The result is false for a
   * forwarded nexus, because the head that forwards its commands aborts them.
   */
  private static boolean isRemoteReset(LunRecord.Change change, InitiatorTargetNexus nexus) {
    return change.cause() == LunRecord.Cause.RESET
        && !nexus.isForwarded()
        && change.originator().filter(by -> by.head() != nexus.session().head()).isPresent();
  }

  /**
   * Returns whether commands may have been aborted since the given version of the LUN record. The
   * result is also true if the given version is higher than the current one. A higher version means
   * that a newer record existed and has been lost.
   */
  boolean hasAbortedSince(long version, LunRecord current) {
    return version < current.version() ? version < lastAbortVersion : version > current.version();
  }

  public LogicalUnitProperties properties() {
    return properties;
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

  /**
   * Returns whether this head must forward medium access to the master, because the LUN record
   * gives another head exclusive use of the medium.
   */
  boolean mustForwardToMaster(LunRecord record) {
    return groups.masterForwarder() != null && !groups.isMaster(record);
  }

  /** Returns whether several heads can serve the unit, regardless of how many do so now. */
  boolean isMultiHead() {
    return !groups.equals(PortGroups.SINGLE_HEAD);
  }

  /** Returns the SCSI error that initiators receive when this head cannot reach the medium. */
  ScsiStatusException notReady() {
    // Another head is about to become the master, and the retry will be forwarded to it.
    if (groups.masterForwarder() != null) {
      return new ScsiStatusException(ScsiStatus.BUSY);
    }
    return new CheckCondition(isMultiHead() ? Sense.PORT_UNAVAILABLE : Sense.NOT_READY);
  }

  /** Returns the ports through which a target exposes the unit. The list covers all heads. */
  List<TargetPort> ports(String target) {
    return groups.groupsFor(state.record()).stream()
        .flatMap(group -> group.ports().stream())
        .map(port -> new TargetPort(target, port))
        .toList();
  }

  PortGroupStateTracker groupStates() {
    return groupStates;
  }

  MasterChoice masterChoice() {
    return masterChoice;
  }

  ScsiSanitizeWorker sanitizer() {
    return sanitizer;
  }

  SplitWriteRangeLock splitWriteLock() {
    return splitWriteLock;
  }

  int blockSize() {
    return properties.blockSize();
  }

  /**
   * Returns the device's current size in whole blocks. If the size has changed, this method also
   * notifies all nexuses.
   */
  long blocks() {
    long current = device.sizeBytes() / properties.blockSize();
    updateCapacity(current);
    return current;
  }

  /**
   * Records the number of blocks that the master head reports. This head uses the reported number
   * whenever it cannot reach the device itself.
   */
  void onMasterCapacity(long current) {
    if (blocks() == 0) {
      updateCapacity(current);
    }
  }

  private void updateCapacity(long current) {
    long before = blocks.get();
    if (current != before && current > 0 && blocks.compareAndSet(before, current) && before > 0) {
      raiseAttention(UnitAttentions.CAPACITY_CHANGED, null);
    }
    if (current > 0 && !awaitingCapacity.isEmpty()) {
      awaitingCapacity.forEach(nexus -> nexus.attentions().add(UnitAttentions.CAPACITY_CHANGED));
      awaitingCapacity.clear();
    }
  }

  /** Returns the tracker for lost unflushed writes; see {@link LunNexusState#flush}. */
  UnflushedLosses losses() {
    return losses;
  }

  void addNexus(LunNexusState nexus) {
    // Earlier changes must not be reported to the new nexus.
    groupStates.reportChanges(state.record(), Optional.empty());
    if (device.sizeBytes() == 0 && groups.masterForwarder() == null) {
      awaitingCapacity.add(nexus);
    }
    nexuses.add(nexus);
  }

  void removeNexus(LunNexusState nexus) {
    nexuses.remove(nexus);
    awaitingCapacity.remove(nexus);
  }

  /**
   * Aborts the commands of all nexuses, and then clears all other state that a reset clears.
   *
   * @param requester the nexus that requested the reset; it receives no responses to its own
   *     aborted commands
   */
  Nexus.PendingAbort reset(InitiatorTargetNexus requester) {
    var abortedSets = new ArrayList<TaskSet>();
    for (LunNexusState nexusState : nexuses) {
      boolean own = nexusState.nexus().equals(requester);
      abortedSets.add(
          nexusState.abortTasks(
              own ? ScsiResult.UNANSWERED : ScsiResult.of(ScsiStatus.TASK_ABORTED)));
    }
    return () -> {
      for (TaskSet tasks : abortedSets) {
        tasks.awaitIdle();
      }
      clearStateAfterReset(requester);
    };
  }

  private void clearStateAfterReset(InitiatorTargetNexus requester)
      throws InterruptedException, TimeoutException {
    try {
      LunRecord _ =
          state.change(
              new LunRecord.Change(LunRecord.Cause.RESET, Optional.of(requester.session())),
              LogicalUnit::afterReset);
    } catch (ScsiStatusException e) {
      throw new TimeoutException("the device has not completed its outstanding commands");
    }
  }

  private static LunRecord afterReset(LunRecord record) {
    VolatileLunState holds = record.volatileState();
    return record
        .with(record.savedModes(), record.savedModes())
        .with(new VolatileLunState(Optional.empty(), ImmutableSet.of(), holds.ejected()));
  }

  @Override
  public String toString() {
    return properties.name();
  }
}

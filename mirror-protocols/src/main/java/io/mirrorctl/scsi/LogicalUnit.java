package io.mirrorctl.scsi;

import static com.google.common.base.Preconditions.checkArgument;

import com.google.common.collect.ImmutableSet;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.scsi.TargetPortGroups.MasterWish;
import io.mirrorctl.scsi.UnitNexus.UnflushedLosses;
import io.mirrorctl.scsi.protocol.CheckCondition;
import io.mirrorctl.scsi.protocol.Refusal;
import io.mirrorctl.scsi.protocol.ScsiResult;
import io.mirrorctl.scsi.protocol.ScsiStatus;
import io.mirrorctl.scsi.protocol.Sense;
import io.mirrorctl.scsi.protocol.TargetPort;
import io.mirrorctl.scsi.state.LunRecord;
import io.mirrorctl.scsi.state.LunState;
import io.mirrorctl.scsi.state.NexusSession;
import io.mirrorctl.scsi.state.Registrant;
import io.mirrorctl.scsi.state.SessionHolds;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicLong;
import org.jspecify.annotations.Nullable;

/**
 * A block device as a SCSI disk, for all nexuses of all targets that it is mapped in.
 *
 * <p>Threading: safe from any thread.
 */
public final class LogicalUnit {
  private static final ImmutableSet<LunRecord.Cause> ABORTING =
      ImmutableSet.of(
          LunRecord.Cause.START, LunRecord.Cause.RESET, LunRecord.Cause.PREEMPT_AND_ABORT);

  private final BlockDevice device;
  private final UnitShape shape;
  private final LunState state;
  private final PortGroups groups;
  private final ShownGroups shownGroups;
  private final MasterWish masterWish;
  private final Sanitizer sanitizer;

  /** As last seen while the device was there, or heard from the master. */
  private final AtomicLong blocks;

  /** Nexuses that joined while the unit had no size, and may have made a disk without one. */
  private final Set<UnitNexus> withoutSize = ConcurrentHashMap.newKeySet();

  private final Set<UnitNexus> nexuses = ConcurrentHashMap.newKeySet();
  private final UnflushedLosses losses;
  private final LongWrites longWrites;

  /** The last version of the record that may have aborted commands. */
  private volatile long lastAbort;

  /** A unit that has one head. */
  public LogicalUnit(BlockDevice device, UnitShape shape, LunState state, Env env) {
    this(device, shape, state, PortGroups.ONE_HEAD, env);
  }

  /**
   * @param device is closed by its owner when the unit is not mapped any more; while its size is 0
   *     the unit is not ready
   * @param state by which commands are judged
   * @param groups of the heads that serve it
   */
  public LogicalUnit(
      BlockDevice device, UnitShape shape, LunState state, PortGroups groups, Env env) {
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
    this.shownGroups = new ShownGroups(groups, this, state.record(), env);
    this.masterWish = new MasterWish(env);
    this.sanitizer = new Sanitizer(this, env);
    this.longWrites = new LongWrites(env);
    this.lastAbort = state.record().version();
    state.listen(this::tell);
    sanitizer.goOn();
  }

  /** Queues a unit attention for each nexus of a target or, if null, of all targets. */
  void tell(int attention, @Nullable ScsiTarget by) {
    for (UnitNexus one : nexuses) {
      if (by == null || one.nexus().target() == by) {
        one.attentions().add(attention);
      }
    }
  }

  /** Queues a unit attention for each nexus, except that of a session's ports. */
  void tellAllBut(Optional<NexusSession> but, int attention) {
    for (UnitNexus one : nexuses) {
      Registrant who = one.nexus().session().registrant();
      if (but.isEmpty() || !but.get().registrant().equals(who)) {
        one.attentions().add(attention);
      }
    }
  }

  private void tell(LunRecord old, LunRecord now) {
    if (ABORTING.contains(now.change().cause())) {
      lastAbort = now.version();
    }
    masterWish.heard(now.change());
    shownGroups.look(old, Optional.empty()); // what has nothing to do with this change
    shownGroups.look(now, now.change().by());
    if (now.sanitizing().isPresent()) {
      sanitizer.goOn(); // this head may be the master since
    }
    for (UnitNexus one : nexuses) {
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
   * Whether another head has been asked for a reset, which has ended the commands there alone. The
   * head of each session ends those of its guests.
   */
  private static boolean isResetElsewhere(LunRecord.Change change, TargetNexus nexus) {
    return change.cause() == LunRecord.Cause.RESET
        && !nexus.isGuest()
        && change.by().filter(by -> by.head() != nexus.session().head()).isPresent();
  }

  /**
   * Whether commands may have been aborted since a version of the record. A higher one than today's
   * is of a record that was lost.
   */
  boolean hasAbortedSince(long version, LunRecord now) {
    return version < now.version() ? version < lastAbort : version > now.version();
  }

  public UnitShape shape() {
    return shape;
  }

  BlockDevice device() {
    return device;
  }

  LunState state() {
    return state;
  }

  PortGroups groups() {
    return groups;
  }

  /** Whether another head alone uses the medium, by a record. */
  boolean isElsewhere(LunRecord record) {
    return groups.proxy() != null && !groups.isMaster(record);
  }

  /** Whether several heads can serve it, however many there are now. */
  boolean hasHeads() {
    return !groups.equals(PortGroups.ONE_HEAD);
  }

  /** What initiators get when this head does not reach the medium. */
  Refusal notReady() {
    if (groups.proxy() != null) { // another head is about to be the master, and will be asked
      return new Refusal(ScsiStatus.BUSY);
    }
    return new CheckCondition(hasHeads() ? Sense.PORT_UNAVAILABLE : Sense.NOT_READY);
  }

  /** The ports of all heads by which a target shows it. */
  List<TargetPort> ports(String target) {
    return groups.by(state.record()).stream()
        .flatMap(group -> group.ports().stream())
        .map(port -> new TargetPort(target, port))
        .toList();
  }

  ShownGroups shownGroups() {
    return shownGroups;
  }

  MasterWish masterWish() {
    return masterWish;
  }

  Sanitizer sanitizer() {
    return sanitizer;
  }

  LongWrites longWrites() {
    return longWrites;
  }

  int blockSize() {
    return shape.blockSize();
  }

  /** How many whole blocks the device has now; all nexuses hear of it if that is news. */
  long blocks() {
    long now = device.sizeBytes() / shape.blockSize();
    knowBlocks(now);
    return now;
  }

  /** The master says how many there are, which counts while this head does not reach the device. */
  void heardBlocks(long now) {
    if (blocks() == 0) {
      knowBlocks(now);
    }
  }

  private void knowBlocks(long now) {
    long before = blocks.get();
    if (now != before && now > 0 && blocks.compareAndSet(before, now) && before > 0) {
      tell(UnitAttentions.CAPACITY_CHANGED, null);
    }
    if (now > 0 && !withoutSize.isEmpty()) {
      withoutSize.forEach(nexus -> nexus.attentions().add(UnitAttentions.CAPACITY_CHANGED));
      withoutSize.clear();
    }
  }

  /** See {@link UnitNexus#flush}. */
  UnflushedLosses losses() {
    return losses;
  }

  void joined(UnitNexus nexus) {
    shownGroups.look(state.record(), Optional.empty()); // what was before is no news to it
    if (device.sizeBytes() == 0 && groups.proxy() == null) {
      withoutSize.add(nexus);
    }
    nexuses.add(nexus);
  }

  void left(UnitNexus nexus) {
    nexuses.remove(nexus);
    withoutSize.remove(nexus);
  }

  /**
   * Ends the commands of all nexuses, and then everything else that a reset ends.
   *
   * @param by the nexus that asked for the reset; it hears nothing more of its own commands
   */
  Nexus.Ending reset(TargetNexus by) {
    var ending = new ArrayList<TaskSet>();
    for (UnitNexus one : nexuses) {
      boolean own = one.nexus().equals(by);
      ending.add(
          one.abortTasks(own ? ScsiResult.UNANSWERED : ScsiResult.of(ScsiStatus.TASK_ABORTED)));
    }
    return () -> {
      for (TaskSet tasks : ending) {
        tasks.awaitIdle();
      }
      endHolds(by);
    };
  }

  private void endHolds(TargetNexus by) throws InterruptedException, TimeoutException {
    try {
      LunRecord _ =
          state.change(
              new LunRecord.Change(LunRecord.Cause.RESET, Optional.of(by.session())),
              LogicalUnit::afterReset);
    } catch (Refusal e) {
      throw new TimeoutException("the device has not completed its outstanding commands");
    }
  }

  private static LunRecord afterReset(LunRecord record) {
    SessionHolds holds = record.holds();
    return record
        .with(record.savedModes(), record.savedModes())
        .with(new SessionHolds(Optional.empty(), ImmutableSet.of(), holds.ejected()));
  }

  @Override
  public String toString() {
    return shape.name();
  }
}

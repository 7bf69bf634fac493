package io.mirrorctl.core.array.internal.lifecycle;

import io.mirrorctl.core.array.ArrayException;
import static com.google.common.collect.ImmutableMap.toImmutableMap;

import com.google.common.collect.ImmutableList;
import com.google.common.io.Closer;
import io.mirrorctl.core.array.ArrayEvent;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.internal.assembly.ArrayAssemblyWarnings;
import io.mirrorctl.core.array.internal.assembly.AssembledArrayState;
import io.mirrorctl.core.array.internal.assembly.AssemblyPlan;
import io.mirrorctl.core.array.internal.assembly.MissingMembers;
import io.mirrorctl.core.array.internal.atomic.AtomicWriteCrashRecovery;
import io.mirrorctl.core.array.internal.integrity.ArrayChecksumManager;
import io.mirrorctl.core.array.internal.io.ArrayIoHalter;
import io.mirrorctl.core.array.internal.io.MemberWriteDispatcher;
import io.mirrorctl.core.array.internal.management.PendingMemberChange;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.membership.MemberIoQuiesceGate;
import io.mirrorctl.core.array.internal.membership.MemberSet;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.array.internal.membership.UnresponsiveDiskPolicy;
import io.mirrorctl.core.array.internal.metadata.DiskIdentityMonitor;
import io.mirrorctl.core.array.internal.metadata.MetadataAreaLocator;
import io.mirrorctl.core.array.internal.ownership.OwnershipClaimManager;
import io.mirrorctl.core.array.internal.ownership.SharedDiskVerifier;
import io.mirrorctl.core.bitmap.WriteIntentBitmap;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.ArrayOwnerIdentity;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.ChecksumCodec;
import io.mirrorctl.core.format.Superblock;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.Consumer;
import java.util.function.LongSupplier;

/**
 * Manages this node's use of an array, from start to stop. The ownership record of a clustered
 * array is written before anything else is written to the members. After the array has stopped,
 * this node writes nothing more to the members.
 *
 * <p>Threading: {@link #begin} must be called first; the other methods may be called from any
 * thread.
 */
public final class ArrayLifecycle {
  private static final System.Logger LOG = System.getLogger(ArrayLifecycle.class.getName());

  private final String name;
  private final UUID uuid;
  private final BitmapKind kind;
  private final MemberIoQuiesceGate gate;
  private final ArrayIoHalter halt;
  private final MemberWriteDispatcher writes;
  private final MetadataAreaLocator areas;
  private final DiskIdentityMonitor expected;
  private final PendingMemberChange proposed;
  private final Consumer<ArrayEvent> events;
  private final Env env;
  private final ArrayChecksumManager checksums;
  private final ArrayStartupMetadataWriter start;
  private final ArrayShutdownMetadataWriter stop;
  private final MemberSetManager members;
  private final ClusterPort cluster;
  private final ArrayOptions options;
  private final AtomicWriteCrashRecovery replay;
  private final PeriodicArrayMaintenance daemon;
  private final UnresponsiveDiskPolicy silent;
  private final LongSupplier clientRequests;
  private long requests;

  /** Whether clients made requests between the last two disk checks. */
  private boolean isBusy;

  private final Optional<OwnershipClaimManager> claims;
  private volatile ArrayAssemblyWarnings notices;
  private final ReentrantLock ending = new ReentrantLock();
  private final Runnable afterCleanStop;
  private boolean ended;
  private volatile boolean keptAll;
  private volatile boolean isOverruled;

  public ArrayLifecycle(
      String name,
      UUID uuid,
      BitmapKind kind,
      ArrayOptions options,
      MemberSetManager members,
      MemberIoQuiesceGate gate,
      ArrayIoHalter halt,
      MemberWriteDispatcher writes,
      WriteIntentBitmap bitmap,
      MetadataAreaLocator areas,
      DiskIdentityMonitor expected,
      PendingMemberChange proposed,
      Consumer<ArrayEvent> events,
      ClusterPort cluster,
      Env env,
      AssembledArrayState assembly,
      ArrayChecksumManager checksums,
      AtomicWriteCrashRecovery replay,
      ArrayStartupMetadataWriter start,
      ArrayShutdownMetadataWriter stop,
      Runnable afterCleanStop,
      UnresponsiveDiskPolicy silent,
      LongSupplier clientRequests) {
    this.name = name;
    this.uuid = uuid;
    this.kind = kind;
    this.gate = gate;
    this.halt = halt;
    this.writes = writes;
    this.areas = areas;
    this.expected = expected;
    this.proposed = proposed;
    this.events = events;
    this.env = env;
    this.members = members;
    this.cluster = cluster;
    this.options = options;
    this.checksums = checksums;
    this.replay = replay;
    this.stop = stop;
    this.start = start;
    this.afterCleanStop = afterCleanStop;
    this.silent = silent;
    this.clientRequests = clientRequests;
    this.notices = new ArrayAssemblyWarnings(assembly.notices(), assembly.members());
    this.daemon = new PeriodicArrayMaintenance(this::checkDisks, bitmap, this::tick, env);
    this.claims = claims();
  }

  private Optional<OwnershipClaimManager> claims() {
    if (kind != BitmapKind.CLUSTERED || options.readOnly()) {
      return Optional.empty();
    }
    Optional<ClusterPort.Claimant> claimant =
        cluster.isShared()
            ? cluster.claimant()
            : options.claimedBy().map(node -> new StandaloneClaimant(node, env, this::halt));
    return claimant.map(
        of -> new OwnershipClaimManager(uuid, members, areas, expected, cluster, env, of));
  }

  /**
   * Halts the array on a standalone node. In a cluster, the cluster layer halts it instead.
   */
  private void halt(String reason) {
    halt.run(reason);
    events.accept(new ArrayEvent.Overruled(reason));
  }

  /**
   * Stops all I/O, like {@link #overruled}, because another cluster or node has changed the array's
   * members. The ownership records on the disks identify the cluster or node that made the change.
   */
  public void changedByOtherOwner(String reason) {
    claims.ifPresent(OwnershipClaimManager::checkNow);
    if (claims.filter(OwnershipClaimManager::isOverruled).isEmpty()) {
      overruled(reason);
    }
  }

  /**
   * Stops all I/O because this node no longer owns the array's disks. All requests fail, and
   * nothing more is written.
   */
  public void overruled(String reason) {
    if (isOverruled) {
      return;
    }
    isOverruled = true;
    cluster.claimant().ifPresentOrElse(node -> node.overruled(reason), () -> halt(reason));
  }

  /**
   * Checks the member disks. While clients are idle, only the disks that have been reported as
   * unreachable are checked.
   */
  private void checkDisks() {
    silent.poll();
    long now = clientRequests.getAsLong();
    isBusy = now != requests;
    if (!isBusy) {
      return;
    }
    requests = now;
    var how =
        cluster.isShared()
            ? DiskIdentityMonitor.CheckLevel.PATIENT
            : DiskIdentityMonitor.CheckLevel.BRIEF;
    for (MirrorLeg leg : members.current().receiving()) {
      try {
        expected.check(leg, how);
      } catch (DeviceException e) {
        LOG.log(Level.DEBUG, "{0} has failed: {1}", leg.member(), e.getMessage());
      }
    }
  }

  /**
   * Prepares the array for clients.
   *
   * @throws ArrayException if another owner is using the array
   */
  public void begin(AssembledArrayState assembly) throws IOException {
    boolean count = assembly.plan().keepsChecksums();
    if (options.readOnly()) {
      var _ = checksums.begin(checksums.find(count), count);
      loadDamage();
      finishAtomicWrites(assembly);
      return;
    }
    refuseStale(assembly.plan());
    if (claims.isPresent()) {
      claim(claims.get());
    }
    boolean begun = false;
    try {
      // Start renewing the ownership records now, because a hung disk can delay the remaining
      // steps.
      claims.ifPresent(OwnershipClaimManager::begin);
      Optional<ChecksumCodec.Label> label = checksums.find(count);
      recordStart();
      start.run(assembly);
      notices = notices.and(checksums.begin(label, count));
      loadDamage();
      finishAtomicWrites(assembly);
      daemon.start();
      begun = true;
    } finally {
      if (!begun) {
        daemon.close();
        claims.ifPresent(OwnershipClaimManager::release);
      }
    }
  }

  private void refuseStale(AssemblyPlan plan) throws IOException {
    if (!cluster.otherSlots().isEmpty() || (options.run() && options.force())) {
      return;
    }
    Map<String, Superblock> disks = new LinkedHashMap<>();
    for (MirrorLeg leg : members.current().inSync()) {
      disks.put(leg.member().disk(), leg.member().superblock());
    }
    Map<UUID, Long> eventCounts =
        members.current().legs().stream()
            .map(MirrorLeg::member)
            .collect(toImmutableMap(Member::uuid, member -> member.superblock().events()));
    boolean membersMissing = !MissingMembers.of(plan.placed(), plan.freshest()).numbers().isEmpty();
    cluster.refuseStale(new ClusterPort.AvailableDisks(eventCounts, disks, membersMissing));
  }

  /**
   * Records in the cluster that the array has started. The first node to start the array stores the
   * member list in the cluster, and only then writes the superblocks with a higher event count. In
   * the opposite order, a crash between the two steps would leave an outdated member list in the
   * cluster. The outdated list could allow the array to start from a disk that the superblocks had
   * already dropped.
   */
  private void recordStart() throws IOException {
    MemberSet set = members.current();
    boolean alone = cluster.otherSlots().isEmpty();
    MemberSet started = alone ? set.withEvents(set.events() + 1) : set;
    cluster.recordStart(started.inSyncMembers());
  }

  private void claim(OwnershipClaimManager own) throws IOException {
    boolean alone = cluster.otherSlots().isEmpty();
    if (!alone) {
      new SharedDiskVerifier(uuid, members, areas, cluster, env).check();
    }
    List<String> told = own.take(alone, options.force());
    notices = notices.and(told);
  }

  private void loadDamage() throws IOException {
    if (checksums.kept().isPresent()) {
      checksums.damage().refresh();
    }
  }

  private void tick() throws IOException {
    checksums.work().tick(isBusy);
    checksums.damage().tick();
  }

  private void finishAtomicWrites(AssembledArrayState assembly) throws IOException {
    replay.run(assembly.plan().keepsRedo());
    notices = notices.and(replay.notices());
  }

  /** Returns the array's startup notices that still apply. */
  public ImmutableList<String> notices() {
    return notices.at(members.current());
  }

  /**
   * Records that this node has taken over a dead node's slot and is responsible for the dead node's
   * unfinished work.
   */
  public void adopted(int slot) {
    claims.ifPresent(own -> own.adopted(slot));
  }

  /**
   * Notifies the array that another node is joining. The joining node checks whether both nodes use
   * the same disks.
   */
  public void expecting() {
    claims.ifPresent(OwnershipClaimManager::renewFrequently);
  }

  /**
   * Performs the last metadata updates and closes the disks. Only the first call has an effect. A
   * pending interrupt is deferred until the disks are closed.
   */
  public void end() throws IOException {
    ending.lock();
    try {
      if (ended) {
        return;
      }
      ended = true;
      boolean interrupted = Thread.interrupted();
      daemon.close();
      proposed.release(); // No client is left, and the following steps wait for all writes.
      try {
        boolean isOurs =
            !isOverruled && claims.filter(OwnershipClaimManager::isOverruled).isEmpty();
        if (!options.readOnly() && isOurs) {
          stop.run();
          afterCleanStop.run();
          keptAll = !writes.isDoubtful() && !writes.hasLost();
        }
      } finally {
        try {
          leave();
        } finally {
          if (interrupted) {
            Thread.currentThread().interrupt();
          }
        }
      }
    } finally {
      ending.unlock();
    }
  }

  private void leave() throws IOException {
    try {
      gate.close();
      proposed.close();
      claims.ifPresent(OwnershipClaimManager::release);
      events.accept(new ArrayEvent.Stopped());
    } finally {
      closeDevices();
    }
  }

  private void closeDevices() throws IOException {
    try (Closer closer = Closer.create()) {
      // A Closer closes in reverse order.
      for (MirrorLeg leg : members.current().legs().reversed()) {
        closer.register(leg.member()::close);
      }
    } catch (IOException e) {
      throw new DeviceException(IoFailure.OTHER, "closing " + name + ": " + e.getMessage(), e);
    }
  }

  /** Returns whether the array has stopped with all client writes on stable storage. */
  public boolean stoppedDurably() {
    return keptAll;
  }

  /** The identity that a standalone node records as the owner when it uses a clustered array. */
  private static final class StandaloneClaimant implements ClusterPort.Claimant {
    private final ArrayOwnerIdentity owner;
    private final Consumer<String> overruled;

    StandaloneClaimant(String node, Env env, Consumer<String> overruled) {
      this.owner = ArrayOwnerIdentity.alone(env.randomUuid(), node);
      this.overruled = overruled;
    }

    @Override
    public ArrayOwnerIdentity owner() {
      return owner;
    }

    @Override
    public long epoch() {
      return 0;
    }

    @Override
    public void overruled(String reason) {
      overruled.accept(reason);
    }
  }
}

package io.mirrorctl.core.array.internal.lifecycle;

import static com.google.common.collect.ImmutableMap.toImmutableMap;

import com.google.common.collect.ImmutableList;
import com.google.common.io.Closer;
import io.mirrorctl.core.array.ArrayEvent;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.internal.assembly.ArrayAssemblyWarnings;
import io.mirrorctl.core.array.internal.assembly.AssembledArrayState;
import io.mirrorctl.core.array.internal.assembly.AssemblyPlan;
import io.mirrorctl.core.array.internal.atomic.AtomicWriteCrashRecovery;
import io.mirrorctl.core.array.internal.integrity.ArrayChecksumManager;
import io.mirrorctl.core.array.internal.io.ArrayIoHalter;
import io.mirrorctl.core.array.internal.io.IoLayer;
import io.mirrorctl.core.array.internal.io.MemberWriteDispatcher;
import io.mirrorctl.core.array.internal.management.PendingMemberChange;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.membership.ArrayContext;
import io.mirrorctl.core.array.internal.membership.MemberIoQuiesceGate;
import io.mirrorctl.core.array.internal.membership.MemberSet;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.array.internal.membership.MembershipLayer;
import io.mirrorctl.core.array.internal.membership.UnresponsiveDiskPolicy;
import io.mirrorctl.core.array.internal.metadata.DiskIdentityMonitor;
import io.mirrorctl.core.array.internal.metadata.MetadataAreaLocator;
import io.mirrorctl.core.array.internal.metadata.MetadataLayer;
import io.mirrorctl.core.array.internal.ownership.ClonedDiskDetector;
import io.mirrorctl.core.array.internal.ownership.OwnershipClaimManager;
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
 * <p>Threading: {@link #start} must be called first; the other methods may be called from any
 * thread.
 */
public final class ArrayLifecycle {
  private static final System.Logger LOG = System.getLogger(ArrayLifecycle.class.getName());

  private final String name;
  private final UUID uuid;
  private final BitmapKind kind;
  private final MemberIoQuiesceGate gate;
  private final ArrayIoHalter halter;
  private final MemberWriteDispatcher writes;
  private final MetadataAreaLocator areas;
  private final DiskIdentityMonitor identityMonitor;
  private final PendingMemberChange pendingChange;
  private final Consumer<ArrayEvent> events;
  private final Env env;
  private final ArrayChecksumManager checksums;
  private final ArrayStartupMetadataWriter startupWriter;
  private final ArrayShutdownMetadataWriter shutdownWriter;
  private final MemberSetManager members;
  private final ClusterPort cluster;
  private final ArrayOptions options;
  private final AtomicWriteCrashRecovery atomicRecovery;
  private final PeriodicArrayMaintenance maintenance;
  private final UnresponsiveDiskPolicy unresponsivePolicy;
  private final LongSupplier clientRequests;
  private long lastRequestCount;

  /** Whether clients made requests between the last two disk checks. */
  private boolean isBusy;

  private final Optional<OwnershipClaimManager> claims;
  private volatile ArrayAssemblyWarnings notices;
  private final ReentrantLock stopLock = new ReentrantLock();
  private final Runnable afterCleanStop;
  private boolean stopped;
  private volatile boolean stoppedDurably;
  private volatile boolean ownershipLost;

  ArrayLifecycle(
      ArrayContext context,
      MembershipLayer membership,
      IoLayer io,
      MetadataLayer metadata,
      AssembledArrayState assembly,
      ArrayChecksumManager checksums,
      AtomicWriteCrashRecovery atomicRecovery,
      PendingMemberChange pendingChange,
      ArrayShutdownMetadataWriter shutdownWriter,
      Runnable afterCleanStop,
      LongSupplier clientRequests) {
    this.name = context.name();
    this.uuid = context.uuid();
    this.kind = context.kind();
    this.gate = membership.gate();
    this.halter = io.halter();
    this.writes = io.writes();
    this.areas = metadata.areas();
    this.identityMonitor = metadata.identityMonitor();
    this.pendingChange = pendingChange;
    this.events = context.events();
    this.env = context.env();
    this.members = membership.members();
    this.cluster = context.cluster();
    this.options = context.options();
    this.checksums = checksums;
    this.atomicRecovery = atomicRecovery;
    this.shutdownWriter = shutdownWriter;
    this.startupWriter =
        new ArrayStartupMetadataWriter(
            kind,
            options,
            members,
            writes,
            metadata.bitmap(),
            metadata.storage(),
            metadata.superblocks(),
            cluster,
            env);
    this.afterCleanStop = afterCleanStop;
    this.unresponsivePolicy = membership.unresponsivePolicy();
    this.clientRequests = clientRequests;
    this.notices = new ArrayAssemblyWarnings(assembly.notices(), assembly.members());
    this.maintenance =
        new PeriodicArrayMaintenance(this::checkDisks, metadata.bitmap(), this::tick, env);
    this.claims = createClaimManager();
  }

  private Optional<OwnershipClaimManager> createClaimManager() {
    if (kind != BitmapKind.CLUSTERED || options.readOnly()) {
      return Optional.empty();
    }
    Optional<ClusterPort.Claimant> claimant =
        cluster.isShared()
            ? cluster.claimant()
            : options.claimedBy().map(node -> new StandaloneClaimant(node, env, this::halt));
    return claimant.map(
        of -> new OwnershipClaimManager(uuid, members, areas, identityMonitor, cluster, env, of));
  }

  /**
   * Halts the array on a standalone node. In a cluster, the cluster layer halts the array instead.
   */
  private void halt(String reason) {
    halter.halt(reason);
    events.accept(new ArrayEvent.Overruled(reason));
  }

  /**
   * Stops all I/O because another cluster or node has changed the array's members. The effect on
   * I/O is the same as that of {@link #overruled}. The ownership records on the disks identify the
   * cluster or node that made the change.
   */
  public void onChangedByOtherOwner(String reason) {
    claims.ifPresent(OwnershipClaimManager::checkNow);
    if (claims.filter(OwnershipClaimManager::isOwnershipLost).isEmpty()) {
      overruled(reason);
    }
  }

  /**
   * Stops all I/O because this node no longer owns the array's disks. All requests fail, and
   * nothing more is written.
   */
  public void overruled(String reason) {
    if (ownershipLost) {
      return;
    }
    ownershipLost = true;
    cluster.claimant().ifPresentOrElse(node -> node.overruled(reason), () -> halt(reason));
  }

  /**
   * Checks the member disks. While clients are idle, only the disks that have been reported as
   * unreachable are checked.
   */
  private void checkDisks() {
    unresponsivePolicy.poll();
    if (members.hasRecordingFailed()) {
      retryRecording();
    }
    long now = clientRequests.getAsLong();
    isBusy = now != lastRequestCount;
    if (!isBusy) {
      return;
    }
    lastRequestCount = now;
    var checkLevel =
        cluster.isShared()
            ? DiskIdentityMonitor.CheckLevel.FULL_WITH_GRACE
            : DiskIdentityMonitor.CheckLevel.BRIEF;
    for (MirrorLeg leg : members.current().writable()) {
      try {
        identityMonitor.check(leg, checkLevel);
      } catch (DeviceException e) {
        LOG.log(Level.DEBUG, "{0} has failed: {1}", leg.member(), e.getMessage());
      }
    }
  }

  /** Otherwise, an idle array would list a failed member as in sync until the next write. */
  private void retryRecording() {
    try {
      // Without a bitmap, the superblock write has no such check.
      for (MirrorLeg leg : members.current().notFaulty()) {
        if (!members.isFailing(leg.member())) {
          identityMonitor.check(leg);
        }
      }
      members.recordRemainingFailures();
    } catch (DeviceException e) {
      LOG.log(Level.DEBUG, "cannot record a failure yet: {0}", e.getMessage());
    }
  }

  /**
   * Prepares the array for clients.
   *
   * @throws ArrayException if another owner is using the array
   */
  public void start(AssembledArrayState assembly) throws IOException {
    boolean checksumsMaintained = assembly.plan().keepsChecksums();
    if (options.readOnly()) {
      unresponsivePolicy.enable();
      var _ =
          checksums.activate(
              checksums.readLabelAtAssembly(checksumsMaintained), checksumsMaintained);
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
      claims.ifPresent(OwnershipClaimManager::startRenewing);
      Optional<ChecksumCodec.Label> label = checksums.readLabelAtAssembly(checksumsMaintained);
      recordStart();
      // Failing a member writes the superblocks. Any earlier, that write would bypass the checks
      // above, clear the checksum flag, and possibly leave the cause of the failure unrecorded.
      unresponsivePolicy.enable();
      startupWriter.run(assembly);
      notices = notices.plus(checksums.activate(label, checksumsMaintained));
      loadDamage();
      finishAtomicWrites(assembly);
      unresponsivePolicy.failAbandonedSpares();
      maintenance.start();
      begun = true;
    } finally {
      if (!begun) {
        maintenance.close();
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
    boolean membersMissing = !plan.missingNumbers().isEmpty();
    cluster.refuseStale(new ClusterPort.AvailableDisks(eventCounts, disks, membersMissing));
  }

  /**
   * Records in the cluster that the array has started. The first node to start the array stores the
   * member list in the cluster. That node raises the event count in the superblocks only after it
   * has stored the list. If the order were reversed, a crash between the two steps would leave an
   * outdated member list in the cluster. The outdated list could allow the array to start from a
   * disk that the superblocks no longer list as a member.
   */
  private void recordStart() throws IOException {
    MemberSet set = members.current();
    boolean alone = cluster.otherSlots().isEmpty();
    MemberSet started = alone ? set.withEvents(set.events() + 1) : set;
    cluster.recordStart(started.inSyncMembers());
  }

  private void claim(OwnershipClaimManager claimManager) throws IOException {
    boolean alone = cluster.otherSlots().isEmpty();
    if (!alone) {
      new ClonedDiskDetector(uuid, members, areas, cluster, env).check();
    }
    List<String> claimNotices = claimManager.acquire(alone, options.force());
    notices = notices.plus(claimNotices);
  }

  private void loadDamage() throws IOException {
    if (checksums.subsystem().isPresent()) {
      checksums.damage().refresh();
    }
  }

  private void tick() throws IOException {
    checksums.updater().tick(isBusy);
    checksums.damage().tick();
  }

  private void finishAtomicWrites(AssembledArrayState assembly) throws IOException {
    atomicRecovery.run(assembly.plan().keepsRedo());
    notices = notices.plus(atomicRecovery.notices());
  }

  /** Returns the array's startup notices that still apply. */
  public ImmutableList<String> notices() {
    return notices.applicableTo(members.current());
  }

  /**
   * Records that this node has taken over a dead node's slot and is responsible for the dead node's
   * unfinished work.
   */
  public void onSlotAdopted(int slot) {
    claims.ifPresent(claimManager -> claimManager.releaseDeadSlot(slot));
  }

  /**
   * Notifies the array that another node is joining. This node then renews its ownership records
   * more often, so that the joining node can check whether both nodes use the same disks.
   */
  public void onPeerJoining() {
    claims.ifPresent(OwnershipClaimManager::renewFrequently);
  }

  /**
   * Performs the final metadata updates and closes the disks. Only the first call has an effect. A
   * pending interrupt is deferred until the disks are closed.
   */
  public void stop() throws IOException {
    stopLock.lock();
    try {
      if (stopped) {
        return;
      }
      stopped = true;
      boolean interrupted = Thread.interrupted();
      maintenance.close();
      pendingChange
          .unblockWrites(); // No client is left, and the following steps wait for all writes.
      try {
        boolean stillOwner =
            !ownershipLost && claims.filter(OwnershipClaimManager::isOwnershipLost).isEmpty();
        if (!options.readOnly() && stillOwner) {
          shutdownWriter.run();
          afterCleanStop.run();
          stoppedDurably = !writes.isDurabilityInDoubt() && !writes.hasLostWrites();
        }
      } finally {
        try {
          releaseResources();
        } finally {
          if (interrupted) {
            Thread.currentThread().interrupt();
          }
        }
      }
    } finally {
      stopLock.unlock();
    }
  }

  private void releaseResources() throws IOException {
    try {
      gate.close();
      pendingChange.close();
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
    return stoppedDurably;
  }

  /** The identity under which a standalone node claims ownership of a clustered array. */
  private static final class StandaloneClaimant implements ClusterPort.Claimant {
    private final ArrayOwnerIdentity owner;
    private final Consumer<String> overruled;

    StandaloneClaimant(String node, Env env, Consumer<String> overruled) {
      this.owner = ArrayOwnerIdentity.exclusive(env.randomUuid(), node);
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

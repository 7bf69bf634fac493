package io.mirrorctl.cluster;

import io.mirrorctl.core.array.ArrayControl;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.ClusterPort.RedoUse;
import io.mirrorctl.core.array.LateWriteImpact;
import io.mirrorctl.core.array.LateWriteRange;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.array.internal.assembly.LateWriteAnalyzer;
import io.mirrorctl.core.array.internal.assembly.SharedArrayProperties;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceFeature;
import io.mirrorctl.core.block.LeasedDevice;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.BackgroundTasks;
import io.mirrorctl.core.env.Timeouts;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.MemberMetadata;
import io.mirrorctl.core.readd.FailureRecording;
import io.mirrorctl.core.resync.SyncThread;
import io.mirrorctl.dlm.lock.JoinOutcome;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.lock.LockspaceSettings;
import io.mirrorctl.dlm.log.Slf4jLoggerBridge;
import io.mirrorctl.dlm.member.ClusterInfo;
import io.mirrorctl.dlm.member.Incarnation;
import io.mirrorctl.dlm.message.BroadcastChannelWiring;
import io.mirrorctl.dlm.message.ClusterMessage;
import io.mirrorctl.dlm.message.LockspaceChannel;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;

/**
 * The procedure by which a node joins a clustered array (docs/protocols/array.md). While the
 * joining node holds the array's {@code token} lock, other nodes cannot join, leave or change the
 * array. Once the {@code token} lock has been released, the new node is notified of every change to
 * the array.
 */
final class ClusteredArrayJoiner {
  private static final System.Logger LOG = Slf4jLoggerBridge.of(ClusteredArrayJoiner.class);

  /**
   * The protocol version. It covers both the messages between nodes and the data that the nodes
   * share on disk. Different versions are incompatible.
   */
  private static final String PROTOCOL = "2";

  /**
   * The policy by which nodes choose the member to read from. All nodes must use the same policy.
   */
  private static final String READ_POLICY = "clustered-1";

  /**
   * The timeout for replies from other nodes: the I/O timeout of a member disk plus five seconds.
   */
  static final Duration REPLY_TIMEOUT = Timeouts.PEER_RESPONSE;

  private static final SectorRange ALL_SECTORS = new SectorRange(0, Long.MAX_VALUE);

  private static final Duration JOIN_RETRY_DELAY = Duration.ofMillis(500);
  private static final int MAX_JOIN_ATTEMPTS = 120;
  private static final long ATTEMPTS_PER_ANSWER =
      HandoverOffers.ANSWER_INTERVAL.dividedBy(JOIN_RETRY_DELAY);

  private final ClusterNode node;
  private final String name;
  private final List<LeasedDevice> devices;

  /**
   * The same devices as {@link #devices}, but with a read-only lease for probing. The probes have
   * their own lease so that a hung probe does not delay a change of the cluster's membership (a
   * regroup).
   */
  private final List<LeasedDevice> probeDevices;

  private final ArrayIoLease lease;
  private final ArrayOptions options;
  private final WriteCoherenceMode coherence;
  private final ClusterNode.StartOptions startOptions;
  private final NodeDeathCounter pendingTakeovers = new NodeDeathCounter();
  private final DiskPathFailureCheck pathCheck;
  private final NewDiskFencingGuard newDiskGuard;
  private final ArrayMessageHandler messageHandler;
  private final ArrayLockspaceListener lockspaceListener;
  private LockspaceChannel channel;

  private boolean assembling;
  private Optional<MirrorArray> assembled = Optional.empty();
  private Optional<DiskServerNodeFencer> registeredFencer = Optional.empty();

  /**
   * Prepares a join.
   *
   * @param devices the open members, which are closed if the join fails
   */
  ClusteredArrayJoiner(
      ClusterNode node,
      String name,
      List<? extends BlockDevice> devices,
      ArrayIoLease lease,
      ArrayOptions options,
      WriteCoherenceMode coherence,
      PeerAddedDiskFinder finder,
      ClusterNode.StartOptions startOptions) {
    this.startOptions = startOptions;
    this.node = node;
    this.name = name;
    this.lease = lease;
    this.options = options;
    this.coherence = coherence;
    this.pathCheck = new DiskPathFailureCheck(node.pathPolicy(), node.env());
    this.newDiskGuard = new NewDiskFencingGuard(name, lease, finder, node.env());
    this.devices = devices.stream().map(newDiskGuard::withLease).toList();
    this.probeDevices =
        devices.stream().map(device -> new LeasedDevice(device, lease.readOnly())).toList();
    this.messageHandler = new ArrayMessageHandler(pathCheck, newDiskGuard, node.env(), node::halt);
    this.lockspaceListener = new ArrayLockspaceListener(pendingTakeovers, messageHandler);
  }

  /**
   * Joins the array. Returns when the array is assembled, although its I/O might still be
   * suspended.
   */
  ClusterArray run() throws IOException {
    boolean joined = false;
    try {
      SharedArrayProperties properties = SharedArrayProperties.read(probeDevices);
      if (properties.kind() != BitmapKind.CLUSTERED) {
        throw new IOException(
            "%s: the array's bitmap is %s; only an array with a clustered bitmap can be used by several nodes"
                .formatted(name, properties.kind().name().toLowerCase(Locale.ROOT)));
      }
      lease.setArray(properties.uuid(), readOwnershipRanges());
      joinLockspace(properties);
      List<LateWriteRange> lateWrites = node.lateWriteRegistry().rangesOf(properties.uuid());
      ClusterArray array = assemble(properties.uuid(), lockRangeBytes(properties), lateWrites);
      node.lateWriteRegistry().removeRepaired(properties.uuid(), lateWrites);
      joined = true;
      return array;
    } finally {
      if (!joined) {
        cleanUpFailedJoin();
      }
    }
  }

  /** Returns the location of the ownership records on each disk. */
  private Map<String, SectorRange> readOwnershipRanges() throws IOException {
    var ranges = new HashMap<String, SectorRange>();
    for (BlockDevice device : probeDevices) {
      MemberMetadata.read(device)
          .claimArea()
          .ifPresent(area -> ranges.put(device.name(), area.range()));
    }
    return ranges;
  }

  private void cleanUpFailedJoin() {
    registeredFencer.ifPresent(node::unregisterFencer);
    assembled.ifPresent(ClusteredArrayJoiner::abandon);
    for (BlockDevice device : devices) {
      try {
        device.close();
      } catch (IOException e) {
        // The original failure is already being propagated.
      }
    }
    messageHandler.close();
    if (channel != null) {
      leave();
    }
  }

  /**
   * Leaves the lockspace and waits for the departure to complete. This node stays in the cluster
   * and might join the lockspace again. It cannot rejoin until it has fully left.
   */
  private void leave() {
    try {
      Await.uninterruptibly(channel.channel().close(), "closing the broadcast channel");
      var _ =
          Await.uninterruptibly(
              channel
                  .lockspace()
                  .leave(assembling ? Lockspace.Leaving.NEEDS_TAKEOVER : Lockspace.Leaving.CLEAN),
              "releasing the slot");
    } catch (IOException e) {
      LOG.log(Level.WARNING, "{0}: {1}", name, e.getMessage());
    }
  }

  private static void abandon(MirrorArray mirror) {
    mirror.control().halt("the node could not start the array");
    try {
      mirror.close();
    } catch (IOException e) {
      // The array is already halted.
    }
  }

  private void joinLockspace(SharedArrayProperties properties) throws IOException {
    String lockspace = "md-" + properties.uuid();
    var parameters =
        new HashMap<>(
            Map.of(
                "array",
                properties.uuid().toString(),
                "protocol",
                PROTOCOL,
                "minimum block size",
                Integer.toString(properties.maxSectorBytes()),
                "bitmap chunk",
                Long.toString(properties.chunkBytes()),
                "read policy",
                READ_POLICY,
                "coherent",
                lockRangeBytes(properties)
                    .map(bytes -> "in ranges of %d MiB".formatted(bytes >> 20))
                    .orElse("no"),
                "I/O margin",
                node.settings().ioMargin().toMillis() + " ms"));
    if (devices.stream()
        .anyMatch(device -> device.features().contains(DeviceFeature.REGISTERED_WRITERS))) {
      // Nodes without reservations could not write.
      parameters.put("--fence reservations", "in use");
    }
    DlmClusterCoordinator.settingValue(properties.keepsRedo() ? RedoUse.KEPT : RedoUse.NONE)
        .ifPresent(text -> parameters.put(DlmClusterCoordinator.REDO_SETTING, text));
    boolean checksums = properties.keepsChecksums();
    for (int attempt = 1; channel == null; attempt++) {
      parameters.remove(ClusterChecksumCoordinator.SETTING);
      ClusterChecksumCoordinator.setting(checksums)
          .ifPresent(text -> parameters.put(ClusterChecksumCoordinator.SETTING, text));
      var settings = new LockspaceSettings(properties.slots(), parameters);
      boolean mayRetry = attempt < MAX_JOIN_ATTEMPTS;
      switch (join(lockspace, settings)) {
        case JoinOutcome.Joined _ -> {}
        case JoinOutcome.Full(int members, int needTakeover) -> {
          boolean mayChange = needTakeover > 0 || isAnyNodeUnreachable();
          if (!mayChange || !mayRetry) {
            throw new IOException(
                "%s has %d bitmap slots, and none is free: %d are used by nodes, and %d are waiting for a takeover"
                    .formatted(name, properties.slots(), members, needTakeover));
          }
          if (attempt % ATTEMPTS_PER_ANSWER == 0) {
            new HandoverOffers(node, properties.uuid()).answerWithoutSlot(probeDevices, lockspace);
          }
          sleepBeforeRetry();
        }
        case JoinOutcome.Mismatch mismatch
            when mismatch.parameter().equals(ClusterChecksumCoordinator.SETTING) && mayRetry -> {
          sleepBeforeRetry(); // Another node is changing the checksums, or has just done so.
          checksums = SharedArrayProperties.read(probeDevices).keepsChecksums();
        }
        case JoinOutcome.Mismatch(var parameter, var ours, var theirs) -> {
          String message =
              "%s: %s is \"%s\" on this node and \"%s\" on the nodes that are using the array"
                  .formatted(name, parameter, displayValue(ours), displayValue(theirs));
          throw parameter.equals("coherent") && coherence == WriteCoherenceMode.CLIENTS
              ? new CoherenceRequiredException(message)
              : new IOException(message);
        }
        case JoinOutcome.Halted(var reason) -> throw new IOException(name + ": " + reason);
      }
    }
  }

  private static String displayValue(String setting) {
    return setting.isEmpty() ? "not set" : setting;
  }

  /** Returns whether any node of the cluster is unreachable but has not been declared dead yet. */
  private boolean isAnyNodeUnreachable() throws IOException {
    ClusterInfo cluster =
        Await.uninterruptibly(node.membership().clusterInfo(), "querying the cluster membership");
    for (Incarnation member : cluster.active()) {
      if (!Await.uninterruptibly(
          node.membership().isNodeUp(member.node()), "querying which nodes are up")) {
        return true;
      }
    }
    return false;
  }

  private void sleepBeforeRetry() throws IOException {
    try {
      node.env().sleep(JOIN_RETRY_DELAY);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new InterruptedIOException(
          "interrupted while waiting for a slot of " + name + " to become free");
    }
  }

  /**
   * Returns the size in bytes of each locked range, or empty if the array does not use range locks.
   */
  private Optional<Long> lockRangeBytes(SharedArrayProperties properties) {
    return switch (coherence) {
      case CLIENTS -> Optional.empty();
      case RANGE_LOCKS -> Optional.of(ClusterRangeLockManager.rangeBytes(properties.sizeBytes()));
    };
  }

  private JoinOutcome join(String lockspace, LockspaceSettings settings) throws IOException {
    var outcome = new CompletableFuture<JoinOutcome>();
    // Run on the loop, so that no callback arrives before everything is set up.
    node.loop()
        .execute(() -> {
          var wiring =
              new BroadcastChannelWiring(
                  node.membership(), node.lockspaceContext(), lockspaceListener, messageHandler);
          BackgroundTasks.onCompletion(
              wiring.join(lockspace, settings, REPLY_TIMEOUT),
              (result, failure) -> {
                if (result instanceof JoinOutcome.Joined(var joined)) {
                  channel = wiring.channel();
                  pendingTakeovers.start(joined.view());
                }
                if (failure == null) {
                  outcome.complete(result);
                } else {
                  outcome.completeExceptionally(failure);
                }
              });
        });
    return Await.uninterruptibly(outcome, "joining the nodes that have %s in use".formatted(name));
  }

  private ClusterArray assemble(
      UUID uuid, Optional<Long> rangeBytes, List<LateWriteRange> lateWrites) throws IOException {
    Lockspace lockspace = channel.lockspace();
    var slots = new BitmapSlotLocks(lockspace);
    slots.acquireOwn();
    var token = new ArrayTokenLock(channel.channel(), slots);
    var partitions =
        new PartitionResolver(node.lockspaceContext(), uuid, lockspace, slots, pathCheck);
    pathCheck.setPartitions(partitions);
    var inSyncStore = new InSyncDiskRecordStore(node.lockspaceContext(), uuid, startOptions);
    var changes =
        new MemberChangeCoordinator(
            token, messageHandler, pathCheck, inSyncStore, node.env(), node::halt);
    var diagnoser =
        new DiskPathFailureDiagnoser(slots, token, messageHandler, pathCheck, node.env());
    var permits = new ClusterResyncPermitIssuer(lockspace, slots, channel.channel());
    var fencer =
        new DiskServerNodeFencer(
            devices, node.membership(), node.settings().maxNodes(), node.env().io());
    var checksums =
        new ClusterChecksumCoordinator(
            lockspace, slots, token, changes, messageHandler, node.env());
    var takeover =
        new DeadNodeTakeover(
            lockspace, slots, token, changes, messageHandler, fencer, checksums, node.env());
    var handover =
        new StrandedNodeHandover(node, uuid, lockspace, slots, messageHandler, pathCheck);
    var failureStore = new ClusterDiskFailureStore(node.lockspaceContext(), uuid);
    var port =
        new DlmClusterCoordinator(
            lockspace,
            slots,
            token,
            pendingTakeovers,
            takeover::runPending,
            changes,
            inSyncStore,
            startOptions.isWanted().map(isWanted -> new FailureRecording(failureStore, isWanted)),
            pathCheck,
            diagnoser,
            new LostConnectionHandler(
                slots, token, messageHandler, pathCheck, node.membership().store(), node.env()),
            handover,
            permits,
            checksums,
            node.claimant(),
            rangeBytes);

    registeredFencer = Optional.of(fencer);
    newDiskGuard.setFencer(fencer);
    node.registerFencer(fencer);
    ClusterArray array;
    boolean isRetry = !node.unfinishedJoins().add(uuid);
    try (ArrayTokenLock.Handle held = handover.answerUntilJoined(token, probeDevices, isRetry)) {
      BitmapSlotLocks.Snapshot snapshot = slots.lastSnapshot();
      fencer.fenceEndedIncarnations();
      if (!lateWrites.isEmpty()) {
        boolean takenOver =
            slots.slotsAwaitingTakeover().values().stream()
                .noneMatch(gone -> gone.node() == node.settings().node());
        port.late(LateWriteAnalyzer.analyze(lateWrites, devices, takenOver));
        repairMetadata(port, snapshot, held);
      }
      MirrorArray mirror = open(port, snapshot);
      fencer.ignoreFaultyMembersOf(mirror);
      slots.publish(new BitmapSlotLockValueBlock(true, List.of()));
      boolean alone = snapshot.active().isEmpty();
      if (alone) {
        takeover.freeAll();
      }
      changes.recoverInterruptedChange(held);
      ArrayControl control = messageHandler.control().orElseThrow();
      var sync = new SyncThread(mirror, port, node.env());
      var soleWriterLocks =
          new SoleWriterLocks(
              lockspace, slots, token, pendingTakeovers, control.soleWriter(), node.env());
      var soleWriterPolicy =
          new SoleWriterPolicy(name, soleWriterLocks, control.soleWriter(), node.env());
      takeover.setSoleWriter(soleWriterLocks);
      messageHandler.answerClaimsWith(soleWriterPolicy::answerClaim);
      array =
          new ClusterArray(
              new ClusterArray.Components(
                  mirror,
                  control,
                  port,
                  sync,
                  channel,
                  slots,
                  token,
                  changes,
                  diagnoser,
                  partitions,
                  permits,
                  takeover,
                  soleWriterLocks,
                  soleWriterPolicy,
                  messageHandler,
                  newDiskGuard,
                  fencer,
                  node.lockspaceContext(),
                  rangeBytes.map(bytes ->
                      new ClusterRangeLockManager(
                          lockspace,
                          mirror.device()::sizeBytes,
                          bytes,
                          () -> mirror.redo().isReserved() && pendingTakeovers.value() < 0,
                          node::halt))),
              node.settings().ioMargin(),
              node.env(),
              node::halt);
      node.add(array, fencer);
      pathCheck.setListener(array::abandon);
      if (!snapshot.active().containsAll(slots.peerSlots())) {
        // These nodes joined the lockspace before this node could react to their arrival.
        control.expect();
      }
    }
    node.unfinishedJoins().remove(uuid);
    array.sync().start();
    lockspaceListener.enableTakeovers(takeover, array::onSlotTakenOver);
    return array;
  }

  /**
   * Asks the other nodes to rewrite the array's metadata on the disks. An earlier incarnation of
   * this node may have completed writes after its lease expired. Those late writes may have
   * overwritten newer bitmap slots and superblocks. The other nodes still have the correct metadata
   * in memory.
   */
  private void repairMetadata(
      DlmClusterCoordinator port, BitmapSlotLocks.Snapshot snapshot, ArrayTokenLock.Handle held)
      throws IOException {
    boolean metadata = port.late().filter(LateWriteImpact::metadata).isPresent();
    Optional<Integer> first = snapshot.active().stream().findFirst();
    if (!metadata || first.isEmpty()) {
      return;
    }
    // No node may write until the other nodes have finished recovering the interrupted change of
    // members.
    if (held.hasInterruptedChange()) {
      throw new IOException(
          name
              + ": a change of the members is being recovered after the death of a node; try again");
    }
    var _ = held.send(new ClusterMessage.Rewrite(first.get()));
    LOG.log(
        Level.WARNING,
        "{0}: the other nodes have rewritten the metadata, because this node may have"
            + " damaged it with writes that completed after its lease had expired",
        name);
  }

  /**
   * Assembles the array, and suspends writes to ranges that are being copied. The suspension covers
   * the ranges that live nodes are copying, and the ranges that dead nodes may have been copying.
   */
  private MirrorArray open(ClusterPort port, BitmapSlotLocks.Snapshot snapshot) throws IOException {
    assembling = true;
    MirrorArray mirror;
    try {
      mirror = MirrorArray.assemble(name, devices, options, port, node.env());
    } catch (ArrayException e) {
      // A refusal means that nothing was written.
      assembling = e.reason() != ArrayException.Reason.PROTECTED;
      throw e;
    }
    assembled = Optional.of(mirror);
    ArrayControl control = mirror.control();
    snapshot
        .blocks()
        .forEach((slot, block) -> {
          if (!block.windows().isEmpty()) {
            control.suspend(slot, block.windows());
          }
        });
    snapshot.unknown().forEach(slot -> control.suspend(slot, List.of(ALL_SECTORS)));
    messageHandler.open(control);
    return mirror;
  }
}

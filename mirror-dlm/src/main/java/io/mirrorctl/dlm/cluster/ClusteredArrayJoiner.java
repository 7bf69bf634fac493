package io.mirrorctl.dlm.cluster;

import io.mirrorctl.core.array.ArrayControl;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.ClusterPort.RedoUse;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.array.PostLeaseWriteImpact;
import io.mirrorctl.core.array.PostLeaseWriteRange;
import io.mirrorctl.core.array.internal.assembly.PostLeaseWriteAnalyzer;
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
import io.mirrorctl.core.resync.SyncThread;
import io.mirrorctl.dlm.lock.JoinOutcome;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.lock.LockspaceSettings;
import io.mirrorctl.dlm.log.DlmLogger;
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
 * array. After the joining node has released that lock, it is notified of every change.
 */
final class ClusteredArrayJoiner {
  private static final System.Logger LOG = DlmLogger.of(ClusteredArrayJoiner.class);

  /**
   * The version of the data that nodes exchange in messages and on the members. Different versions
   * are incompatible.
   */
  private static final String PROTOCOL = "2";

  /**
   * The policy by which nodes choose the member to read from. All nodes must use the same policy.
   */
  private static final String READ_POLICY = "clustered-1";

  /** The timeout for replies from other nodes: the I/O timeout of a member disk plus five seconds. */
  static final Duration ANSWER_LIMIT = Timeouts.PEER_RESPONSE;

  private static final SectorRange EVERYTHING = new SectorRange(0, Long.MAX_VALUE);

  private static final Duration FULL_RETRY = Duration.ofMillis(500);
  private static final int FULL_RETRIES = 120;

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
  private final ClusterNode.Start start;
  private final PendingTakeoverCounter deaths = new PendingTakeoverCounter();
  private final DiskPathFailureCheck paths;
  private final NewDiskFencingGuard incoming;
  private final ArrayMessageHandler inbox;
  private final ArrayLockspaceListener events;
  private LockspaceChannel channel;

  private boolean assembling;
  private Optional<MirrorArray> assembled = Optional.empty();
  private Optional<DiskServerNodeFencer> guarded = Optional.empty();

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
      DiskFinder finder,
      ClusterNode.Start start) {
    this.start = start;
    this.node = node;
    this.name = name;
    this.lease = lease;
    this.options = options;
    this.coherence = coherence;
    this.paths = new DiskPathFailureCheck(node.paths(), node.env());
    this.incoming = new NewDiskFencingGuard(name, lease, finder, node.env());
    this.devices = devices.stream().map(incoming::leased).toList();
    this.probeDevices =
        devices.stream().map(device -> new LeasedDevice(device, lease.readOnly())).toList();
    this.inbox = new ArrayMessageHandler(paths, incoming, node.env(), node::halt);
    this.events = new ArrayLockspaceListener(deaths, inbox);
  }

  /**
   * Joins the array. Returns when the array is assembled, although its I/O may still be suspended.
   */
  ClusterArray run() throws IOException {
    boolean joined = false;
    try {
      SharedArrayProperties identity = SharedArrayProperties.read(probeDevices);
      if (identity.kind() != BitmapKind.CLUSTERED) {
        throw new IOException(
            "%s: the array's bitmap is %s; only an array with a clustered bitmap can be used by several nodes"
                .formatted(name, identity.kind().name().toLowerCase(Locale.ROOT)));
      }
      lease.setArray(identity.uuid(), claims());
      joinLockspace(identity);
      List<PostLeaseWriteRange> late = node.late().of(identity.uuid());
      ClusterArray array = assemble(identity.uuid(), rangesOf(identity), late);
      node.late().settled(identity.uuid(), late);
      joined = true;
      return array;
    } finally {
      if (!joined) {
        cleanUpFailedJoin();
      }
    }
  }

  /** Returns the location of the ownership records on each disk. */
  private Map<String, SectorRange> claims() throws IOException {
    var places = new HashMap<String, SectorRange>();
    for (BlockDevice device : probeDevices) {
      MemberMetadata.read(device)
          .claimArea()
          .ifPresent(area -> places.put(device.name(), area.range()));
    }
    return places;
  }

  private void cleanUpFailedJoin() {
    guarded.ifPresent(node::unguard);
    assembled.ifPresent(ClusteredArrayJoiner::abandon);
    for (BlockDevice device : devices) {
      try {
        device.close();
      } catch (IOException e) {
        // The original failure is already being propagated.
      }
    }
    inbox.close();
    if (channel != null) {
      leave();
    }
  }

  /**
   * Leaves the lockspace and waits until that has completed. The wait is needed because this node
   * may rejoin the lockspace without starting a new incarnation.
   */
  private void leave() {
    try {
      Await.done(channel.channel().close(), "closing the broadcast channel");
      var _ =
          Await.done(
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

  private void joinLockspace(SharedArrayProperties identity) throws IOException {
    String lockspace = "md-" + identity.uuid();
    var parameters =
        new HashMap<>(
            Map.of(
                "array",
                identity.uuid().toString(),
                "protocol",
                PROTOCOL,
                "minimum block size",
                Integer.toString(identity.unit()),
                "bitmap chunk",
                Long.toString(identity.chunkBytes()),
                "read policy",
                READ_POLICY,
                "coherent",
                rangesOf(identity)
                    .map(bytes -> "in ranges of %d MiB".formatted(bytes >> 20))
                    .orElse("no"),
                "I/O margin",
                node.settings().ioMargin().toMillis() + " ms"));
    if (devices.stream()
        .anyMatch(device -> device.features().contains(DeviceFeature.REGISTERED_WRITERS))) {
      // Nodes without reservations could not write.
      parameters.put("--fence reservations", "in use");
    }
    DlmClusterCoordinator.text(identity.keepsRedo() ? RedoUse.KEPT : RedoUse.NONE)
        .ifPresent(text -> parameters.put(DlmClusterCoordinator.REDO, text));
    boolean checksums = identity.keepsChecksums();
    for (int attempt = 1; channel == null; attempt++) {
      parameters.remove(ClusterChecksumCoordinator.SETTING);
      ClusterChecksumCoordinator.setting(checksums)
          .ifPresent(text -> parameters.put(ClusterChecksumCoordinator.SETTING, text));
      var settings = new LockspaceSettings(identity.slots(), parameters);
      boolean mayRetry = attempt < FULL_RETRIES;
      switch (join(lockspace, settings)) {
        case JoinOutcome.Joined _ -> {}
        case JoinOutcome.Full(int members, int needTakeover) -> {
          boolean mayChange = needTakeover > 0 || isAnyNodeUnreachable();
          if (!mayChange || !mayRetry) {
            throw new IOException(
                "%s has %d bitmap slots, and none is free: %d are used by nodes, and %d are waiting for a takeover"
                    .formatted(name, identity.slots(), members, needTakeover));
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

  /** Returns whether a node of the cluster is unreachable but has not been declared dead yet. */
  private boolean isAnyNodeUnreachable() throws IOException {
    ClusterInfo cluster =
        Await.done(node.membership().clusterInfo(), "querying the cluster membership");
    for (Incarnation member : cluster.active()) {
      if (!Await.done(node.membership().isNodeUp(member.node()), "querying which nodes are up")) {
        return true;
      }
    }
    return false;
  }

  private void sleepBeforeRetry() throws IOException {
    try {
      node.env().sleep(FULL_RETRY);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new InterruptedIOException(
          "interrupted while waiting for a slot of " + name + " to become free");
    }
  }

  /**
   * Returns the size in bytes of each locked range, or empty if the array does not use range locks.
   */
  private Optional<Long> rangesOf(SharedArrayProperties identity) {
    return switch (coherence) {
      case CLIENTS -> Optional.empty();
      case RANGE_LOCKS -> Optional.of(ClusterRangeLockManager.rangeBytes(identity.sizeBytes()));
    };
  }

  private JoinOutcome join(String lockspace, LockspaceSettings settings) throws IOException {
    var outcome = new CompletableFuture<JoinOutcome>();
    // Run on the loop, so that no callback arrives before everything is set up.
    node.loop()
        .execute(() -> {
          var binding =
              new BroadcastChannelWiring(node.membership(), node.lockspaces(), events, inbox);
          BackgroundTasks.onCompletion(
              binding.join(lockspace, settings, ANSWER_LIMIT),
              (result, failure) -> {
                if (result instanceof JoinOutcome.Joined(var joined)) {
                  channel = binding.channel();
                  deaths.start(joined.view());
                }
                if (failure == null) {
                  outcome.complete(result);
                } else {
                  outcome.completeExceptionally(failure);
                }
              });
        });
    return Await.done(outcome, "joining the nodes that have %s in use".formatted(name));
  }

  private ClusterArray assemble(
      UUID uuid, Optional<Long> rangeBytes, List<PostLeaseWriteRange> late) throws IOException {
    Lockspace lockspace = channel.lockspace();
    var slots = new BitmapSlotLocks(lockspace);
    slots.takeOwn();
    var token = new ArrayTokenLock(channel.channel(), slots);
    var registry = new InSyncDiskRecordStore(node.lockspaces(), uuid, start);
    var changes =
        new MemberChangeCoordinator(token, inbox, paths, registry, node.env(), node::halt);
    var looks = new DiskPathFailureDiagnoser(slots, token, inbox, paths, node.env());
    var turns = new ClusterResyncPermitIssuer(lockspace, slots, channel.channel());
    var fence =
        new DiskServerNodeFencer(
            devices, node.membership(), node.settings().maxNodes(), node.env().io());
    var checksums =
        new ClusterChecksumCoordinator(lockspace, slots, token, changes, inbox, node.env());
    var takeover =
        new DeadNodeTakeover(lockspace, slots, token, changes, inbox, fence, checksums, node.env());
    var port =
        new DlmClusterCoordinator(
            lockspace,
            slots,
            token,
            deaths,
            takeover::finish,
            changes,
            registry,
            paths,
            looks,
            new LostConnectionHandler(
                slots, token, inbox, paths, node.membership().store(), node.env()),
            turns,
            checksums,
            node.claimant(),
            rangeBytes);

    guarded = Optional.of(fence);
    incoming.fencedBy(fence);
    node.guard(fence);
    ClusterArray array;
    try (ArrayTokenLock.Held held = token.join()) {
      BitmapSlotLocks.Snapshot seen = slots.seen();
      fence.fenceEndedIncarnations();
      if (!late.isEmpty()) {
        boolean takenOver =
            slots.waiting().values().stream()
                .noneMatch(gone -> gone.node() == node.settings().node());
        port.late(PostLeaseWriteAnalyzer.effectsOf(late, devices, takenOver));
        repairMetadata(port, seen, held);
      }
      MirrorArray mirror = open(port, seen);
      slots.publish(new BitmapSlotLockValueBlock(true, List.of()));
      boolean alone = seen.active().isEmpty();
      if (alone) {
        takeover.freeAll();
      }
      changes.settleIfInterrupted(held);
      ArrayControl control = inbox.control().orElseThrow();
      var sync = new SyncThread(mirror, port, node.env());
      array =
          new ClusterArray(
              new ClusterArray.Parts(
                  mirror,
                  control,
                  port,
                  sync,
                  channel,
                  slots,
                  token,
                  changes,
                  looks,
                  turns,
                  takeover,
                  inbox,
                  incoming,
                  new ClusterDiskFailureStore(node.lockspaces(), uuid),
                  rangeBytes.map(bytes ->
                      new ClusterRangeLockManager(
                          lockspace,
                          mirror.device()::sizeBytes,
                          bytes,
                          () -> mirror.redo().isReserved() && deaths.answer() < 0,
                          node::halt))),
              node.settings().ioMargin(),
              node.env(),
              node::halt);
      node.add(array, fence);
      paths.listen(array::abandon);
    }
    array.sync().start();
    events.begin(takeover, array::takenOver);
    return array;
  }

  /**
   * Asks the other nodes to rewrite the array's metadata on the disks. An earlier incarnation of
   * this node may have completed writes after its lease expired. Those late writes may have
   * overwritten newer bitmap slots and superblocks. The other nodes still have the correct metadata
   * in memory.
   */
  private void repairMetadata(
      DlmClusterCoordinator port, BitmapSlotLocks.Snapshot seen, ArrayTokenLock.Held held)
      throws IOException {
    boolean metadata = port.late().filter(PostLeaseWriteImpact::metadata).isPresent();
    Optional<Integer> first = seen.active().stream().findFirst();
    if (!metadata || first.isEmpty()) {
      return;
    }
    // No node may write until the other nodes have finished recovering the interrupted change of
    // members.
    if (held.interrupted()) {
      throw new IOException(
          name
              + ": a change of the members is being recovered after the death of a node; try again");
    }
    var _ = held.send(new ClusterMessage.Rewrite(first.get()));
    LOG.log(
        Level.WARNING,
        "{0}: late writes of this node may have damaged the metadata, so the other"
            + " nodes have rewritten it",
        name);
  }

  /**
   * Assembles the array, and suspends writes to ranges that are being copied. The suspension covers
   * the ranges that live nodes are copying, and the ranges that dead nodes may have been copying.
   */
  private MirrorArray open(ClusterPort port, BitmapSlotLocks.Snapshot seen) throws IOException {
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
    seen.blocks()
        .forEach((slot, block) -> {
          if (!block.windows().isEmpty()) {
            control.suspend(slot, block.windows());
          }
        });
    seen.unknown().forEach(slot -> control.suspend(slot, List.of(EVERYTHING)));
    inbox.open(control);
    return mirror;
  }
}

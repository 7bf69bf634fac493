package io.mirrorctl.node.daemon.arrays;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.cluster.ClusterNode;
import io.mirrorctl.cluster.WriteCoherenceMode;
import io.mirrorctl.core.Mirror;
import io.mirrorctl.core.NodeMirrorAssembler;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.ArrayStatus;
import io.mirrorctl.core.array.ClusterPort.CurrentDiskRecord;
import io.mirrorctl.core.array.internal.assembly.AssemblyNotice;
import io.mirrorctl.core.array.internal.assembly.SharedArrayProperties;
import io.mirrorctl.core.array.internal.assembly.StartEvidence;
import io.mirrorctl.core.array.internal.assembly.StartRules;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.readd.DiskId;
import io.mirrorctl.core.readd.FailureRecording;
import io.mirrorctl.nbd.NodeIdentity;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.CommandFailure;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.cluster.ClusterMembership;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.disks.ConcurrentDiskAccessCheck;
import io.mirrorctl.node.daemon.disks.DiskOpener;
import io.mirrorctl.node.daemon.disks.FencingCheck;
import io.mirrorctl.node.daemon.disks.OpenDiskSet;
import io.mirrorctl.node.daemon.meter.MeteredDisk;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentMap;
import java.util.function.Predicate;
import java.util.function.Supplier;

/**
 * The component that assembles arrays. On a cluster node, arrays with a clustered bitmap are shared
 * with other nodes; all other arrays are used by this node alone.
 *
 * <p>Threading: thread-safe.
 */
public final class ArrayAssembler {
  private final String node;
  private final Duration diskTimeout;
  private final DiskOpener disks;
  private final Optional<ClusterMembership> membership;
  private final PeerAddedDiskLocator peerDiskLocator;
  private final DegradedStartPolicy degradedStartPolicy;
  private final Env env;

  /**
   * The disks that an operator forced into a clustered array. An automatic restart of the array
   * accepts these disks without a new request from the operator.
   */
  private final Set<String> forcedDisks = ConcurrentHashMap.newKeySet();

  /** The open members, by name. */
  private final ConcurrentMap<String, MeteredDisk> open = new ConcurrentHashMap<>();

  /**
   * Creates the starter.
   *
   * @param node the name of this node
   * @param diskTimeout the disk timeout, as in {@link ArrayOptions}
   */
  public ArrayAssembler(
      String node,
      Duration diskTimeout,
      DiskOpener disks,
      Optional<ClusterMembership> membership,
      PeerAddedDiskLocator peerDiskLocator,
      DegradedStartPolicy degradedStartPolicy,
      Env env) {
    this.degradedStartPolicy = degradedStartPolicy;
    this.node = node;
    this.diskTimeout = diskTimeout;
    this.disks = disks;
    this.membership = membership;
    this.peerDiskLocator = peerDiskLocator;
    this.env = env;
  }

  /**
   * Assembles an array.
   *
   * @param isWanted see {@link FailureRecording#isWanted}
   * @param notices receives notices for the operator about disks that could not be opened
   */
  Mirror start(
      NodeRequest.Assemble request,
      DegradedStartMode mode,
      CurrentDiskRecord currentDisks,
      LocalFailureRecords failureRecords,
      Predicate<DiskId> isWanted,
      List<AssemblyNotice> notices)
      throws IOException {
    try {
      if (membership.isPresent()) {
        SharedArrayProperties properties = readProperties(request);
        if (properties.kind() == BitmapKind.CLUSTERED) {
          return assembleClustered(request, mode, isWanted, notices, properties, membership.get());
        }
      }
      if (request.coherent()) {
        throw new CommandException(
            ExitCode.USAGE,
            ("%s: --coherent serializes the requests of several nodes, but this array is"
                    + " not clustered; omit the option")
                .formatted(request.array()));
      }
      DeviceAccess access =
          request.readOnly() ? new DeviceAccess.ReadOnly() : new DeviceAccess.Exclusive();
      return NodeMirrorAssembler.assemble(
          request.array(),
          open(request, disk -> metered(disks.open(disk, access)), notices),
          options(request).claimedBy(node),
          request.readOnly() ? CurrentDiskRecord.NONE : currentDisks,
          uuid -> Optional.of(new FailureRecording(failureRecords.open(uuid), isWanted)),
          env);
    } catch (ArrayException e) {
      throw e.after(AssemblyNotice.exclusionReasons(notices)).about(request.array());
    }
  }

  private SharedArrayProperties readProperties(NodeRequest.Assemble request) throws IOException {
    try (OpenDiskSet probed =
        OpenDiskSet.open(disks, request.disks(), new DeviceAccess.ReadOnly())) {
      return SharedArrayProperties.read(probed.devices());
    }
  }

  /**
   * Opens the array's disks. If the request allows a start with missing members, this method skips
   * any disk that cannot be opened.
   */
  private List<BlockDevice> open(
      NodeRequest.Assemble request, OpenDiskSet.Opener opener, List<AssemblyNotice> notices)
      throws IOException {
    if (!request.run()) {
      return OpenDiskSet.open(request.disks(), opener).devices();
    }
    Map<String, IOException> failed = new LinkedHashMap<>();
    var devices = ImmutableList.<BlockDevice>builder();
    for (String disk : request.disks()) {
      try {
        devices.add(opener.open(disk));
      } catch (IOException e) {
        failed.put(disk, e);
      }
    }
    var open = new OpenDiskSet(devices.build());
    if (open.devices().isEmpty()) {
      throw failed.values().iterator().next();
    }
    try {
      for (Map.Entry<String, IOException> failure : failed.entrySet()) {
        if (CommandFailure.of(failure.getValue()).code() == ExitCode.PROTECTED) {
          throw failure.getValue();
        }
        Optional<Superblock> failedSuperblock = disks.readSuperblock(failure.getKey());
        List<Superblock> opened = new ArrayList<>();
        for (BlockDevice device : open.devices()) {
          DiskOpener.readSuperblock(device).ifPresent(opened::add);
        }
        String error = String.valueOf(failure.getValue().getMessage());
        StartRules.decide(new StartEvidence.UnopenedDisk(error, failedSuperblock, opened))
            .orThrow();
        notices.add(new AssemblyNotice.Excluded(error));
      }
      return open.devices();
    } catch (IOException e) {
      OpenDiskSet.closeAfterFailure(open, e);
      throw e;
    }
  }

  private Mirror assembleClustered(
      NodeRequest.Assemble request,
      DegradedStartMode mode,
      Predicate<DiskId> isWanted,
      List<AssemblyNotice> notices,
      SharedArrayProperties properties,
      ClusterMembership cluster)
      throws IOException {
    if (request.readOnly()) {
      throw new CommandException(
          ExitCode.USAGE,
          ("%s: a clustered array cannot be assembled read-only; to inspect it, use a"
                  + " node without --cluster")
              .formatted(request.array()));
    }
    ClusterNode clusterNode = cluster.node();
    OpenDiskSet.Opener uncheckedOpener = openerFor(clusterNode, cluster, properties.uuid());
    OpenDiskSet.Opener opener = withSharedDiskCheck(uncheckedOpener, request.force());
    return clusterNode.assemble(
        request.array(),
        checkFenced(open(request, opener, notices), cluster),
        options(request),
        request.coherent() ? WriteCoherenceMode.RANGE_LOCKS : WriteCoherenceMode.CLIENTS,
        announced ->
            peerDiskLocator.find(
                // The node that is adding the disk has already checked the disk server named in its
                // announcement.
                announced,
                disk ->
                    checkFenced(
                        (disk.equals(announced.disk()) ? uncheckedOpener : opener).open(disk),
                        cluster)),
        new ClusterNode.StartOptions(
            degradedStartPolicy.inSyncRecords(),
            mode == DegradedStartMode.PROVEN_DEGRADED,
            Optional.of(isWanted)));
  }

  /** Returns the disks if they pass the {@link FencingCheck}, and closes them otherwise. */
  private static List<BlockDevice> checkFenced(List<BlockDevice> disks, ClusterMembership cluster)
      throws IOException {
    try {
      FencingCheck.check(disks, cluster);
      return disks;
    } catch (IOException | RuntimeException e) {
      OpenDiskSet.closeAfterFailure(new OpenDiskSet(ImmutableList.copyOf(disks)), e);
      throw e;
    }
  }

  private static BlockDevice checkFenced(BlockDevice disk, ClusterMembership cluster)
      throws IOException {
    return checkFenced(List.of(disk), cluster).getFirst();
  }

  /** Returns an opener that accepts only disks on which all nodes see the same data. */
  private OpenDiskSet.Opener withSharedDiskCheck(OpenDiskSet.Opener opener, boolean force) {
    return name -> {
      BlockDevice disk = opener.open(name);
      try {
        if (force && !ConcurrentDiskAccessCheck.isConsistent(disk)) {
          forcedDisks.add(disk.name());
        }
        if (!forcedDisks.contains(disk.name())) {
          ConcurrentDiskAccessCheck.check(disk);
        }
        return disk;
      } catch (IOException | RuntimeException e) {
        OpenDiskSet.closeAfterFailure(disk, e);
        throw e;
      }
    };
  }

  /**
   * Refuses to share the array with other nodes if the nodes might not all see the same data on its
   * disks, or if nothing would fence them.
   *
   * @param force whether the operator confirms that all nodes see the same data
   */
  void checkShareable(RunningArray array, boolean force) throws IOException {
    for (ArrayStatus.MemberStatus member : array.status().members()) {
      Optional<MeteredDisk> disk = disk(member.disk());
      if (disk.isPresent() && !ConcurrentDiskAccessCheck.isConsistent(disk.get())) {
        if (!force) {
          ConcurrentDiskAccessCheck.check(disk.get());
        }
        forcedDisks.add(member.disk());
      }
    }
    if (membership.isPresent()) {
      FencingCheck.checkNames(
          array.status().members().stream()
              .map(ArrayStatus.MemberStatus::disk)
              .filter(open::containsKey)
              .toList(),
          disks,
          membership.get());
    }
  }

  private OpenDiskSet.Opener openerFor(
      ClusterNode clusterNode, ClusterMembership cluster, UUID array) {
    var access = new DeviceAccess.SharedBy(cluster.cluster() + "/" + array);
    var self =
        new NodeIdentity(
            clusterNode.clusterId(), clusterNode.self().node(), clusterNode.self().number());
    return cluster.hasReservations()
        ? disk -> metered(disks.openReserved(disk, self))
        : disk -> metered(disks.open(disk, access, self));
  }

  private MeteredDisk metered(BlockDevice device) {
    var disk = new MeteredDisk(device, env.ticker(), closed -> open.remove(closed.name(), closed));
    open.put(disk.name(), disk);
    return disk;
  }

  /**
   * Returns the open member disk with the given name, which is the name that its array uses for it.
   */
  Optional<MeteredDisk> disk(String name) {
    return Optional.ofNullable(open.get(name));
  }

  /** Returns a detector for array name conflicts between nodes, or empty on a standalone node. */
  Optional<ArrayNameConflictDetector> newNameConflictDetector(
      Supplier<Collection<RunningArray>> arrays) {
    return membership.map(cluster -> new ArrayNameConflictDetector(cluster, arrays, env));
  }

  DegradedStartPolicy degradedStartPolicy() {
    return degradedStartPolicy;
  }

  /** Returns all open members. */
  Collection<MeteredDisk> openDisks() {
    return open.values();
  }

  /** Returns the name of the cluster node that has the given number. This method may block. */
  public String nameOf(int node) {
    return membership.map(s -> s.nameOf(node)).orElse(Integer.toString(node));
  }

  private ArrayOptions options(NodeRequest.Assemble request) {
    return ArrayOptions.DEFAULT
        .withReadOnly(request.readOnly())
        .withRun(request.run())
        .withForce(request.force())
        .withDiskTimeout(diskTimeout);
  }

  /**
   * Opens a disk that is to be added to an array.
   *
   * @param force whether to accept the disk even if other nodes might not see the same data on it
   */
  BlockDevice openFor(RunningArray array, String disk, boolean force) throws IOException {
    if (array.shared().isPresent() && membership.isPresent()) {
      ClusterMembership cluster = membership.get();
      UUID uuid = array.status().uuid();
      return checkFenced(
          withSharedDiskCheck(openerFor(cluster.node(), cluster, uuid), force).open(disk), cluster);
    }
    return metered(disks.open(disk, new DeviceAccess.Exclusive()));
  }
}

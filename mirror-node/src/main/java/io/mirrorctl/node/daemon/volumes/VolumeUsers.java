package io.mirrorctl.node.daemon.volumes;

import com.google.common.collect.HashMultiset;
import com.google.common.collect.Multiset;
import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.cluster.ClusterNode;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.nbd.ExclusiveClientAttachLock.Claim;
import io.mirrorctl.nbd.failover.FailoverRecord;
import io.mirrorctl.nbd.failover.FailoverReply;
import io.mirrorctl.nbd.failover.FailoverRequest;
import io.mirrorctl.nbd.failover.FailoverView;
import io.mirrorctl.nbd.server.NbdExports;
import io.mirrorctl.node.daemon.arrays.ClusterWideAttachmentLock;
import io.mirrorctl.node.daemon.arrays.RunningArray;
import io.mirrorctl.node.daemon.arrays.RunningArrayRegistry;
import io.mirrorctl.node.daemon.failover.NodeFailover;
import io.mirrorctl.node.daemon.iscsi.IscsiFrontEnd;
import io.mirrorctl.node.targets.ClusterTargetStore;
import io.mirrorctl.node.targets.TargetRegistry;
import java.io.IOException;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.atomic.AtomicBoolean;

/**
 * The users of the volumes, as far as one node knows them. A volume that is <em>barred</em> gets no
 * new users on this node, so the absence of users stays true until the volume has been deleted or
 * rolled back.
 *
 * <p>Threading: any thread.
 */
public final class VolumeUsers {
  /** A use that neither the NBD server nor the iSCSI targets know about. */
  enum Use {
    /** A Java program holds the volume's block device. */
    JAVA_DEVICE,
    /** A command is mapping the volume as a LUN. */
    MAPPING
  }

  /** The reason why a volume must have no users. */
  enum Purpose {
    DELETION,
    ROLLBACK,
    DEMOTION;

    String participle() {
      return switch (this) {
        case DELETION -> "deleted";
        case ROLLBACK -> "rolled back";
        case DEMOTION -> "demoted";
      };
    }

    /** Returns the error message for a new client. */
    String refusal(String volume) {
      return volume
          + switch (this) {
            case DELETION -> " is being deleted; if the deletion is refused, try again";
            case ROLLBACK -> " is being rolled back; try again when that has finished";
            case DEMOTION -> " is being demoted; use it at the other site";
          };
    }
  }

  /** A registered use, which ends when it is first closed. */
  public interface Registration extends AutoCloseable {
    @Override
    void close();
  }

  private record Entry(String volume, Use use) {}

  private final String node;
  private final RunningArrayRegistry arrays;
  private final NbdExports exports;
  private final IscsiFrontEnd iscsi;
  private final Optional<NodeFailover> failover;

  @GuardedBy("this")
  private final Multiset<Entry> entries = HashMultiset.create();

  @GuardedBy("this")
  private final Map<String, Purpose> barred = new HashMap<>();

  /**
   * Creates an instance.
   *
   * @param failover the access to the failover records, if the node is in a cluster
   */
  public VolumeUsers(
      String node,
      RunningArrayRegistry arrays,
      NbdExports exports,
      IscsiFrontEnd iscsi,
      Optional<NodeFailover> failover) {
    this.node = node;
    this.arrays = arrays;
    this.exports = exports;
    this.iscsi = iscsi;
    this.failover = failover;
  }

  /**
   * Registers a use until the result is closed.
   *
   * @throws ArrayException if the volume is barred
   */
  synchronized Registration enter(String volume, Use use) throws ArrayException {
    Purpose purpose = barred.get(volume);
    if (purpose != null) {
      throw ArrayException.failed(purpose.refusal(volume));
    }
    var entry = new Entry(volume, use);
    entries.add(entry);
    var open = new AtomicBoolean(true);
    return () -> {
      if (open.getAndSet(false)) {
        leave(entry);
      }
    };
  }

  private synchronized void leave(Entry entry) {
    entries.remove(entry);
  }

  private synchronized boolean has(String volume, Use use) {
    return entries.contains(new Entry(volume, use));
  }

  /** Bars exactly the volumes with these names. */
  synchronized void bar(Map<String, Purpose> volumes) {
    barred.keySet().stream()
        .filter(name -> !volumes.containsKey(name))
        .forEach(exports::admitNewClients);
    volumes.forEach((name, purpose) -> exports.refuseNewClients(name, purpose.refusal(name)));
    barred.clear();
    barred.putAll(volumes);
    arrays.setBarred(volumes.keySet());
  }

  /** Returns how a volume is in use, with advice, as a clause that follows its name. */
  Optional<String> find(String volume, UUID uuid, Optional<ClusterNode> cluster)
      throws IOException {
    // A mapping that ends after this check has been recorded by the time of the next one.
    if (has(volume, Use.MAPPING)) {
      return Optional.of("node %s is mapping it as a LUN; unmap it afterwards".formatted(node));
    }
    Optional<TargetRegistry.LunUsage> lun = iscsi.lunUsage(uuid);
    if (lun.isPresent()) {
      return Optional.of(
          "it is %s; first run mirrorctl target unmap %s %d"
              .formatted(lun.get(), lun.get().target(), lun.get().lun().number()));
    }
    Optional<RunningArray> running = arrays.state(volume).running();
    if (running.filter(other -> !other.uuid().equals(uuid)).isPresent()) {
      return Optional.empty();
    }
    FailoverRecord record =
        running.filter(RunningArray::isShared).isPresent()
            ? readFailover(uuid)
            : FailoverRecord.NONE;
    List<String> hosts = hostsOf(record);
    if (!hosts.isEmpty() && record.servesPods()) {
      return Optional.of(
          "a pod on %2$s uses it; first delete that pod; for a host that is lost, run mirrorctl failover %1$s --forget HOST"
              .formatted(volume, String.join(", ", hosts)));
    }
    if (!hosts.isEmpty()) {
      return Optional.of(
          "it is attached with --failover; on %2$s, first run mirrorctl detach %1$s --forget; for a host that is lost, run mirrorctl failover %1$s --forget HOST"
              .formatted(volume, String.join(", ", hosts)));
    }
    return record.servesPods() && isAbandoned(readClaim(uuid, cluster), record)
        ? findOpenDevice(volume)
        : findClient(volume);
  }

  /** Returns whether a claim was left by the host of a pod, which has since been withdrawn. */
  private static boolean isAbandoned(Claim claim, FailoverRecord record) {
    return claim.holder().usesFailover() && record.servesPods() && !record.inUse();
  }

  /**
   * Withdraws the silent hosts of a volume that pods have used, unless its lease is still held. A
   * host that returns enrolls again.
   */
  void withdrawSilentPodHosts(UUID array) throws IOException {
    if (failover.isEmpty()) {
      return;
    }
    FailoverView view = send(new FailoverRequest.Read(array));
    FailoverRecord record = view.record();
    Optional<String> holder = record.holder().map(FailoverRecord.Holder::host);
    if (!record.servesPods() || (holder.isPresent() && !view.holderSilent())) {
      return;
    }
    for (FailoverRecord.Candidate host : record.candidates()) {
      if (host.state() == FailoverRecord.State.OFFLINE || holder.equals(Optional.of(host.host()))) {
        var _ = send(new FailoverRequest.Withdraw(array, host.host()));
      }
    }
  }

  private FailoverView send(FailoverRequest request) throws IOException {
    List<FailoverReply> replies =
        Await.response(
            failover.orElseThrow().execute(List.of(request)), "withdrawing silent hosts");
    return switch (replies.getFirst()) {
      case FailoverReply.Accepted accepted -> accepted.view();
      case FailoverReply.Refused refused ->
          throw new IOException(
              "cannot withdraw the silent hosts: %s; try again".formatted(refused.message()));
    };
  }

  /**
   * Returns which hosts have reserved a volume, like {@link #find}, even if it runs on no node.
   * This method reads the stored claim, so the nodes that run the volume must have answered before.
   */
  Optional<String> findReservation(String volume, UUID uuid, Optional<ClusterNode> cluster)
      throws IOException {
    Claim claim = readClaim(uuid, cluster);
    FailoverRecord record = cluster.isPresent() ? readFailover(uuid) : FailoverRecord.NONE;
    List<String> hosts =
        claim.hasActiveHolder() && !isAbandoned(claim, record)
            ? List.of(claim.holder().name())
            : hostsOf(record);
    // Hosts can withdraw only from a running array, so one that cannot start needs another way.
    return hosts.isEmpty()
        ? Optional.empty()
        : Optional.of(
            "it is attached on %2$s, although it is not running; start it with mirrorctl assemble %1$s --remember, and run mirrorctl detach %1$s --forget there; if it cannot start, run mirrorctl stop %1$s --forget, and delete the files that mirrorctl status lists as unclaimed"
                .formatted(volume, String.join(", ", hosts)));
  }

  /**
   * Returns a client that is connected to this node, like {@link #find}. A LUN without sessions
   * does not count, and {@link #findReturningHost} judges the attached hosts.
   */
  Optional<String> findConnected(String volume, UUID uuid, boolean isBarred) throws IOException {
    if (has(volume, Use.MAPPING)) {
      return Optional.of("node %s is mapping it as a LUN; try again".formatted(node));
    }
    Optional<TargetRegistry.LunUsage> lun =
        iscsi.lunUsage(uuid).filter(use -> !use.initiators().isEmpty());
    if (lun.isPresent()) {
      return Optional.of(
          "it is %s, which has a session of %s; first unmount it there, and log out of the target"
              .formatted(lun.get(), String.join(", ", lun.get().initiators())));
    }
    if (iscsi.isSanitizing(uuid)) {
      return Optional.of(
          "an initiator is erasing its LUN with SANITIZE; wait until that has finished, or unmap the LUN");
    }
    Optional<RunningArray> running = arrays.state(volume).running();
    if (running.filter(other -> !other.uuid().equals(uuid)).isPresent()) {
      return Optional.empty();
    }
    if (!isBarred) {
      return arrays.attachedBy(volume).isPresent() ? findProgram(volume) : findOpenDevice(volume);
    }
    return findClient(volume)
        .or(() ->
            running
                .flatMap(array -> array.clientDevice().inFlight().oldest())
                .map(_ ->
                    "node %s is still executing requests of a former client; try again"
                        .formatted(node)));
  }

  /**
   * Returns a host that could replay its writes after a rollback, or start its services during one,
   * like {@link #findReservation}.
   *
   * @param detaching a host that will pause the failover and detach the volume first
   */
  Optional<String> findReturningHost(
      String volume, UUID uuid, Optional<ClusterNode> cluster, Optional<String> detaching)
      throws IOException {
    // The next head would resume the wipe, even if no node serves the LUN now.
    if (cluster.isPresent()
        && new ClusterTargetStore(cluster.get().lockspaceContext()).isSanitizing(uuid)) {
      return Optional.of(
          "its LUN has an unfinished SANITIZE; start a node with --iscsi, and unmap the LUN");
    }
    FailoverRecord record = cluster.isPresent() ? readFailover(uuid) : FailoverRecord.NONE;
    var hosts =
        new ReturningHosts(volume, readClaim(uuid, cluster), exports.sharedBy(volume), record);
    return hosts.objection(detaching, arrays.find(volume).mirror().incomplete().isSet());
  }

  /** Returns the initiators that may return to a volume with its data in their caches. */
  List<String> findReturningInitiators(UUID uuid) throws IOException {
    // Reading nothing for other volumes keeps their rollback independent of the targets.
    return describeLun(uuid).isPresent() ? iscsi.initiatorsWithoutLogout(uuid) : List.of();
  }

  /** Describes the LUN that presents a volume on any node, if there is one. */
  Optional<String> describeLun(UUID uuid) {
    return iscsi.lunOnAnyNode(uuid).map(TargetRegistry.LunUsage::toString);
  }

  private Claim readClaim(UUID uuid, Optional<ClusterNode> cluster) throws IOException {
    return cluster.isEmpty()
        ? arrays.localClaim(uuid)
        : Await.response(
            ClusterWideAttachmentLock.readClaim(
                cluster.get().lockspaceContext().store(), ClusterArrayEraser.lockspace(uuid)),
            "determining which host has the volume attached");
  }

  private FailoverRecord readFailover(UUID array) throws IOException {
    return Await.response(
            failover.orElseThrow().admission(array).confirm(), "reading the failover record")
        .orElse(FailoverRecord.NONE);
  }

  private static List<String> hostsOf(FailoverRecord record) {
    return record.hosts().stream()
        .filter(host -> host.state() != FailoverRecord.State.WITHDRAWN)
        .map(FailoverRecord.Candidate::host)
        .toList();
  }

  private Optional<String> findClient(String volume) throws IOException {
    Optional<String> host = arrays.attachedBy(volume);
    if (host.isPresent()) {
      return Optional.of(
          "it is attached on %1$s; first run mirrorctl detach %2$s --forget there; if %1$s is lost, attach and detach the volume on another host"
              .formatted(host.get(), volume));
    }
    return findOpenDevice(volume);
  }

  private Optional<String> findOpenDevice(String volume) {
    if (!exports.clients(volume).isEmpty()) {
      return Optional.of(
          "an NBD client of node %s has it open; first stop that client".formatted(node));
    }
    return findProgram(volume);
  }

  private Optional<String> findProgram(String volume) {
    if (has(volume, Use.JAVA_DEVICE)) {
      return Optional.of(
          "the Java program that runs node %s has it open; first close its block device"
              .formatted(node));
    }
    return Optional.empty();
  }
}

package io.mirrorctl.node.daemon.volumes;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.Scrubbing;
import io.mirrorctl.core.env.BackgroundTasks;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.daemon.EventKind;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.ReplicaStatus;
import io.mirrorctl.node.daemon.VolumeReplication;
import io.mirrorctl.node.daemon.arrays.RunningArray;
import io.mirrorctl.node.daemon.control.ControlServer;
import io.mirrorctl.node.daemon.events.EventFeed;
import io.mirrorctl.node.daemon.events.NodeEventFactory;
import io.mirrorctl.node.daemon.inventory.ClientRegistry;
import io.mirrorctl.node.daemon.inventory.ReplicaGrant;
import io.mirrorctl.volume.Volumes;
import io.mirrorctl.volume.replica.ReplicaReport;
import io.mirrorctl.volume.replica.Replicas;
import io.mirrorctl.volume.state.ReplicaRecord;
import io.mirrorctl.volume.state.SnapshotRecord;
import io.mirrorctl.volume.state.VolumeRecord;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.temporal.ChronoUnit;
import java.util.List;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.UUID;

/**
 * Executes the requests of {@link VolumeReplication}.
 *
 * <p>Threading: any thread.
 */
public final class ReplicaCommands {

  private static final System.Logger LOG = System.getLogger(ReplicaCommands.class.getName());

  private final Volumes volumes;
  private final Replicas replicas;
  private final VolumeStarter starter;
  private final ClientExclusion exclusion;
  private final ClientRegistry clients;
  private final String site;
  private final EventFeed events;

  ReplicaCommands(
      VolumeStarter starter,
      ClientExclusion exclusion,
      ClientRegistry clients,
      String site,
      EventFeed events) {
    this.volumes = starter.volumes();
    this.replicas = volumes.replicas();
    this.starter = starter;
    this.exclusion = exclusion;
    this.clients = clients;
    this.site = site;
    this.events = events;
  }

  /** Executes a request, and returns the response that it declares. */
  public Object execute(VolumeReplication<?> request, ControlServer.Listener client)
      throws IOException, InterruptedException {
    return switch (request) {
      case VolumeReplication.Grant r -> grant(r);
      case VolumeReplication.Follow r -> follow(r);
      case VolumeReplication.AwaitTransfer r -> {
        awaitVolume(r.array());
        replicas.awaitTransfer(r.array(), CopyCommands.progressOf(client, starter.env()));
        yield replica(r.array());
      }
      case VolumeReplication.End r -> end(r.array());
      case VolumeReplication.Promote r -> promote(r, client);
      case VolumeReplication.CheckDemotion(
              VolumeReplication.Demote r,
              Optional<String> detaching) -> {
        awaitVolume(r.array());
        VolumeRecord volume = replicas.checkDemotion(r.array(), r.force());
        exclusion.check(r.array(), volume.uuid(), detaching, r.initiatorsStopped());
        yield new NodeRequest.Nothing();
      }
      case VolumeReplication.Demote r -> {
        awaitVolume(r.array());
        replicas.demote(
            r.array(),
            r.force(),
            (volume, array) -> exclusion.hold(volume, array, r.initiatorsStopped()));
        publish(EventKind.DEMOTED, r.array(), "was demoted");
        yield new NodeRequest.Nothing();
      }
    };
  }

  /** Revokes the grant of a deleted volume, which could otherwise keep a port open. */
  public void onDeleted(UUID array) {
    try {
      clients.revokeGrant(array);
    } catch (IOException e) {
      LOG.log(
          Level.INFO,
          "any grant of the deleted volume remains in mirrorctl client list: {0}",
          e.getMessage());
    }
  }

  /** Reads the records and the pools, and returns all replications. */
  public List<ReplicaStatus> list() throws IOException {
    return replicas.refresh().stream().map(ReplicaCommands::status).toList();
  }

  static ReplicaStatus status(ReplicaReport report) {
    return new ReplicaStatus(
        report.volume(),
        report.isSource() ? ReplicaStatus.SOURCE : ReplicaStatus.REPLICA,
        switch (report.state()) {
          case STARTING -> ReplicaStatus.STARTING;
          case CURRENT -> ReplicaStatus.CURRENT;
          case LATE -> ReplicaStatus.LATE;
          case PROMOTED -> ReplicaStatus.PROMOTED;
          case BOTH_PROMOTED -> ReplicaStatus.BOTH_PROMOTED;
          case LOST -> ReplicaStatus.LOST;
        },
        report.peer(),
        report.snapshot(),
        report.time().map(time -> time.truncatedTo(ChronoUnit.SECONDS)),
        report.interval().truncatedTo(ChronoUnit.SECONDS),
        report.percent(),
        report.cause(),
        report.lackOfSpace());
  }

  private ReplicaStatus replica(String name) throws IOException {
    return list().stream()
        .filter(one -> one.volume().equals(name) && one.role().equals(ReplicaStatus.REPLICA))
        .findFirst()
        .orElseThrow(
            () -> ArrayException.failed("another command has ended the replication of " + name));
  }

  /** The flag of a volume is known only while it runs, and the node may have only just started. */
  private void awaitVolume(String name) throws IOException, InterruptedException {
    if (volumes.find(name).isPresent()) {
      var _ = starter.awaitRunning(starter.ready(name));
    }
  }

  private VolumeReplication.Granted grant(VolumeReplication.Grant request)
      throws IOException, InterruptedException {
    awaitVolume(request.array());
    UUID array = replicas.grant(request.array()).uuid();
    return new VolumeReplication.Granted(
        site, array, clients.grant(array, request).stream().map(Endpoint::toString).toList());
  }

  private VolumeReplication.Following follow(VolumeReplication.Follow request)
      throws IOException, InterruptedException {
    Optional<ReplicaRecord.Source> source = Optional.empty();
    if (request.grant().isPresent()) {
      ReplicaGrant grant = ReplicaGrant.decode(request.grant().get());
      source =
          Optional.of(
              new ReplicaRecord.Source(
                  grant.encode(), grant.site(), grant.volume(), grant.array()));
    }
    awaitVolume(request.array());
    OptionalLong firstBytes =
        replicas.follow(
            request.array(),
            new Replicas.Options(
                source,
                request.interval(),
                request.maxBytesPerSecond(),
                request.members(),
                request.force()));
    return new VolumeReplication.Following(replica(request.array()), firstBytes);
  }

  private NodeRequest.Outcome end(String name) throws IOException {
    Optional<VolumeRecord> volume = volumes.find(name);
    // The revocation closes the replica's connections, which keep the transfer snapshots open.
    if (volume.isPresent()) {
      clients.revokeGrant(volume.get().uuid());
    }
    replicas.forget(name);
    return new NodeRequest.Outcome(
        "this site no longer replicates %s, and keeps the snapshots that it has received"
            .formatted(name));
  }

  private VolumeReplication.Promoted promote(
      VolumeReplication.Promote request, ControlServer.Listener client)
      throws IOException, InterruptedException {
    String name = request.array();
    awaitVolume(name);
    Replicas.Promoted promoted =
        replicas.promote(
            name,
            request.snapshot(),
            request.force(),
            request.noUndo(),
            CopyCommands.progressOf(client, starter.env()));
    RunningArray array = starter.awaitRunning(promoted.volume());
    if (promoted.isNew()) {
      BackgroundTasks.onCompletion(
          array.sync().scrub(new Scrubbing.Correction.Mend()),
          (_, failure) -> {
            if (failure != null) {
              LOG.log(
                  Level.INFO,
                  "{0} was not checked after its promotion: {1}",
                  name,
                  failure.getMessage());
            }
          });
    }
    Optional<String> snapshot = promoted.snapshot().map(SnapshotRecord::label);
    publish(EventKind.PROMOTED, name, "was promoted with " + snapshot.orElse("its own data"));
    return new VolumeReplication.Promoted(
        name,
        snapshot,
        promoted.snapshot().map(one -> one.time().truncatedTo(ChronoUnit.SECONDS)),
        promoted.undo());
  }

  private void publish(EventKind kind, String volume, String message) {
    events.publish(
        NodeEventFactory.ofSnapshot(events.now(), kind, volume, message), LOG, Level.INFO);
  }
}

package io.mirrorctl.node.daemon.volumes;

import com.google.common.base.Throwables;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.pool.PoolException;
import io.mirrorctl.node.answer.CommandFailure;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.ProvisioningRefusal;
import io.mirrorctl.node.daemon.ProvisioningRefusal.Reason;
import io.mirrorctl.node.daemon.SnapshotChange;
import io.mirrorctl.node.daemon.SnapshotName;
import io.mirrorctl.node.daemon.VolumeProvisioning;
import io.mirrorctl.node.daemon.VolumeProvisioning.SnapshotKey;
import io.mirrorctl.node.daemon.VolumeProvisioning.Taken;
import io.mirrorctl.node.daemon.VolumeProvisioning.Volume;
import io.mirrorctl.node.daemon.control.ControlServer;
import io.mirrorctl.volume.Volumes;
import io.mirrorctl.volume.space.VolumeCapacity;
import io.mirrorctl.volume.state.CreatedVolume;
import io.mirrorctl.volume.state.SnapshotInfo;
import io.mirrorctl.volume.state.SnapshotRecord;
import io.mirrorctl.volume.state.VolumeOrigin;
import io.mirrorctl.volume.state.VolumeRecord;
import io.mirrorctl.volume.state.VolumeRequest;
import io.mirrorctl.volume.state.WorkState;
import java.io.IOException;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.stream.Stream;

/**
 * Executes the requests of {@link VolumeProvisioning} with the operators' commands.
 *
 * <p>Threading: any thread.
 */
public final class DriverCommands {
  private final Volumes volumes;
  private final VolumeCommands commands;
  private final CopyCommands copies;
  private final SnapshotCommands snapshots;
  private final ReplicaCommands replicas;
  private final VolumeDeletion deletion;
  private final VolumeStarter starter;
  private final VolumeUsers users;

  DriverCommands(
      Volumes volumes,
      VolumeCommands commands,
      CopyCommands copies,
      SnapshotCommands snapshots,
      ReplicaCommands replicas,
      VolumeDeletion deletion,
      VolumeStarter starter,
      VolumeUsers users) {
    this.volumes = volumes;
    this.commands = commands;
    this.copies = copies;
    this.snapshots = snapshots;
    this.replicas = replicas;
    this.deletion = deletion;
    this.starter = starter;
    this.users = users;
  }

  /** Executes a request, and returns the response that it declares. */
  public Object execute(VolumeProvisioning<?> request, ControlServer.Listener client)
      throws IOException, InterruptedException {
    return switch (request) {
      case VolumeProvisioning.Create r -> describe(provide(r, client));
      case VolumeProvisioning.Find r -> describe(require(r.array(), r.uuid()));
      case VolumeProvisioning.Grow r -> describe(grow(r));
      case VolumeProvisioning.Delete r -> delete(r);
      case VolumeProvisioning.Capacity r -> {
        VolumeCapacity room = volumes.capacity(r.members());
        yield new VolumeProvisioning.Room(room.totalBytes(), room.largestBytes());
      }
      case VolumeProvisioning.TakeSnapshot r -> describe(take(r));
      case VolumeProvisioning.DeleteSnapshot r -> deleteSnapshot(r.snapshot());
      case VolumeProvisioning.ListSnapshots _ ->
          readSnapshots()
              .filter(one -> one.state() == SnapshotRecord.State.READY)
              .map(DriverCommands::describe)
              .toList();
    };
  }

  private VolumeRecord provide(VolumeProvisioning.Create request, ControlServer.Listener client)
      throws IOException, InterruptedException {
    // This precedes every check, because the source or the space may be gone since the creation.
    Optional<VolumeRecord> existing = volumes.findComplete(request.array());
    if (existing.isPresent()) {
      return existing.get();
    }
    CreatedVolume created;
    try {
      created = create(request, client);
    } catch (IOException e) {
      if (volumes.find(request.array()).isEmpty()) {
        throw refusalOfCreation(e);
      }
      throw e instanceof ProvisioningRefusal ? inProgress(request.array()) : e;
    }
    var _ = commands.start(created);
    return created.record();
  }

  private CreatedVolume create(VolumeProvisioning.Create request, ControlServer.Listener client)
      throws IOException {
    if (request.source().isEmpty()) {
      return volumes.create(requestOf(request, request.sizeBytes()), false);
    }
    SnapshotKey source = request.source().get();
    long sourceBytes =
        findSnapshot(source)
            .orElseThrow(() ->
                new ProvisioningRefusal(
                    Reason.NOT_FOUND,
                    "there is no snapshot %s with the UUID %s; mirrorctl snapshot --list shows the snapshots"
                        .formatted(source.name(), source.uuid())))
            .sizeBytes();
    if (sourceBytes > Math.max(request.sizeBytes(), request.maxBytes())) {
      throw new ProvisioningRefusal(
          Reason.SIZE,
          "the snapshot %s does not fit into the requested size; request at least %d bytes"
              .formatted(source.name(), sourceBytes));
    }
    return copies.restore(
        requestOf(request, Math.max(request.sizeBytes(), sourceBytes)), byUuid(source), client);
  }

  private static VolumeRequest requestOf(VolumeProvisioning.Create request, long sizeBytes) {
    return new VolumeRequest(
        request.array(),
        sizeBytes,
        request.members(),
        0,
        List.of(),
        false,
        request.preferredHost(),
        Optional.of(new VolumeOrigin(request.claim(), request.source().map(SnapshotKey::uuid))));
  }

  private VolumeRecord grow(VolumeProvisioning.Grow request)
      throws IOException, InterruptedException {
    VolumeRecord volume = require(request.array(), request.uuid());
    long present = starter.awaitRunning(volume).clientDevice().sizeBytes();
    if (present >= request.sizeBytes()) {
      return volume.withSize(present);
    }
    try {
      // The record has the size of an interrupted grow, which cannot be undone.
      volumes.grow(volume, Math.max(request.sizeBytes(), volume.sizeBytes()));
    } catch (IOException e) {
      throw exceededLimit(e).map(reason -> refusal(reason, e)).orElse(e);
    }
    return require(request.array(), request.uuid());
  }

  private NodeRequest.Nothing delete(VolumeProvisioning.Delete request)
      throws IOException, InterruptedException {
    Optional<VolumeRecord> volume = find(request.array(), request.uuid());
    if (volume.isPresent()) {
      users.withdrawSilentPodHosts(request.uuid());
      try {
        var _ = deletion.run(volume.get());
      } catch (ArrayException e) {
        throw refusalOfDeletion(e);
      }
      replicas.onDeleted(request.uuid());
    }
    return new NodeRequest.Nothing();
  }

  private SnapshotRecord take(VolumeProvisioning.TakeSnapshot request)
      throws IOException, InterruptedException {
    Optional<SnapshotRecord> existing = snapshotNamed(request.name());
    if (existing.isPresent()) {
      if (existing.get().state() != SnapshotRecord.State.READY) {
        throw inProgress(existing.get().label());
      }
      return existing.get();
    }
    VolumeRecord volume = require(request.array(), request.uuid());
    try {
      return snapshots.create(volume, request.name()).record();
    } catch (IOException e) {
      // An unavailable pool can return with a finished image, which is a snapshot too.
      boolean mayAppear = WorkState.of(e).filter(state -> state != WorkState.ENDED).isPresent();
      throw mayAppear || snapshotNamed(request.name()).isPresent() ? e : refusalOfCreation(e);
    }
  }

  private NodeRequest.Nothing deleteSnapshot(SnapshotKey key) throws IOException {
    if (findSnapshot(key).isPresent()) {
      try {
        var _ = snapshots.delete(SnapshotChange.Delete.of(byUuid(key)));
      } catch (ArrayException e) {
        throw refusalOfDeletion(e);
      }
    }
    return new NodeRequest.Nothing();
  }

  private Optional<VolumeRecord> find(String name, UUID uuid) throws IOException {
    return volumes.findAlone(name).filter(volume -> volume.uuid().equals(uuid));
  }

  private VolumeRecord require(String name, UUID uuid) throws IOException {
    return find(name, uuid)
        .filter(volume -> volume.state() == VolumeRecord.State.READY)
        .orElseThrow(() ->
            new ProvisioningRefusal(
                Reason.NOT_FOUND,
                "there is no volume %1$s with the UUID %2$s; check both with mirrorctl detail %1$s"
                    .formatted(name, uuid)));
  }

  private Stream<SnapshotRecord> readSnapshots() throws IOException {
    return volumes.snapshots().refresh().stream()
        .map(SnapshotInfo::record)
        .filter(one -> one.state() != SnapshotRecord.State.DELETED);
  }

  private Optional<SnapshotRecord> findSnapshot(SnapshotKey key) throws IOException {
    return readSnapshots().filter(one -> keyOf(one).equals(key)).findFirst();
  }

  private Optional<SnapshotRecord> snapshotNamed(String name) throws IOException {
    return readSnapshots().filter(one -> one.name().equals(name)).findFirst();
  }

  private static SnapshotKey keyOf(SnapshotRecord snapshot) {
    return new SnapshotKey(new SnapshotName(snapshot.volume(), snapshot.name()), snapshot.uuid());
  }

  private static SnapshotName byUuid(SnapshotKey key) {
    return new SnapshotName(key.name().volume(), key.uuid().toString());
  }

  private Volume describe(VolumeRecord volume) throws IOException {
    return new Volume(
        volume.name(),
        volume.uuid(),
        volume.sizeBytes(),
        (int) volume.files().stream().filter(copy -> copy.replaces().isEmpty()).count(),
        volumes.origin(volume.uuid()).snapshot());
  }

  private static Taken describe(SnapshotRecord snapshot) {
    return new Taken(keyOf(snapshot), snapshot.array(), snapshot.time(), snapshot.sizeBytes());
  }

  private static IOException inProgress(String name) {
    return ArrayException.failed("an earlier request is creating %s; try again".formatted(name));
  }

  /** Classifies the failure of a creation that is known to have left nothing. */
  private static IOException refusalOfCreation(IOException failure) {
    return exceededLimit(failure)
        .or(() -> Optional.of(Reason.STATE).filter(_ -> failure instanceof ArrayException))
        .map(reason -> refusal(reason, failure))
        .orElse(failure);
  }

  private static IOException refusalOfDeletion(ArrayException failure) {
    return failure.reason() == ArrayException.Reason.PROTECTED
        ? refusal(Reason.STATE, failure)
        : failure;
  }

  private static Optional<Reason> exceededLimit(IOException failure) {
    boolean isPoolFull =
        Throwables.getCausalChain(failure).stream()
            .anyMatch(cause ->
                cause instanceof PoolException e && e.reason() == PoolException.Reason.NO_SPACE);
    return isPoolFull || ArrayException.exceeds(failure, ArrayException.Limit.CAPACITY)
        ? Optional.of(Reason.CAPACITY)
        : Optional.of(Reason.SIZE)
            .filter(_ -> ArrayException.exceeds(failure, ArrayException.Limit.SIZE));
  }

  private static IOException refusal(Reason reason, IOException failure) {
    return new ProvisioningRefusal(reason, CommandFailure.of(failure).text());
  }
}

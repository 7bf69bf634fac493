package io.mirrorctl.kubernetes.controller;

import static io.mirrorctl.kubernetes.csi.CsiCalls.refusal;
import static io.mirrorctl.kubernetes.csi.CsiCalls.required;

import com.google.protobuf.Timestamp;
import io.grpc.Status;
import io.mirrorctl.kubernetes.csi.CsiCalls;
import io.mirrorctl.kubernetes.csi.VolumeId;
import io.mirrorctl.kubernetes.proto.CreateSnapshotRequest;
import io.mirrorctl.kubernetes.proto.CreateSnapshotResponse;
import io.mirrorctl.kubernetes.proto.DeleteSnapshotRequest;
import io.mirrorctl.kubernetes.proto.Empty;
import io.mirrorctl.kubernetes.proto.ListSnapshotsRequest;
import io.mirrorctl.kubernetes.proto.ListSnapshotsResponse;
import io.mirrorctl.kubernetes.proto.Snapshot;
import io.mirrorctl.node.daemon.VolumeProvisioning;
import io.mirrorctl.node.daemon.VolumeProvisioning.SnapshotKey;
import io.mirrorctl.node.daemon.VolumeProvisioning.Taken;
import java.io.IOException;
import java.time.Instant;
import java.util.Comparator;
import java.util.List;
import java.util.Optional;

/** The calls of the Controller service that concern snapshots. All methods block. */
record SnapshotCalls(NodeRequests node, CsiCalls calls) {

  CreateSnapshotResponse create(CreateSnapshotRequest request)
      throws IOException, InterruptedException {
    String requestName = required("name", request.getName());
    Parameters.checkForSnapshot(request.getParametersMap());
    VolumeId source = VolumeId.require(required("source_volume_id", request.getSourceVolumeId()));
    String name = Names.derive(requestName, requestName);
    var creation = new VolumeProvisioning.TakeSnapshot(source.name(), source.uuid(), name);
    Taken snapshot = calls.exclusively("@" + name, () -> node.send(creation));
    if (!sourceOf(snapshot).equals(source)) {
      throw refusal(
          Status.ALREADY_EXISTS,
          "\"%s\" already exists as a snapshot of the volume %s; use another name",
          requestName,
          sourceOf(snapshot));
    }
    return CreateSnapshotResponse.newBuilder().setSnapshot(describe(snapshot)).build();
  }

  Empty delete(DeleteSnapshotRequest request) throws IOException, InterruptedException {
    Optional<SnapshotKey> key =
        Names.parseSnapshotId(required("snapshot_id", request.getSnapshotId()));
    if (key.isPresent()) {
      var deletion = new VolumeProvisioning.DeleteSnapshot(key.get());
      var _ = calls.exclusively("@" + key.get().name().name(), () -> node.send(deletion));
    }
    return Empty.getDefaultInstance();
  }

  /** A page's token is the ID of its first snapshot, so concurrent changes skip no other one. */
  ListSnapshotsResponse list(ListSnapshotsRequest request) throws InterruptedException {
    int maxEntries = request.getMaxEntries();
    if (maxEntries < 0) {
      throw refusal(
          Status.INVALID_ARGUMENT,
          "max_entries is %d; specify a positive number, or omit it",
          maxEntries);
    }
    String token = request.getStartingToken();
    if (!token.isEmpty() && Names.parseSnapshotId(token).isEmpty()) {
      throw refusal(
          Status.ABORTED, "the starting_token \"%s\" is invalid; start again without one", token);
    }
    List<Snapshot> remaining =
        node.send(new VolumeProvisioning.ListSnapshots()).stream()
            .filter(snapshot -> matches(snapshot, request))
            .map(SnapshotCalls::describe)
            .filter(snapshot -> snapshot.getSnapshotId().compareTo(token) >= 0)
            .sorted(Comparator.comparing(Snapshot::getSnapshotId))
            .toList();
    var response = ListSnapshotsResponse.newBuilder();
    for (Snapshot snapshot : remaining) {
      if (maxEntries > 0 && response.getEntriesCount() == maxEntries) {
        response.setNextToken(snapshot.getSnapshotId());
        break;
      }
      response.addEntriesBuilder().setSnapshot(snapshot);
    }
    return response.build();
  }

  private static boolean matches(Taken snapshot, ListSnapshotsRequest request) {
    String id = request.getSnapshotId();
    String source = request.getSourceVolumeId();
    return (id.isEmpty() || Names.parseSnapshotId(id).equals(Optional.of(snapshot.key())))
        && (source.isEmpty() || VolumeId.parse(source).equals(Optional.of(sourceOf(snapshot))));
  }

  private static VolumeId sourceOf(Taken snapshot) {
    return new VolumeId(snapshot.key().name().volume(), snapshot.volume());
  }

  private static Snapshot describe(Taken snapshot) {
    Instant time = snapshot.time();
    long seconds = time.getEpochSecond();
    int nanos = time.getNano();
    return Snapshot.newBuilder()
        .setSnapshotId(Names.snapshotId(snapshot.key()))
        .setSourceVolumeId(sourceOf(snapshot).toString())
        .setSizeBytes(snapshot.sizeBytes())
        .setCreationTime(Timestamp.newBuilder().setSeconds(seconds).setNanos(nanos))
        .setReadyToUse(true)
        .build();
  }
}

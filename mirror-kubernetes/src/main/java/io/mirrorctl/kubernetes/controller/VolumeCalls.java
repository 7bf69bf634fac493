package io.mirrorctl.kubernetes.controller;

import static io.mirrorctl.kubernetes.csi.CsiCalls.refusal;
import static io.mirrorctl.kubernetes.csi.CsiCalls.required;

import com.google.protobuf.Int64Value;
import io.grpc.Status;
import io.grpc.StatusRuntimeException;
import io.mirrorctl.kubernetes.csi.CsiCalls;
import io.mirrorctl.kubernetes.csi.Driver;
import io.mirrorctl.kubernetes.csi.VolumeAccess;
import io.mirrorctl.kubernetes.csi.VolumeId;
import io.mirrorctl.kubernetes.proto.CapacityRange;
import io.mirrorctl.kubernetes.proto.ControllerExpandVolumeRequest;
import io.mirrorctl.kubernetes.proto.ControllerExpandVolumeResponse;
import io.mirrorctl.kubernetes.proto.CreateVolumeRequest;
import io.mirrorctl.kubernetes.proto.CreateVolumeResponse;
import io.mirrorctl.kubernetes.proto.DeleteVolumeRequest;
import io.mirrorctl.kubernetes.proto.Empty;
import io.mirrorctl.kubernetes.proto.GetCapacityRequest;
import io.mirrorctl.kubernetes.proto.GetCapacityResponse;
import io.mirrorctl.kubernetes.proto.Topology;
import io.mirrorctl.kubernetes.proto.ValidateVolumeCapabilitiesRequest;
import io.mirrorctl.kubernetes.proto.ValidateVolumeCapabilitiesResponse;
import io.mirrorctl.kubernetes.proto.Volume;
import io.mirrorctl.kubernetes.proto.VolumeCapability;
import io.mirrorctl.node.daemon.VolumeProvisioning;
import io.mirrorctl.node.daemon.VolumeProvisioning.SnapshotKey;
import java.io.IOException;
import java.util.List;
import java.util.Optional;

/** The calls of the Controller service that concern volumes. All methods block. */
record VolumeCalls(Driver driver, NodeRequests node, CsiCalls calls) {

  CreateVolumeResponse create(CreateVolumeRequest request)
      throws IOException, InterruptedException {
    String requestName = required("name", request.getName());
    checkPresent(request.getVolumeCapabilitiesList());
    List<VolumeAccess> uses =
        request.getVolumeCapabilitiesList().stream().map(VolumeAccess::of).toList();
    Parameters parameters = Parameters.of(request.getParametersMap());
    SizeRange sizes = SizeRange.of(request.getCapacityRange(), uses);
    Optional<SnapshotKey> source = sourceOf(request);
    checkTopology(request.getAccessibilityRequirements().getRequisiteList());

    String name = Names.derive(parameters.claimName().orElse(requestName), requestName);
    boolean hasSize = request.getCapacityRange().getRequiredBytes() > 0;
    var creation =
        new VolumeProvisioning.Create(
            name,
            hasSize || source.isPresent() ? sizes.minBytes() : sizes.defaultBytes(),
            hasSize ? sizes.minBytes() : sizes.maxBytes(),
            parameters.members(),
            source,
            parameters.preferredHost(),
            parameters.claim());
    VolumeProvisioning.Volume volume = calls.exclusively(name, () -> node.send(creation));
    if (!sizes.contains(volume.sizeBytes())
        || volume.members() != parameters.members()
        || !volume.source().equals(source.map(SnapshotKey::uuid))) {
      throw refusal(
          Status.ALREADY_EXISTS,
          "\"%s\" already exists as the volume %s, with %d bytes, %d members and %s as its source; use another name, or request those properties",
          requestName,
          name,
          volume.sizeBytes(),
          volume.members(),
          volume.source().map(uuid -> "the snapshot " + uuid).orElse("no snapshot"));
    }
    Volume.Builder result =
        Volume.newBuilder()
            .setVolumeId(new VolumeId(name, volume.uuid()).toString())
            .setCapacityBytes(volume.sizeBytes())
            .addAccessibleTopology(driver.topology());
    if (source.isPresent()) {
      result.setContentSource(request.getVolumeContentSource());
    }
    return CreateVolumeResponse.newBuilder().setVolume(result).build();
  }

  private static void checkPresent(List<VolumeCapability> capabilities) {
    if (capabilities.isEmpty()) {
      throw refusal(Status.INVALID_ARGUMENT, "the request has no volume_capabilities; specify one");
    }
  }

  private static Optional<SnapshotKey> sourceOf(CreateVolumeRequest request) {
    if (!request.hasVolumeContentSource()) {
      return Optional.empty();
    }
    if (!request.getVolumeContentSource().hasSnapshot()) {
      throw refusal(
          Status.INVALID_ARGUMENT,
          "only a snapshot can be the source of a volume; take a snapshot, and restore that");
    }
    String id =
        required("snapshot_id", request.getVolumeContentSource().getSnapshot().getSnapshotId());
    Optional<SnapshotKey> source = Names.parseSnapshotId(id);
    if (source.isEmpty()) {
      throw refusal(
          Status.NOT_FOUND,
          "\"%s\" is not the ID of a snapshot; write VOLUME@NAME/UUID, with the UUID that mirrorctl detail VOLUME@NAME shows",
          id);
    }
    return source;
  }

  private void checkTopology(List<Topology> requisite) {
    if (!requisite.isEmpty() && requisite.stream().noneMatch(this::isThisCluster)) {
      throw refusal(
          Status.RESOURCE_EXHAUSTED,
          "the volume is required in %s, but this driver serves only %s; allow that topology",
          requisite.stream().map(Topology::getSegmentsMap).toList(),
          driver.topology().getSegmentsMap());
    }
  }

  private boolean isThisCluster(Topology topology) {
    return driver.cluster().equals(topology.getSegmentsMap().get(Driver.TOPOLOGY_KEY));
  }

  Empty delete(DeleteVolumeRequest request) throws IOException, InterruptedException {
    Optional<VolumeId> id = VolumeId.parse(request.getVolumeId());
    if (id.isPresent()) {
      var deletion = new VolumeProvisioning.Delete(id.get().name(), id.get().uuid());
      var _ = calls.exclusively(deletion.array(), () -> node.send(deletion));
    }
    return Empty.getDefaultInstance();
  }

  ValidateVolumeCapabilitiesResponse validate(ValidateVolumeCapabilitiesRequest request)
      throws InterruptedException {
    checkPresent(request.getVolumeCapabilitiesList());
    VolumeId id = VolumeId.require(request.getVolumeId());
    VolumeProvisioning.Volume volume = node.send(new VolumeProvisioning.Find(id.name(), id.uuid()));
    var response = ValidateVolumeCapabilitiesResponse.newBuilder();
    objection(request, volume)
        .ifPresentOrElse(
            response::setMessage,
            () ->
                response
                    .getConfirmedBuilder()
                    .putAllVolumeContext(request.getVolumeContextMap())
                    .addAllVolumeCapabilities(request.getVolumeCapabilitiesList())
                    .putAllParameters(request.getParametersMap()));
    return response.build();
  }

  private static Optional<String> objection(
      ValidateVolumeCapabilitiesRequest request, VolumeProvisioning.Volume volume) {
    try {
      request.getVolumeCapabilitiesList().forEach(VolumeAccess::of);
      int members = Parameters.of(request.getParametersMap()).members();
      return request.containsParameters(Parameters.MEMBERS) && members != volume.members()
          ? Optional.of(
              "the volume has %d members instead of %d".formatted(volume.members(), members))
          : Optional.empty();
    } catch (StatusRuntimeException unsupported) {
      return Optional.of(String.valueOf(unsupported.getStatus().getDescription()));
    }
  }

  ControllerExpandVolumeResponse expand(ControllerExpandVolumeRequest request)
      throws IOException, InterruptedException {
    CapacityRange range = request.getCapacityRange();
    if (range.getRequiredBytes() == 0 && range.getLimitBytes() == 0) {
      throw refusal(Status.INVALID_ARGUMENT, "the request has no capacity_range; specify one");
    }
    if (request.hasVolumeCapability()) {
      var _ = VolumeAccess.of(request.getVolumeCapability());
    }
    SizeRange sizes = SizeRange.of(range, List.of());
    VolumeId id = VolumeId.require(request.getVolumeId());
    var growth = new VolumeProvisioning.Grow(id.name(), id.uuid(), sizes.minBytes());
    long bytes = calls.exclusively(id.name(), () -> node.send(growth)).sizeBytes();
    if (!sizes.contains(bytes)) {
      throw refusal(
          Status.OUT_OF_RANGE,
          "%s already has %d bytes, and a volume cannot shrink; raise or omit the limit",
          id.name(),
          bytes);
    }
    // Even a raw device needs NodeExpandVolume, which waits until the host sees the new size.
    return ControllerExpandVolumeResponse.newBuilder()
        .setCapacityBytes(bytes)
        .setNodeExpansionRequired(true)
        .build();
  }

  /** The capabilities are ignored, because the standard provisioner sends an incomplete one. */
  GetCapacityResponse capacity(GetCapacityRequest request) throws InterruptedException {
    int members = Parameters.of(request.getParametersMap()).members();
    Topology topology = request.getAccessibleTopology();
    VolumeProvisioning.Room room =
        topology.getSegmentsCount() == 0 || isThisCluster(topology)
            ? node.send(new VolumeProvisioning.Capacity(members))
            : new VolumeProvisioning.Room(0, 0);
    return GetCapacityResponse.newBuilder()
        .setAvailableCapacity(room.totalBytes())
        .setMaximumVolumeSize(Int64Value.of(room.largestBytes()))
        .build();
  }
}

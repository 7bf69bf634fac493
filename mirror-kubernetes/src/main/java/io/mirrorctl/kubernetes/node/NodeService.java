package io.mirrorctl.kubernetes.node;

import static io.mirrorctl.kubernetes.csi.CsiCalls.refusal;

import io.grpc.Status;
import io.grpc.stub.StreamObserver;
import io.mirrorctl.attach.AttachmentStateRecord;
import io.mirrorctl.attach.BlockDeviceBackend;
import io.mirrorctl.attach.FileSystemProbe;
import io.mirrorctl.kubernetes.csi.CsiCalls;
import io.mirrorctl.kubernetes.csi.Driver;
import io.mirrorctl.kubernetes.csi.VolumeAccess;
import io.mirrorctl.kubernetes.csi.VolumeId;
import io.mirrorctl.kubernetes.proto.Empty;
import io.mirrorctl.kubernetes.proto.NodeExpandVolumeRequest;
import io.mirrorctl.kubernetes.proto.NodeExpandVolumeResponse;
import io.mirrorctl.kubernetes.proto.NodeGetCapabilitiesResponse;
import io.mirrorctl.kubernetes.proto.NodeGetInfoResponse;
import io.mirrorctl.kubernetes.proto.NodeGetVolumeStatsRequest;
import io.mirrorctl.kubernetes.proto.NodeGetVolumeStatsResponse;
import io.mirrorctl.kubernetes.proto.NodeGrpc;
import io.mirrorctl.kubernetes.proto.NodePublishVolumeRequest;
import io.mirrorctl.kubernetes.proto.NodeServiceCapability.RPC;
import io.mirrorctl.kubernetes.proto.NodeStageVolumeRequest;
import io.mirrorctl.kubernetes.proto.NodeUnpublishVolumeRequest;
import io.mirrorctl.kubernetes.proto.NodeUnstageVolumeRequest;
import io.mirrorctl.kubernetes.proto.VolumeUsage;
import io.mirrorctl.node.daemon.FileSystemUsage;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Optional;

/**
 * The Node service of CSI. It checks the requests, and leaves the work to a {@link StagedVolume}.
 */
public final class NodeService extends NodeGrpc.NodeImplBase {
  private static final String POD_UID = "csi.storage.k8s.io/pod.uid";
  private static final Duration GROWTH_TIMEOUT = Duration.ofMinutes(1);
  private static final Duration POLL_INTERVAL = Duration.ofMillis(100);

  private final Driver driver;
  private final PodLookup pods;
  private final CsiCalls calls;

  public NodeService(Driver driver, PodLookup pods) {
    this.driver = driver;
    this.pods = pods;
    this.calls = new CsiCalls(driver.env());
  }

  private interface Change {
    void apply(StagedVolume volume) throws IOException, InterruptedException;
  }

  private Empty change(VolumeId id, Change change) throws IOException, InterruptedException {
    return calls.exclusively(
        id.name(),
        () -> {
          change.apply(new StagedVolume(id, driver, pods));
          return Empty.getDefaultInstance();
        });
  }

  @Override
  public void nodeGetCapabilities(
      Empty request, StreamObserver<NodeGetCapabilitiesResponse> caller) {
    var response = NodeGetCapabilitiesResponse.newBuilder();
    for (RPC.Type type :
        List.of(
            RPC.Type.STAGE_UNSTAGE_VOLUME,
            RPC.Type.GET_VOLUME_STATS,
            RPC.Type.EXPAND_VOLUME,
            RPC.Type.SINGLE_NODE_MULTI_WRITER)) {
      response.addCapabilitiesBuilder().setRpc(RPC.newBuilder().setType(type));
    }
    calls.answer(caller, response::build);
  }

  @Override
  public void nodeGetInfo(Empty request, StreamObserver<NodeGetInfoResponse> caller) {
    calls.answer(
        caller,
        NodeGetInfoResponse.newBuilder()
                .setNodeId(driver.host())
                .setAccessibleTopology(driver.topology())
            ::build);
  }

  @Override
  public void nodeStageVolume(NodeStageVolumeRequest request, StreamObserver<Empty> caller) {
    calls.answer(
        caller,
        () -> {
          Path staging = VolumeMounter.path("staging_target_path", request.getStagingTargetPath());
          VolumeAccess access = VolumeAccess.of(request.getVolumeCapability());
          return change(
              VolumeId.require(request.getVolumeId()),
              volume -> {
                var _ = volume.stage(access, staging);
              });
        });
  }

  @Override
  public void nodeUnstageVolume(NodeUnstageVolumeRequest request, StreamObserver<Empty> caller) {
    calls.answer(
        caller,
        () -> {
          Path staging = VolumeMounter.path("staging_target_path", request.getStagingTargetPath());
          Optional<VolumeId> id = VolumeId.parse(request.getVolumeId());
          return id.isEmpty()
              ? Empty.getDefaultInstance()
              : change(id.get(), volume -> volume.unstage(staging));
        });
  }

  @Override
  public void nodePublishVolume(NodePublishVolumeRequest request, StreamObserver<Empty> caller) {
    calls.answer(
        caller,
        () -> {
          Path target = VolumeMounter.path("target_path", request.getTargetPath());
          VolumeAccess access = VolumeAccess.of(request.getVolumeCapability());
          VolumeId id = VolumeId.require(request.getVolumeId());
          if (request.getStagingTargetPath().isEmpty()) {
            throw refusal(
                Status.FAILED_PRECONDITION,
                "the request has no staging_target_path; stage the volume, and specify its path");
          }
          Path staging = VolumeMounter.path("staging_target_path", request.getStagingTargetPath());
          boolean readOnly = request.getReadonly() || access.isReadOnly();
          Optional<String> pod = Optional.ofNullable(request.getVolumeContextMap().get(POD_UID));
          return change(id, volume -> volume.publish(access, staging, target, readOnly, pod));
        });
  }

  @Override
  public void nodeUnpublishVolume(
      NodeUnpublishVolumeRequest request, StreamObserver<Empty> caller) {
    calls.answer(
        caller,
        () -> {
          Path target = VolumeMounter.path("target_path", request.getTargetPath());
          Optional<VolumeId> id = VolumeId.parse(request.getVolumeId());
          return calls.exclusively(
              id.map(VolumeId::name).orElse(target.toString()),
              () -> {
                VolumeMounter.unmount(target);
                var _ = Files.deleteIfExists(target); // This fails for a directory with files.
                return Empty.getDefaultInstance();
              });
        });
  }

  @Override
  public void nodeExpandVolume(
      NodeExpandVolumeRequest request, StreamObserver<NodeExpandVolumeResponse> caller) {
    calls.answer(
        caller,
        () -> {
          var _ = CsiCalls.required("volume_path", request.getVolumePath());
          VolumeId id = VolumeId.require(request.getVolumeId());
          var volume = new StagedVolume(id, driver, pods);
          return calls.exclusively(
              id.name(),
              () -> {
                AttachmentStateRecord attachment = at(volume, request.getVolumePath());
                long bytes = awaitSize(attachment, request.getCapacityRange().getRequiredBytes());
                if (!attachment.mounts().isEmpty()) {
                  volume.resizeFileSystem(bytes);
                }
                return NodeExpandVolumeResponse.newBuilder().setCapacityBytes(bytes).build();
              });
        });
  }

  private long awaitSize(AttachmentStateRecord attachment, long required)
      throws IOException, InterruptedException {
    long deadline = driver.env().millis() + GROWTH_TIMEOUT.toMillis();
    while (true) {
      long bytes = BlockDeviceBackend.sizeBytes(attachment.device().orElseThrow());
      if (bytes >= required) {
        return bytes;
      }
      if (driver.env().millis() > deadline) {
        throw refusal(
            Status.OUT_OF_RANGE,
            "%s has %d bytes instead of %d; expand the volume first, and see mirrorctl status",
            attachment.name(),
            bytes,
            required);
      }
      driver.env().sleep(POLL_INTERVAL);
    }
  }

  /** No volume is mounted at a relative path, so the specification makes that {@code NOT_FOUND}. */
  private static AttachmentStateRecord at(StagedVolume volume, String path) throws IOException {
    return volume.at(
        path.startsWith("/") ? VolumeMounter.path("volume_path", path) : Path.of(path));
  }

  @Override
  public void nodeGetVolumeStats(
      NodeGetVolumeStatsRequest request, StreamObserver<NodeGetVolumeStatsResponse> caller) {
    calls.answer(
        caller,
        () -> {
          var _ = CsiCalls.required("volume_path", request.getVolumePath());
          var volume = new StagedVolume(VolumeId.require(request.getVolumeId()), driver, pods);
          return stats(at(volume, request.getVolumePath()));
        });
  }

  /** The attach service's measurement is used, because it never waits for a stalled device. */
  private NodeGetVolumeStatsResponse stats(AttachmentStateRecord attachment) throws IOException {
    var response = NodeGetVolumeStatsResponse.newBuilder();
    if (attachment.mounts().isEmpty()) {
      long bytes = BlockDeviceBackend.sizeBytes(attachment.device().orElseThrow());
      response.addUsageBuilder().setUnit(VolumeUsage.Unit.BYTES).setTotal(bytes);
      return response.build();
    }
    FileSystemUsage measured =
        FileSystemProbe.latest(attachment, driver.env()).stream()
            .findFirst()
            .or(() -> FileSystemProbe.fresh(attachment, driver.env()).stream().findFirst())
            .orElseThrow(() ->
                refusal(
                    Status.UNAVAILABLE,
                    "the file system of %s does not answer; see mirrorctl status",
                    attachment.name()));
    return response
        .addUsage(usage(VolumeUsage.Unit.BYTES, measured.bytes()))
        .addUsage(usage(VolumeUsage.Unit.INODES, measured.inodes()))
        .build();
  }

  private static VolumeUsage usage(VolumeUsage.Unit unit, FileSystemUsage.Amount amount) {
    return VolumeUsage.newBuilder()
        .setUnit(unit)
        .setTotal(amount.total())
        .setUsed(amount.used())
        .setAvailable(amount.available())
        .build();
  }
}

package io.mirrorctl.kubernetes.controller;

import io.grpc.stub.StreamObserver;
import io.mirrorctl.kubernetes.csi.CsiCalls;
import io.mirrorctl.kubernetes.csi.Driver;
import io.mirrorctl.kubernetes.proto.ControllerExpandVolumeRequest;
import io.mirrorctl.kubernetes.proto.ControllerExpandVolumeResponse;
import io.mirrorctl.kubernetes.proto.ControllerGetCapabilitiesResponse;
import io.mirrorctl.kubernetes.proto.ControllerGrpc;
import io.mirrorctl.kubernetes.proto.ControllerServiceCapability.RPC;
import io.mirrorctl.kubernetes.proto.CreateSnapshotRequest;
import io.mirrorctl.kubernetes.proto.CreateSnapshotResponse;
import io.mirrorctl.kubernetes.proto.CreateVolumeRequest;
import io.mirrorctl.kubernetes.proto.CreateVolumeResponse;
import io.mirrorctl.kubernetes.proto.DeleteSnapshotRequest;
import io.mirrorctl.kubernetes.proto.DeleteVolumeRequest;
import io.mirrorctl.kubernetes.proto.Empty;
import io.mirrorctl.kubernetes.proto.GetCapacityRequest;
import io.mirrorctl.kubernetes.proto.GetCapacityResponse;
import io.mirrorctl.kubernetes.proto.ListSnapshotsRequest;
import io.mirrorctl.kubernetes.proto.ListSnapshotsResponse;
import io.mirrorctl.kubernetes.proto.ValidateVolumeCapabilitiesRequest;
import io.mirrorctl.kubernetes.proto.ValidateVolumeCapabilitiesResponse;
import java.util.List;

/**
 * The Controller service of CSI. It stores nothing, so the driver of any host can repeat any call.
 *
 * <p>After {@code UNAVAILABLE} or {@code ABORTED}, a call may have taken effect, and must be
 * repeated. After any other refusal, a creation has left nothing behind.
 *
 * <p>Threading: any thread.
 */
public final class ControllerService extends ControllerGrpc.ControllerImplBase {
  private static final List<RPC.Type> CAPABILITIES =
      List.of(
          RPC.Type.CREATE_DELETE_VOLUME,
          RPC.Type.GET_CAPACITY,
          RPC.Type.CREATE_DELETE_SNAPSHOT,
          RPC.Type.LIST_SNAPSHOTS,
          RPC.Type.EXPAND_VOLUME,
          RPC.Type.SINGLE_NODE_MULTI_WRITER);

  private final CsiCalls calls;
  private final VolumeCalls volumes;
  private final SnapshotCalls snapshots;

  public ControllerService(Driver driver) {
    var node = new NodeRequests(driver.node());
    calls = new CsiCalls(driver.env());
    volumes = new VolumeCalls(driver, node, calls);
    snapshots = new SnapshotCalls(node, calls);
  }

  @Override
  public void controllerGetCapabilities(
      Empty request, StreamObserver<ControllerGetCapabilitiesResponse> caller) {
    var response = ControllerGetCapabilitiesResponse.newBuilder();
    for (RPC.Type type : CAPABILITIES) {
      response.addCapabilitiesBuilder().getRpcBuilder().setType(type);
    }
    calls.answer(caller, response::build);
  }

  @Override
  public void createVolume(
      CreateVolumeRequest request, StreamObserver<CreateVolumeResponse> caller) {
    calls.answer(caller, () -> volumes.create(request));
  }

  @Override
  public void deleteVolume(DeleteVolumeRequest request, StreamObserver<Empty> caller) {
    calls.answer(caller, () -> volumes.delete(request));
  }

  @Override
  public void validateVolumeCapabilities(
      ValidateVolumeCapabilitiesRequest request,
      StreamObserver<ValidateVolumeCapabilitiesResponse> caller) {
    calls.answer(caller, () -> volumes.validate(request));
  }

  @Override
  public void controllerExpandVolume(
      ControllerExpandVolumeRequest request,
      StreamObserver<ControllerExpandVolumeResponse> caller) {
    calls.answer(caller, () -> volumes.expand(request));
  }

  @Override
  public void getCapacity(GetCapacityRequest request, StreamObserver<GetCapacityResponse> caller) {
    calls.answer(caller, () -> volumes.capacity(request));
  }

  @Override
  public void createSnapshot(
      CreateSnapshotRequest request, StreamObserver<CreateSnapshotResponse> caller) {
    calls.answer(caller, () -> snapshots.create(request));
  }

  @Override
  public void deleteSnapshot(DeleteSnapshotRequest request, StreamObserver<Empty> caller) {
    calls.answer(caller, () -> snapshots.delete(request));
  }

  @Override
  public void listSnapshots(
      ListSnapshotsRequest request, StreamObserver<ListSnapshotsResponse> caller) {
    calls.answer(caller, () -> snapshots.list(request));
  }
}

package io.mirrorctl.kubernetes.controller;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.grpc.Status;
import io.grpc.StatusRuntimeException;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.kubernetes.csi.VolumeId;
import io.mirrorctl.kubernetes.proto.CapacityRange;
import io.mirrorctl.kubernetes.proto.ControllerExpandVolumeRequest;
import io.mirrorctl.kubernetes.proto.CreateSnapshotRequest;
import io.mirrorctl.kubernetes.proto.CreateVolumeRequest;
import io.mirrorctl.kubernetes.proto.DeleteSnapshotRequest;
import io.mirrorctl.kubernetes.proto.DeleteVolumeRequest;
import io.mirrorctl.kubernetes.proto.Empty;
import io.mirrorctl.kubernetes.proto.Snapshot;
import io.mirrorctl.kubernetes.proto.ValidateVolumeCapabilitiesRequest;
import io.mirrorctl.kubernetes.proto.Volume;
import io.mirrorctl.kubernetes.proto.VolumeCapability;
import io.mirrorctl.kubernetes.proto.VolumeCapability.AccessMode.Mode;
import java.time.Duration;
import org.assertj.core.api.ThrowableAssert.ThrowingCallable;
import org.awaitility.core.ThrowingRunnable;

/** The requests and assertions that the tests of the Controller service share. */
final class Requests {
  static final long MIB = 1 << 20;
  static final String OTHER_UUID = "00000000-0000-0000-0000-000000000001";
  static final VolumeCapability BLOCK =
      accessed(Mode.SINGLE_NODE_WRITER).setBlock(Empty.getDefaultInstance()).build();

  private Requests() {}

  private static VolumeCapability.Builder accessed(Mode mode) {
    return VolumeCapability.newBuilder()
        .setAccessMode(VolumeCapability.AccessMode.newBuilder().setMode(mode));
  }

  static VolumeCapability mount(String type, Mode mode) {
    return accessed(mode)
        .setMount(VolumeCapability.MountVolume.newBuilder().setFsType(type))
        .build();
  }

  static CapacityRange range(long required, long limit) {
    return CapacityRange.newBuilder().setRequiredBytes(required).setLimitBytes(limit).build();
  }

  static CreateVolumeRequest.Builder volume(String name, long bytes) {
    return CreateVolumeRequest.newBuilder()
        .setName(name)
        .setCapacityRange(range(bytes, 0))
        .addVolumeCapabilities(BLOCK);
  }

  static CreateVolumeRequest.Builder restore(String name, long bytes, String snapshotId) {
    CreateVolumeRequest.Builder request = volume(name, bytes);
    request.getVolumeContentSourceBuilder().getSnapshotBuilder().setSnapshotId(snapshotId);
    return request;
  }

  static DeleteVolumeRequest deletion(String id) {
    return DeleteVolumeRequest.newBuilder().setVolumeId(id).build();
  }

  static DeleteSnapshotRequest deletion(Snapshot snapshot) {
    return snapshotDeletion(snapshot.getSnapshotId());
  }

  static DeleteSnapshotRequest snapshotDeletion(String id) {
    return DeleteSnapshotRequest.newBuilder().setSnapshotId(id).build();
  }

  static ControllerExpandVolumeRequest expansion(String id, long required, long limit) {
    return ControllerExpandVolumeRequest.newBuilder()
        .setVolumeId(id)
        .setCapacityRange(range(required, limit))
        .build();
  }

  static ValidateVolumeCapabilitiesRequest validation(String id, VolumeCapability capability) {
    return ValidateVolumeCapabilitiesRequest.newBuilder()
        .setVolumeId(id)
        .addVolumeCapabilities(capability)
        .build();
  }

  static CreateSnapshotRequest snapshot(String name, String volumeId) {
    return CreateSnapshotRequest.newBuilder().setName(name).setSourceVolumeId(volumeId).build();
  }

  static VolumeId idOf(Volume volume) {
    return VolumeId.require(volume.getVolumeId());
  }

  /** Returns the ID that another volume or snapshot of the same name would have. */
  static String namesake(String id) {
    return id.substring(0, id.indexOf('/') + 1) + OTHER_UUID;
  }

  static void assertRefused(Status status, String text, ThrowingCallable call) {
    assertThatThrownBy(call)
        .isInstanceOfSatisfying(
            StatusRuntimeException.class,
            e -> assertThat(e.getStatus().getCode()).as("%s", e).isEqualTo(status.getCode()))
        .hasMessageContaining(text);
  }

  static void eventually(ThrowingRunnable check) {
    await()
        .atMost(TestTimeout.AFTER)
        .pollDelay(Duration.ZERO)
        .pollInterval(Duration.ofMillis(100))
        .ignoreExceptions()
        .untilAsserted(check);
  }
}

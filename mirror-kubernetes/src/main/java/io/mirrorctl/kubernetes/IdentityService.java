package io.mirrorctl.kubernetes;

import com.google.protobuf.BoolValue;
import io.grpc.stub.StreamObserver;
import io.mirrorctl.core.env.BuildIdentity;
import io.mirrorctl.kubernetes.csi.Driver;
import io.mirrorctl.kubernetes.proto.Empty;
import io.mirrorctl.kubernetes.proto.GetPluginCapabilitiesResponse;
import io.mirrorctl.kubernetes.proto.GetPluginInfoResponse;
import io.mirrorctl.kubernetes.proto.IdentityGrpc;
import io.mirrorctl.kubernetes.proto.PluginCapability;
import io.mirrorctl.kubernetes.proto.PluginCapability.Service;
import io.mirrorctl.kubernetes.proto.PluginCapability.VolumeExpansion;
import io.mirrorctl.kubernetes.proto.ProbeResponse;

/** The Identity service of CSI, which names the driver and its capabilities. */
final class IdentityService extends IdentityGrpc.IdentityImplBase {
  @Override
  public void getPluginInfo(Empty request, StreamObserver<GetPluginInfoResponse> caller) {
    caller.onNext(
        GetPluginInfoResponse.newBuilder()
            .setName(Driver.NAME)
            .setVendorVersion(BuildIdentity.current().text())
            .build());
    caller.onCompleted();
  }

  @Override
  public void getPluginCapabilities(
      Empty request, StreamObserver<GetPluginCapabilitiesResponse> caller) {
    caller.onNext(
        GetPluginCapabilitiesResponse.newBuilder()
            .addCapabilities(service(Service.Type.CONTROLLER_SERVICE))
            .addCapabilities(service(Service.Type.VOLUME_ACCESSIBILITY_CONSTRAINTS))
            .addCapabilities(
                PluginCapability.newBuilder()
                    .setVolumeExpansion(
                        VolumeExpansion.newBuilder().setType(VolumeExpansion.Type.ONLINE)))
            .build());
    caller.onCompleted();
  }

  private static PluginCapability.Builder service(Service.Type type) {
    return PluginCapability.newBuilder().setService(Service.newBuilder().setType(type));
  }

  /** The driver is ready even without its node, because it can still unmount volumes. */
  @Override
  public void probe(Empty request, StreamObserver<ProbeResponse> caller) {
    caller.onNext(ProbeResponse.newBuilder().setReady(BoolValue.of(true)).build());
    caller.onCompleted();
  }
}

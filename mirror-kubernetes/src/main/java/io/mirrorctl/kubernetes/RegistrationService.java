package io.mirrorctl.kubernetes;

import io.grpc.stub.StreamObserver;
import io.mirrorctl.kubernetes.csi.Driver;
import io.mirrorctl.kubernetes.proto.Empty;
import io.mirrorctl.kubernetes.proto.PluginInfo;
import io.mirrorctl.kubernetes.proto.RegistrationGrpc;
import io.mirrorctl.kubernetes.proto.RegistrationStatus;
import java.lang.System.Logger.Level;
import java.nio.file.Path;

/** Introduces the driver to the kubelet, which calls this service when it finds the socket. */
final class RegistrationService extends RegistrationGrpc.RegistrationImplBase {
  private static final System.Logger LOG = System.getLogger(RegistrationService.class.getName());

  private final Path socket;

  RegistrationService(Path socket) {
    this.socket = socket;
  }

  @Override
  public void getInfo(Empty request, StreamObserver<PluginInfo> caller) {
    caller.onNext(
        PluginInfo.newBuilder()
            .setType("CSIPlugin")
            .setName(Driver.NAME)
            .setEndpoint(socket.toString())
            .addSupportedVersions("1.0.0")
            .build());
    caller.onCompleted();
  }

  @Override
  public void notifyRegistrationStatus(RegistrationStatus status, StreamObserver<Empty> caller) {
    if (status.getPluginRegistered()) {
      LOG.log(Level.INFO, "the kubelet has registered the driver");
    } else {
      LOG.log(
          Level.WARNING,
          "the kubelet cannot register the driver, and will try again: {0}",
          status.getError());
    }
    caller.onNext(Empty.getDefaultInstance());
    caller.onCompleted();
  }
}

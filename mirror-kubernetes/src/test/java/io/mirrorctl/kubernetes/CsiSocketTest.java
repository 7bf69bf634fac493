package io.mirrorctl.kubernetes;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.grpc.InsecureChannelCredentials;
import io.grpc.ManagedChannel;
import io.grpc.netty.shaded.io.grpc.netty.NettyChannelBuilder;
import io.grpc.netty.shaded.io.netty.channel.MultiThreadIoEventLoopGroup;
import io.grpc.netty.shaded.io.netty.channel.nio.NioIoHandler;
import io.grpc.netty.shaded.io.netty.channel.socket.nio.NioDomainSocketChannel;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.kubernetes.proto.Empty;
import io.mirrorctl.kubernetes.proto.IdentityGrpc;
import io.mirrorctl.kubernetes.proto.PluginInfo;
import io.mirrorctl.kubernetes.proto.RegistrationGrpc;
import java.io.IOException;
import java.net.StandardProtocolFamily;
import java.net.UnixDomainSocketAddress;
import java.nio.channels.ServerSocketChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.List;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

@Tag("slow")
class CsiSocketTest {
  private static final Empty EMPTY = Empty.getDefaultInstance();

  @TempDir Path directory;

  @Test
  void onePrivateSocketServesTheRegistrationAndCsi() throws IOException {
    Path path = directory.resolve("plugins_registry/csi.sock");
    var loop = new MultiThreadIoEventLoopGroup(1, NioIoHandler.newFactory());
    ManagedChannel channel =
        NettyChannelBuilder.forAddress(
                UnixDomainSocketAddress.of(path), InsecureChannelCredentials.create())
            .channelType(NioDomainSocketChannel.class, UnixDomainSocketAddress.class)
            .eventLoopGroup(loop)
            .overrideAuthority("localhost")
            .build();
    try (var _ = CsiSocket.open(path, List.of(), Env.system())) {
      PluginInfo info = RegistrationGrpc.newBlockingStub(channel).getInfo(EMPTY);
      var identity = IdentityGrpc.newBlockingStub(channel);

      assertThat(info.getEndpoint()).isEqualTo(path.toString());
      assertThat(identity.getPluginInfo(EMPTY).getName()).isEqualTo(info.getName());
      assertThat(identity.getPluginCapabilities(EMPTY).getCapabilitiesList()).hasSize(3);
      assertThat(identity.probe(EMPTY).getReady().getValue()).isTrue();
      assertThat(Files.getPosixFilePermissions(path))
          .isEqualTo(PosixFilePermissions.fromString("rw-------"));
    } finally {
      channel.shutdownNow();
      var _ = loop.shutdownGracefully();
    }
    assertThat(path).doesNotExist();
  }

  @Test
  void onlyTheSocketOfADeadDriverIsReplaced() throws IOException {
    Path path = directory.resolve("csi.sock");
    try (var dead = ServerSocketChannel.open(StandardProtocolFamily.UNIX)) {
      dead.bind(UnixDomainSocketAddress.of(path));
    }

    try (var _ = CsiSocket.open(path, List.of(), Env.system())) {
      assertThatThrownBy(() -> CsiSocket.open(path, List.of(), Env.system()))
          .hasMessageContaining("another driver already listens");
      assertThat(path).exists();
    }
  }
}

package io.mirrorctl.kubernetes;

import io.grpc.BindableService;
import io.grpc.InsecureServerCredentials;
import io.grpc.Server;
import io.grpc.netty.shaded.io.grpc.netty.NettyServerBuilder;
import io.grpc.netty.shaded.io.netty.channel.ChannelOption;
import io.grpc.netty.shaded.io.netty.channel.EventLoopGroup;
import io.grpc.netty.shaded.io.netty.channel.MultiThreadIoEventLoopGroup;
import io.grpc.netty.shaded.io.netty.channel.nio.NioIoHandler;
import io.grpc.netty.shaded.io.netty.channel.socket.nio.NioServerDomainSocketChannel;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import java.io.Closeable;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.net.UnixDomainSocketAddress;
import java.nio.channels.SocketChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.List;
import java.util.concurrent.TimeUnit;

/**
 * The Unix socket that serves both CSI and the kubelet's registration. Only its owner can connect.
 * It uses Java's own sockets, because Netty would unpack its native library into a directory that
 * may forbid execution.
 */
final class CsiSocket implements Closeable {
  /** An interrupted {@code mkfs} needs an operator, so a restart waits this long for calls. */
  private static final int DRAIN_SECONDS = 30;

  private final Path path;
  private final EventLoopGroup loop;
  private final Server server;

  private CsiSocket(Path path, EventLoopGroup loop, Server server) {
    this.path = path;
    this.loop = loop;
    this.server = server;
  }

  /**
   * Serves the Identity and Registration services and the given ones. The socket of a driver that
   * has died is replaced.
   *
   * @throws CommandException if another driver listens there
   */
  static CsiSocket open(Path path, List<BindableService> services, Env env) throws IOException {
    var address = UnixDomainSocketAddress.of(path);
    if (isServed(address)) {
      throw new CommandException(
          ExitCode.FAILED, "another driver already listens on %s; stop it first".formatted(path));
    }
    Files.createDirectories(path.getParent());
    Files.deleteIfExists(path);
    var loop = new MultiThreadIoEventLoopGroup(1, NioIoHandler.newFactory());
    NettyServerBuilder builder =
        NettyServerBuilder.forAddress(address, InsecureServerCredentials.create())
            .channelType(NioServerDomainSocketChannel.class)
            .bossEventLoopGroup(loop)
            .workerEventLoopGroup(loop)
            .withChildOption(ChannelOption.SO_KEEPALIVE, null) // A Unix socket has no such option.
            .executor(env::ioWhenPossible)
            .addService(new IdentityService())
            .addService(new RegistrationService(path));
    services.forEach(builder::addService);
    var socket = new CsiSocket(path, loop, builder.build());
    try {
      socket.server.start();
      Files.setPosixFilePermissions(path, PosixFilePermissions.fromString("rw-------"));
    } catch (IOException e) {
      socket.close();
      throw e;
    }
    return socket;
  }

  private static boolean isServed(UnixDomainSocketAddress address) {
    try (var _ = SocketChannel.open(address)) {
      return true;
    } catch (IOException _) {
      return false;
    }
  }

  /** Deletes the socket, so that the kubelet deregisters the driver, and waits for the calls. */
  @Override
  public void close() throws IOException {
    try {
      Files.deleteIfExists(path);
      var _ = server.shutdown().awaitTermination(DRAIN_SECONDS, TimeUnit.SECONDS);
    } catch (InterruptedException _) {
      Thread.currentThread().interrupt();
      throw new InterruptedIOException("the wait for the running calls was interrupted");
    } finally {
      server.shutdownNow();
      var _ = loop.shutdownGracefully(0, 1, TimeUnit.SECONDS);
    }
  }
}

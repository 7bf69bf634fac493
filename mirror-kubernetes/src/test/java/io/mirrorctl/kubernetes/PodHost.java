package io.mirrorctl.kubernetes;

import static org.awaitility.Awaitility.await;

import io.fabric8.kubernetes.client.KubernetesClient;
import io.grpc.InsecureChannelCredentials;
import io.grpc.ManagedChannel;
import io.grpc.netty.shaded.io.grpc.netty.NettyChannelBuilder;
import io.grpc.netty.shaded.io.netty.channel.ChannelOption;
import io.grpc.netty.shaded.io.netty.channel.EventLoopGroup;
import io.grpc.netty.shaded.io.netty.channel.MultiThreadIoEventLoopGroup;
import io.grpc.netty.shaded.io.netty.channel.nio.NioIoHandler;
import io.grpc.netty.shaded.io.netty.channel.socket.nio.NioDomainSocketChannel;
import io.mirrorctl.cli.Main;
import io.mirrorctl.cli.host.KubernetesSettings;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.MountPoint;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.kubernetes.csi.Driver;
import io.mirrorctl.kubernetes.eviction.PodEviction;
import io.mirrorctl.kubernetes.node.NodeService;
import io.mirrorctl.kubernetes.proto.Empty;
import io.mirrorctl.kubernetes.proto.NodeGrpc;
import io.mirrorctl.node.daemon.control.NodeClient;
import io.mirrorctl.node.host.ExternalProgramRunner;
import java.io.IOException;
import java.net.UnixDomainSocketAddress;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.time.InstantSource;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CountDownLatch;
import java.util.stream.Stream;

/**
 * The processes that give one host of a {@link TestCluster} its devices: an attach service, and a
 * driver with the Node service and eviction. The test takes the part of the kubelet.
 */
final class PodHost implements AutoCloseable {
  private final Path home;
  private final List<String> driverArguments;
  private final EventLoopGroup loop = new MultiThreadIoEventLoopGroup(1, NioIoHandler.newFactory());
  private final Process supervisor;
  private final ManagedChannel channel;
  private Process driver;

  PodHost(Path home, Driver node, TestApiServer api) throws IOException {
    this.home = Files.createDirectories(home);
    Files.createDirectory(home.resolve("run-attachments"));
    Files.createDirectory(home.resolve("run-csi"));
    Files.createDirectories(home.resolve("run/pods"));
    driverArguments =
        List.of(
            node.host(),
            node.node().socket().toString(),
            home.resolve("csi.sock").toString(),
            api.url(),
            api.certificateAuthority().toString(),
            api.token());
    supervisor = start(Main.class, List.of("attach-service", "run"));
    driver = start(PodHost.class, driverArguments);
    channel =
        NettyChannelBuilder.forAddress(
                UnixDomainSocketAddress.of(home.resolve("csi.sock")),
                InsecureChannelCredentials.create())
            .channelType(NioDomainSocketChannel.class, UnixDomainSocketAddress.class)
            .eventLoopGroup(loop)
            .withOption(ChannelOption.SO_KEEPALIVE, null)
            .overrideAuthority("localhost")
            .build();
  }

  /** Runs the driver. Its calendar is a minute ahead, so that no pod is too young for eviction. */
  public static void main(String[] args) throws Exception {
    Env real = Env.system();
    var later = InstantSource.offset(real.wallClock(), Duration.ofMinutes(1));
    var env = new Env(real.ticker(), later, real.random(), real.io(), real.timer());
    var driver = new Driver(TestCluster.NAME, args[0], new NodeClient(Path.of(args[1])), env);
    String authority = Files.readString(Path.of(args[4]));
    KubernetesClient client =
        ApiServerAccess.client(
            new KubernetesSettings(TestCluster.NAME, args[0], "", args[3], authority, args[5], ""));
    var service = new NodeService(driver, PodEviction.start(client, driver));
    try (var _ = CsiSocket.open(Path.of(args[2]), List.of(service), env)) {
      new CountDownLatch(1).await();
    }
  }

  private Process start(Class<?> main, List<String> arguments) throws IOException {
    List<String> command =
        new ArrayList<>(
            List.of(
                Path.of(System.getProperty("java.home"), "bin", "java").toString(),
                "--enable-native-access=ALL-UNNAMED",
                "-XX:TieredStopAtLevel=1",
                "-XX:+UseSerialGC",
                "-cp",
                System.getProperty("java.class.path"),
                main.getName()));
    command.addAll(arguments);
    var builder = new ProcessBuilder(command).redirectErrorStream(true);
    builder.environment().put("MIRRORCTL_RUNTIME_DIRECTORY", home.resolve("run").toString());
    return builder.redirectOutput(ProcessBuilder.Redirect.appendTo(log().toFile())).start();
  }

  /** Runs a command on this host, and returns its exit status. */
  int mirrorctl(String... arguments) throws IOException {
    return start(Main.class, List.of(arguments)).onExit().join().exitValue();
  }

  private Path log() {
    return home.resolve("log");
  }

  /** Returns the Node service, as soon as the driver answers. */
  NodeGrpc.NodeBlockingStub node() {
    var stub = NodeGrpc.newBlockingStub(channel);
    await()
        .atMost(TestTimeout.AFTER)
        .pollDelay(Duration.ZERO)
        .failFast(() -> !driver.isAlive())
        .ignoreExceptions()
        .until(() -> {
          channel.resetConnectBackoff();
          return stub.nodeGetInfo(Empty.getDefaultInstance()).hasAccessibleTopology();
        });
    return stub;
  }

  /** Returns a path in the kubelet's directory. */
  Path path(String relative) {
    return home.resolve("kubelet").resolve(relative);
  }

  /** Returns the volumes of which the host has a device or a lease. */
  List<String> volumes() throws IOException {
    try (Stream<Path> files = Files.walk(home.resolve("run"), 2)) {
      return files
          .filter(one -> Files.exists(one.resolve("state")) || Files.exists(one.resolve("request")))
          .map(one -> one.getFileName().toString())
          .distinct()
          .toList();
    }
  }

  boolean holdsLease() throws IOException {
    try (Stream<Path> leases = Files.list(home.resolve("run/pods"))) {
      return leases.anyMatch(lease -> Files.exists(lease.resolve("request")));
    }
  }

  void killAndRestartDriver() throws IOException, InterruptedException {
    driver.destroyForcibly().waitFor();
    driver = start(PodHost.class, driverArguments);
  }

  /** Stops or continues the renewals. The worker keeps serving the devices. */
  void signalSupervisor(String signal) throws IOException {
    var _ = ExternalProgramRunner.run("kill", "-" + signal, Long.toString(supervisor.pid()));
  }

  @Override
  public void close() throws IOException {
    channel.shutdownNow();
    var _ = loop.shutdownGracefully();
    driver.destroyForcibly();
    signalSupervisor("CONT");
    for (MountPoint mount : MountPoint.all().reversed()) {
      if (mount.path().startsWith(path(""))) {
        var _ = ExternalProgramRunner.runUnchecked("umount", "-cl", mount.path().toString());
      }
    }
    for (String volume : volumes()) {
      var _ = mirrorctl("detach", volume, "--force");
    }
    supervisor.descendants().forEach(ProcessHandle::destroyForcibly);
    var _ = supervisor.destroyForcibly().onExit().join();
    System.err.print(Files.readString(log()));
  }
}

package io.mirrorctl.cli.command;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.io.Closer;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.nbd.server.NbdServerConfig;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.cluster.ClusterConfig;
import io.mirrorctl.node.daemon.process.DiskServer;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import java.util.function.UnaryOperator;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/** Tests which members a clustered array accepts, with real nodes and disk servers. */
@Tag("slow")
@Timeout(TestTimeout.SECONDS)
class UnfencedMembersTest {
  @TempDir Path directory;
  private final Closer closer = Closer.create();
  private EmbeddedZooKeeper zookeeper;
  private Path a;
  private Path b;

  @BeforeEach
  void start() throws Exception {
    zookeeper = EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory.resolve("zk")));
    closer.register(zookeeper::close);
    List<Path> disks = CommandRig.disks(directory, BitmapKind.CLUSTERED, "a", "b");
    a = disks.getFirst();
    b = disks.getLast();
  }

  @AfterEach
  void stop() throws IOException {
    closer.close();
  }

  @Test
  void filesAreRefusedUntilAnyNodeOptsOutAndTheOptOutOutlastsThatNode() throws Exception {
    CommandRig first = node("n1", config -> config);
    assertRefused(first.run("assemble", "m", a, b), a);
    assertRefused(first.run("assemble", "m", a, b, "--force", "--run"), a);

    node("n2", ClusterConfig::withoutFencing).close();

    first.succeed("assemble", "m", a, b);
    node("n3", config -> config).succeed("assemble", "m", a, b);
    assertThat(first.succeed("nodes").out()).contains("a paused node can overwrite");
  }

  @Test
  void regroupSetsAndWithdrawsTheOptOut() throws Exception {
    CommandRig node = node("n1", config -> config);
    node.succeed("regroup", "--fencing", "none");
    node.succeed("assemble", "m", a, b);
    node.succeed("stop", "m");

    node.succeed("regroup", "--fencing", "storage");

    assertRefused(node.run("assemble", "m", a, b), a);
  }

  @Test
  void theFenceCommandOfOneNodeCoversAllNodes() throws Exception {
    node("n1", config -> config.withFence("true")).succeed("assemble", "m", a, b);

    node("n2", config -> config).succeed("assemble", "m", a, b);
  }

  @Test
  void everyMemberNeedsADiskServer() throws Exception {
    String first = serve(a);
    Path spare = Files.write(directory.resolve("c"), new byte[8 << 20]);
    String servedSpare = serve(Files.write(directory.resolve("d"), new byte[8 << 20]));
    assertRefused(node("n0", config -> config).run("assemble", "m", first, b), b);
    String second = serve(b);
    CommandRig node = node("n1", config -> config);
    node.succeed("assemble", "m", first, second);

    assertRefused(node.run("add", "m", spare), spare);
    assertThat(Files.readAllBytes(spare)).isEqualTo(new byte[8 << 20]);
    node.succeed("add", "m", servedSpare);
  }

  @Test
  void anUnreachableMemberDoesNotPreventAStart() throws Exception {
    String first = serve(a);
    Files.delete(b);

    node("n1", config -> config).succeed("assemble", "m", first, b, "--run");
  }

  @Test
  void anArrayOfFilesDoesNotBecomeClustered() throws Exception {
    List<Path> disks = CommandRig.disks(directory, BitmapKind.INTERNAL, "x", "y");
    CommandRig node = node("n1", config -> config);
    node.succeed("assemble", "m", disks.getFirst(), disks.getLast());

    assertRefused(node.run("grow", "m", "--bitmap", "clustered"), disks.getFirst());

    node.succeed("regroup", "--fencing", "none");
    node.succeed("grow", "m", "--bitmap", "clustered");
  }

  private static void assertRefused(Cli.Run run, Path member) {
    assertThat(run.err()).contains("nothing fences " + member, "--fence none");
    assertThat(run.code()).isEqualTo(ExitCode.PROTECTED.code());
  }

  private CommandRig node(String name, UnaryOperator<ClusterConfig> settings) throws Exception {
    ClusterConfig config = settings.apply(ClusterConfig.of("c", name, zookeeper.connectString()));
    CommandRig node = CommandRig.start(config, directory, name);
    closer.register(node::close);
    return node;
  }

  private String serve(Path disk) throws IOException {
    Path socket = Path.of(disk + ".sock");
    var nbd = NbdServerConfig.on(new Endpoint.Unix(socket));
    closer.register(
        DiskServer.start(
            new DiskServer.Config(
                disk, "d", Path.of(disk + ".fences"), false, false, nbd, Optional.empty()),
            Env.system()));
    return "nbd+unix:///d?socket=" + socket;
  }
}

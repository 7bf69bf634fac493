package io.mirrorctl.cli.command.array;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.cli.command.Cli;
import io.mirrorctl.cli.command.CommandRig;
import io.mirrorctl.cli.command.Http;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.nbd.server.NbdServerConfig;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.daemon.ArraySummary;
import io.mirrorctl.node.daemon.HttpAddress;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.ScanConfig;
import io.mirrorctl.node.daemon.disks.DiskOpener;
import io.mirrorctl.node.daemon.process.DiskServer;
import io.mirrorctl.node.daemon.process.NodeDaemon;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFilePermissions;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.Callable;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class RememberedArraysTest {
  @TempDir Path directory;

  private Path disk(String name) throws IOException {
    return Files.write(directory.resolve(name), new byte[16 << 20]);
  }

  private NodeDaemon start(NodeConfig config, String... disks) throws Exception {
    var scan =
        new ScanConfig(List.of(disks), List.of())
            .withLast(directory.resolve(config.name() + ".json"));
    return NodeDaemon.start(
        config.withSocket(directory.resolve(config.name() + ".sock")).withScan(scan), Env.system());
  }

  private static Cli.Run run(int status, NodeDaemon node, Object... arguments) {
    Cli.Run run = Cli.at(node.socket().orElseThrow(), arguments);
    assertThat(run.code()).as(run.err()).isEqualTo(status);
    return run;
  }

  private static void eventually(Callable<Boolean> condition) {
    await().atMost(Duration.ofMinutes(2)).until(condition);
  }

  @Test
  void aStandaloneNodeFollowsTheMembersUntilTheArrayIsForgotten() throws Exception {
    try (NodeDaemon node = start(NodeConfig.of("n1"))) {
      run(0, node, "create", "vol", disk("a"), "missing", "--start");
      Path second = disk("b");
      assertThat(run(1, node, "create", "vol", second, "--start").err()).contains("already has");
      run(0, node, "add", "vol", second, "--wait");
      eventually(() ->
          Files.readString(directory.resolve("n1.arrays/vol.json")).contains(second.toString()));
      assertThat(run(0, node, "stop", "vol").err()).contains("starts again", "--forget");
      assertThat(run(0, node, "assemble", "--scan").out()).contains("vol: assembled");
    }
    try (NodeDaemon node = start(NodeConfig.of("n1"))) {
      assertThat(run(0, node, "status").out()).contains("[UU]");
      assertThat(run(0, node, "stop", "vol", "--forget").err()).isEmpty();
    }
    try (NodeDaemon node = start(NodeConfig.of("n1"))) {
      assertThat(node.execute(new NodeRequest.Status())).isEmpty();
    }
  }

  @Test
  void theDocumentedRecordIsReadAndUnknownOnesAreLeftAlone() throws Exception {
    String uuid =
        Cli.run("create", "vol", disk("a.img"), disk("b.img"), "--json")
            .json()
            .get("uuid")
            .asString();
    Path records = Files.createDirectory(directory.resolve("n1.arrays"));
    Files.writeString(
        records.resolve("vol.json"),
        """
        {"version":1,"name":"vol","uuid":"%s","disks":["%s/*.img"],"readOnly":false,"coherent":false,"forgotten":false}
        """
            .formatted(MdUuid.parse(uuid), directory));
    Files.write(records.resolve("damaged.json"), new byte[] {-1, 0});
    Path later = Files.writeString(records.resolve("later.json"), "{\"version\":2}");
    try (NodeDaemon node = start(NodeConfig.of("n1"))) {
      assertThat(run(0, node, "status").out()).contains("[UU]");
      assertThat(run(1, node, "create", "later", disk("c"), "--start").err())
          .contains("later release");
    }
    assertThat(later).hasContent("{\"version\":2}");
  }

  @Test
  void aNodeIsNotReadyWhileARememberedArrayCannotStart() throws Exception {
    Path disk = disk("a");
    NodeConfig config = NodeConfig.of("n1").withHttp(HttpAddress.parse(":0"));
    try (NodeDaemon node = start(config)) {
      run(0, node, "create", "vol", disk, "--start");
      assertThat(Http.get(node.httpAddress().orElseThrow(), "/ready").body()).isEqualTo("ready\n");
    }
    Files.delete(disk);
    try (NodeDaemon node = start(config)) {
      assertThat(Http.get(node.httpAddress().orElseThrow(), "/ready").body())
          .contains("array vol is not in use");
      assertThat(run(1, node, "status", "--test").out()).contains("array-waiting");
    }
  }

  @Test
  void noDiskIsWrittenWithoutANode() throws IOException {
    Path disk = disk("a");
    assertThat(Cli.at(directory.resolve("none"), "create", "vol", disk, "--start").err())
        .contains("mirrorctl setup");
    assertThat(Files.mismatch(disk, disk("blank"))).isNegative();
  }

  @Test
  void aNodeWithoutAnNbdAddressOffersAPrivateSocket() throws Exception {
    Path sockets = directory.resolve("n1.sock.d");
    try (NodeDaemon node = start(NodeConfig.of("n1"))) {
      run(0, node, "create", "vol", disk("a"), "--start");
      assertThat(node.execute(new NodeRequest.NbdAddresses()))
          .containsExactly("unix:" + sockets + "/nbd");
      assertThat(PosixFilePermissions.toString(Files.getPosixFilePermissions(sockets)))
          .isEqualTo("rwx------");
      DiskOpener.DEFAULT
          .open("nbd+unix:///vol?socket=" + sockets + "/nbd", new DeviceAccess.ReadOnly())
          .close();
    }
    assertThat(sockets).doesNotExist();
  }

  @Test
  @Tag("slow")
  void allNodesOfAClusterStartAndForgetASharedArray() throws Exception {
    Path socket = directory.resolve("disk.sock");
    var export =
        new DiskServer.Config(
            disk("a"),
            "sdb",
            directory.resolve("fences"),
            true,
            false,
            NbdServerConfig.on(new Endpoint.Unix(socket)),
            Optional.empty());
    try (var zookeeper =
            EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory.resolve("zk")));
        var _ = DiskServer.start(export, Env.system());
        NodeDaemon n1 = start(NodeConfig.of(CommandRig.cluster(zookeeper, "n1")));
        NodeDaemon n2 =
            start(
                NodeConfig.of(CommandRig.cluster(zookeeper, "n2")),
                "nbd+unix:///sdb?socket=" + socket)) {
      assertThat(run(2, n1, "create", "vol", "n2:sdx", "--start").err())
          .contains("which are n2:sdb");
      run(0, n1, "create", "vol", "n2:sdb", disk("b"), "--start");
      assertThat(run(4, n1, "create", "again", "n2:sdb", "--force").err())
          .contains(
              Cli.run("examine", directory.resolve("b"), "--json")
                  .json()
                  .get("set_uuid")
                  .asString());
      run(0, n1, "create", "own", disk("c"), "--bitmap", "internal", "--start");
      assertThat(n1.execute(new NodeRequest.Discover()).sharedArrays()).containsExactly("vol");
      eventually(() -> run(0, n2, "status").out().contains("[UU]"));
      eventually(() -> run(0, n1, "detail", "vol").out().contains("n2:sdb"));
      try (NodeDaemon n3 = start(NodeConfig.of(CommandRig.cluster(zookeeper, "n3")))) {
        assertThat(n3.execute(new NodeRequest.Status()))
            .extracting(ArraySummary::name)
            .containsExactly("vol");
        run(0, n3, "stop", "vol", "--forget");
      }
      eventually(() ->
          n2.execute(new NodeRequest.Status()).isEmpty()
              && n1.execute(new NodeRequest.Status()).size() == 1);
      run(0, n1, "assemble", "vol", "n2:sdb", directory.resolve("b"), "--remember");
      eventually(() -> run(0, n2, "status").out().contains("[UU]"));

      run(0, n2, "stop", "vol");
      run(0, n1, "wait", "vol");
      run(0, n1, "grow", "vol", "--checksums", "off");
      run(0, n1, "grow", "vol", "--bitmap", "internal");
      eventually(() -> n2.execute(new NodeRequest.Autostart()).remembered().isEmpty());
      assertThat(n1.execute(new NodeRequest.Autostart()).remembered()).contains("vol");
    }
  }
}

package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.nbd.TestTls;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFilePermissions;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicBoolean;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests the path between an attachment and the node on its host. */
class AttachLocalNodeIT {
  @TempDir Path directory;
  private final List<NodeProcess> nodes = new ArrayList<>();
  private List<Path> disks;
  private EmbeddedZooKeeper zookeeper;

  @BeforeAll
  static void checkTheHost() {
    HostPrerequisites.requireRoot();
    HostPrerequisites.requirePrograms("losetup", "setpriv", "nbdinfo", "fio");
  }

  @BeforeEach
  void prepare() throws IOException {
    Files.setPosixFilePermissions(directory, PosixFilePermissions.fromString("rwxr-xr-x"));
    disks = TestArrayCreator.create(directory, 32 << 20, 2, BitmapKind.CLUSTERED, 256 << 10);
    zookeeper = SharedArrayNodes.zookeeper(directory.resolve("zk"));
  }

  @AfterEach
  void stop() {
    try {
      mirrorctl("detach", "m", "--force").runUnchecked();
      nodes.reversed().forEach(NodeProcess::close);
    } finally {
      zookeeper.close();
    }
  }

  private NodeProcess startNode(String name) {
    List<String> arguments = new ArrayList<>(TestTls.serverOptions());
    Collections.addAll(
        arguments,
        "--cluster=c",
        "--name=" + name,
        "--zookeeper=" + zookeeper.connectString(),
        "--socket=" + directory.resolve(name + ".sock"),
        "--nbd=127.0.0.1:0",
        "--assemble=" + MemberFiles.assemble("m", disks));
    NodeProcess node = NodeProcess.start(directory.resolve(name + ".log"), arguments.toArray());
    nodes.add(node);
    return node;
  }

  private Tool mirrorctl(Object... arguments) {
    List<Object> command = new ArrayList<>(Jvm.mirrorctl());
    command.addAll(List.of(arguments));
    return Tool.of(command)
        .environment("MIRRORCTL_RUNTIME_DIRECTORY", directory.resolve("run"))
        .environment("MIRRORCTL_CLIENT_TLS", TestTls.policy());
  }

  private Path localSocket() {
    return directory.resolve("n1.sock.d/nbd");
  }

  private long localConnections() throws IOException {
    String connected = " 03 ";
    return Files.readAllLines(Path.of("/proc/self/net/unix")).stream()
        .filter(line -> line.endsWith(" " + localSocket()) && line.contains(connected))
        .count();
  }

  private void writeAndVerify() {
    Tool.of(
            "fio",
            "--name=verify",
            "--filename=" + directory.resolve("run/attach/m/device"),
            "--size=4M",
            "--rw=randwrite",
            "--direct=1",
            "--ioengine=libaio",
            "--iodepth=16",
            "--verify=crc32c",
            "--verify_state_save=0",
            "--randrepeat=0")
        .run();
  }

  private void awaitNode(String address) {
    Awaitility.await("I/O through " + address)
        .atMost(TestTimeout.AFTER)
        .pollInterval(Duration.ofSeconds(2))
        .until(() -> mirrorctl("attach", "--list").run().out().contains(address));
  }

  @Tag("slow")
  @Test
  void anAttachmentUsesTheSocketThatOtherUsersCannotOpen() throws IOException {
    NodeProcess node = startNode("n1");
    mirrorctl("attach", "m", "--socket", node.ready().socket()).run();
    writeAndVerify();

    assertThat(localConnections()).isPositive();
    assertThat(mirrorctl("attach", "--list").run().out()).contains(node.ready().nbd().getFirst());

    // Even the socket's own permissions must not matter.
    Files.setPosixFilePermissions(localSocket(), PosixFilePermissions.fromString("rwxrwxrwx"));
    String uri = "nbd+unix:///m?socket=" + localSocket();
    Tool.of("nbdinfo", "--size", uri).run();
    Tool asNobody =
        Tool.of(
            "setpriv",
            "--reuid=65534",
            "--regid=65534",
            "--clear-groups",
            "nbdinfo",
            "--size",
            uri);
    assertThat(asNobody.runUnchecked().status()).isNotZero();
  }

  @Tag("nightly")
  @Test
  void anAttachmentReturnsToItsNodeUnderContinuousWrites() throws IOException {
    NodeProcess local = startNode("n1");
    NodeProcess remote = startNode("n2");
    String home = local.ready().nbd().getFirst();
    // Nodes do not publish loopback addresses, so the test lists what a discovery would find.
    String withSocket = "nbd://%s/?x-local-socket=%s".formatted(home, localSocket());
    mirrorctl("attach", "m", "--nbd", withSocket, "--nbd", remote.ready().nbd().getFirst()).run();
    var stopped = new AtomicBoolean();
    var writer =
        CompletableFuture.runAsync(() -> {
          while (!stopped.get()) {
            writeAndVerify();
          }
        });
    try {
      local.close();
      awaitNode(remote.ready().nbd().getFirst());
      long startNanos = System.nanoTime();
      startNode("n1");

      awaitNode(home);

      assertThat(Duration.ofNanos(System.nanoTime() - startNanos))
          .isGreaterThan(Duration.ofSeconds(30));
      assertThat(localConnections()).isPositive();
    } finally {
      stopped.set(true);
    }
    writer.join();
    writeAndVerify();
    mirrorctl("detach", "m").run();
  }
}

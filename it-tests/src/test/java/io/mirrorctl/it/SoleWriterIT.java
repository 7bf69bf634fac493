package io.mirrorctl.it;

import static io.mirrorctl.it.ChecksumArrays.MIB;
import static io.mirrorctl.it.ChecksumArrays.awaitChecksums;
import static io.mirrorctl.it.ChecksumArrays.checkAndRepair;
import static io.mirrorctl.it.ClusterNodes.awaitExport;
import static io.mirrorctl.it.ClusterNodes.connect;
import static io.mirrorctl.it.ClusterNodes.eventually;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.nbd.client.NbdDevice;
import io.mirrorctl.node.daemon.NodeRequest;
import java.io.IOException;
import java.io.InputStream;
import java.net.URI;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.Random;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/**
 * Tests a sole writer with real nodes and disk servers. One server listens on 127.0.0.2, which is
 * not assigned to an interface, so the nodes treat it as another host.
 */
@Tag("slow")
@Timeout(value = 4 * TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class SoleWriterIT {
  private static final long BYTES = 256L * MIB;

  @TempDir Path directory;
  private final List<AutoCloseable> running = new ArrayList<>();
  private EmbeddedZooKeeper zookeeper;
  private DiskServerProcess local;
  private DiskServerProcess remote;

  @AfterEach
  void stop() throws Exception {
    for (AutoCloseable one : running.reversed()) {
      one.close();
    }
  }

  private <T extends AutoCloseable> T closeAfterTest(T one) {
    running.add(one);
    return one;
  }

  private void startServers(String diskSize) throws IOException {
    Path a = directory.resolve("a");
    Path b = directory.resolve("b");
    Tool.of("truncate", "-s", diskSize, a, b).run();
    MemberFiles.mirrorctl("create", "m", a, b, "--cluster=c", "--checksums", "--assume-clean")
        .run();
    zookeeper = closeAfterTest(SharedArrayNodes.zookeeper(directory.resolve("zk")));
    local = serve(a, "127.0.0.1");
    remote = serve(b, "127.0.0.2");
  }

  /** Starts a server without TLS. */
  private DiskServerProcess serve(Path disk, String host) {
    return closeAfterTest(
        DiskServerProcess.start(
            disk, "--nbd=" + host + ":0", "--insecure=nbd", "--http=127.0.0.1:0"));
  }

  private NodeProcess startNode(String name) {
    List<String> command = new ArrayList<>(Jvm.mirrorctl());
    command.addAll(
        List.of(
            "node",
            "--cluster=c",
            "--name=" + name,
            "--zookeeper=" + zookeeper.connectString(),
            "--session-timeout=20s",
            "--socket=" + directory.resolve(name + ".sock"),
            "--nbd=unix:" + directory.resolve(name + ".nbd"),
            "--assemble=m=nbd://%s/a,nbd://%s/b"
                .formatted(local.field("nbd"), remote.field("nbd"))));
    NodeProcess node =
        closeAfterTest(NodeProcess.ofCommand(directory.resolve(name + ".log"), command));
    awaitExport(node);
    return node;
  }

  private static long bytesRead(DiskServerProcess server) throws IOException {
    URI metrics = URI.create("http://%s/metrics".formatted(server.field("http")));
    try (InputStream in = metrics.toURL().openStream()) {
      return new String(in.readAllBytes(), StandardCharsets.UTF_8)
          .lines()
          .filter(line -> line.startsWith("mirrorctl_served_disk_read_bytes_total"))
          .mapToLong(line -> (long) Double.parseDouble(line.substring(line.lastIndexOf(' '))))
          .findFirst()
          .orElseThrow();
    }
  }

  private static boolean isSoleWriter(NodeProcess node) throws Exception {
    return ClusterNodes.ask(node, new NodeRequest.Locks(Optional.of("m"))).stream()
        .flatMap(report -> report.locks().stream())
        .anyMatch(lock ->
            lock.resource().equals("writer")
                && lock.granted().equals(Optional.of("EX"))
                && lock.node().equals(Optional.of(node.ready().name())));
  }

  /** Reads until the node uses only its local disk. */
  private void awaitLocalReads(NodeProcess node, NbdDevice client) {
    eventually(
        "reads are local",
        () -> {
          long before = bytesRead(remote);
          client.read(0, ByteBuffer.allocate(14 * MIB));
          return bytesRead(remote) - before < MIB && isSoleWriter(node);
        });
  }

  /** Reads the data in requests that are not aligned to checksum blocks, or in aligned ones. */
  private void assertLocalReads(NbdDevice client, byte[] pattern, int skip) throws IOException {
    long before = bytesRead(remote);
    for (long at = 0; at < BYTES; at += MIB) {
      ByteBuffer data = ByteBuffer.allocate(MIB - skip);
      client.read(at + skip, data);
      assertThat(data.flip().mismatch(ByteBuffer.wrap(pattern, skip, MIB - skip))).isEqualTo(-1);
    }
    assertThat(bytesRead(remote) - before).as("bytes over the network").isLessThan(BYTES / 20);
  }

  @Test
  void readsStayOnTheHostAndWritesAreNotReadBack() throws Exception {
    startServers("264M");
    NodeProcess idle = startNode("n1");
    var _ = awaitChecksums(idle);
    NodeProcess node = startNode("n2");
    byte[] pattern = new byte[MIB];
    long readBack;
    try (NbdDevice client = connect(node)) {
      awaitLocalReads(node, client);
      assertLocalReads(client, pattern, 0);

      new Random(1).nextBytes(pattern);
      readBack = -bytesRead(local) - bytesRead(remote);
      for (long at = 0; at < BYTES; at += MIB) {
        // The kernel may split a request inside a block.
        client.write(at, ByteBuffer.wrap(pattern, 0, MIB - 512));
        client.write(at + MIB - 512, ByteBuffer.wrap(pattern, MIB - 512, 512));
      }
      client.flush();
      readBack += bytesRead(local) + bytesRead(remote);
      assertLocalReads(client, pattern, 512);
    }
    // The stop does the work that is otherwise deferred, and the other node finishes any rest.
    readBack -= bytesRead(local) + bytesRead(remote);
    assertThat(node.terminate()).as(node.log()).isZero();
    var _ = awaitChecksums(idle);
    readBack += bytesRead(local) + bytesRead(remote);
    assertThat(readBack).as("bytes read back").isLessThan(BYTES / 10);

    try (NbdDevice moved = connect(idle)) {
      awaitLocalReads(idle, moved);
      assertLocalReads(moved, pattern, 0);
    }
    assertThat(checkAndRepair(idle).mismatches()).isEmpty();
  }
}

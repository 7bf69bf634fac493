package io.mirrorctl.it;

import static io.mirrorctl.it.MemberFiles.mirrorctl;
import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.net.HostAndPort;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.client.NbdDevice;
import io.mirrorctl.node.daemon.ArrayDetail;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.control.NodeClient;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.nio.ByteBuffer;
import java.nio.channels.SocketChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.OptionalLong;
import java.util.SplittableRandom;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class NodeIT {
  private static final long DISK_BYTES = 32 << 20;

  @TempDir Path directory;

  private List<Path> disks() {
    return MemberFiles.create(DISK_BYTES, directory.resolve("a"), directory.resolve("b"));
  }

  private NodeProcess node(List<Path> disks, Object... more) {
    Object[] arguments = {
      "--name",
      "n1",
      "--socket",
      directory.resolve("node.sock"),
      "--nbd",
      "unix:" + directory.resolve("nbd.sock"),
      "--nbd",
      "127.0.0.1:0",
      "--insecure=nbd", // One test sends raw bytes to the port.
      "--assemble",
      MemberFiles.assemble("m", disks)
    };
    var all = new ArrayList<>(List.of(arguments));
    all.addAll(List.of(more));
    return NodeProcess.start(directory.resolve("node.log"), all.toArray());
  }

  private static NbdDevice connect(NodeProcess node) throws IOException {
    return NbdDevice.connect(
        NbdUri.parse(node.ready().uri("m")),
        NbdClientConfig.DEFAULT.withRetryLimit(Duration.ZERO),
        Env.system());
  }

  private static ByteBuffer random(int bytes, long seed) {
    byte[] data = new byte[bytes];
    new SplittableRandom(seed).nextBytes(data);
    return ByteBuffer.wrap(data);
  }

  @Test
  void aNodeReportsReadinessAndStopsCleanlyOnSigterm() throws IOException {
    List<Path> disks = disks();
    NodeProcess node = node(disks);
    assertThat(node.ready().name()).isEqualTo("n1");
    assertThat(node.ready().socket()).isEqualTo(directory.resolve("node.sock"));
    assertThat(node.ready().nbd()).hasSize(2);
    assertThat(node.ready().nbd().get(0)).isEqualTo("unix:" + directory.resolve("nbd.sock"));
    assertThat(node.ready().nbd().get(1)).matches("127\\.0\\.0\\.1:[1-9][0-9]*");
    try (NbdDevice client = connect(node)) {
      // The bits of a write are cleared a few seconds after the write.
      Awaitility.await()
          .until(() -> {
            client.write(0, random(1 << 20, 1), WriteOption.NONE);
            return MemberFiles.dirtyChunks(disks.get(0)) > 0;
          });

      assertThat(node.terminate()).isZero();
    }
    assertThat(node.log().lines())
        .filteredOn(line -> !line.contains("record the name test, but it is assembled as m"))
        .hasSize(1); // The only other output is the ready line.
    assertThat(directory.resolve("node.sock")).doesNotExist();
    assertThat(directory.resolve("nbd.sock")).doesNotExist();
    for (Path disk : disks) {
      assertThat(MemberFiles.superblock(disk).resyncOffset()).isEqualTo(Superblock.MAX_SECTOR);
      assertThat(MemberFiles.dirtyChunks(disk)).isZero();
    }
    assertThat(MemberFiles.sameData(disks.get(0), disks.get(1))).isTrue();
  }

  @Tag("slow")
  @Test
  void aKilledNodeResyncsTheMembersAfterARestart() throws IOException, InterruptedException {
    List<Path> disks = disks();
    ByteBuffer data = random(1 << 17, 2);
    try (NodeProcess node = node(disks)) {
      try (NbdDevice client = connect(node)) {
        do { // The bits of a write are cleared a few seconds after the write.
          node.resume();
          client.write(4 << 20, data.duplicate(), WriteOption.NONE);
          client.flush();
          node.pause();
        } while (MemberFiles.dirtyChunks(disks.get(0)) == 0);
        node.kill();
      }
      // Simulates an unacknowledged write that reached only one member.
      MemberFiles.corrupt(disks.get(1), (4 << 20) + (3 << 16));

      node.restart();
      ArrayDetail array =
          new NodeClient(node.ready().socket())
              .call(
                  new NodeRequest.Wait(
                      "m",
                      NodeRequest.Wait.Until.IN_SYNC,
                      OptionalLong.of(TestTimeout.AFTER.toMillis())));
      assertThat(array.state()).isIn("clean", "active");
      try (NbdDevice client = connect(node)) {
        ByteBuffer found = ByteBuffer.allocate(1 << 17);
        client.read(4 << 20, found);
        assertThat(found.flip()).isEqualTo(data);
      }
      assertThat(node.terminate()).isZero();
    }
    assertThat(MemberFiles.sameData(disks.get(0), disks.get(1))).isTrue();
  }

  @Tag("slow")
  @Test
  void clientsThatSendGarbageOrDisconnectMidRequestDoNotAffectOthers() throws IOException {
    try (NodeProcess node = node(disks())) {
      HostAndPort address = HostAndPort.fromString(node.ready().nbd().get(1));
      SplittableRandom seeds = new SplittableRandom(3);
      for (int i = 0; i < 20; i++) {
        try (var socket =
            SocketChannel.open(new InetSocketAddress(address.getHost(), address.getPort()))) {
          socket.write(random(1 + seeds.nextInt(500), seeds.nextLong()));
        }
      }
      Path half = directory.resolve("half");
      Files.write(half, random(16 << 20, 4).array());
      try (var copy =
          Background.start(
              List.of("nbdcopy", half.toString(), node.ready().uri("m")),
              directory.resolve("copy.log"))) {
        copy.kill();
      }
      try (NbdDevice client = connect(node)) {
        client.write(0, random(4096, 5), WriteOption.NONE);
        client.flush();
      }
      assertThat(node.terminate()).isZero();
    }
  }

  @Tag("slow")
  @Test
  void aSecondNodeCannotUseTheSocketOrTheDisks() {
    List<Path> disks = disks();
    try (NodeProcess node = node(disks)) {
      var socket = mirrorctl("node", "--name", "n2", "--socket", node.ready().socket());
      assertThat(socket.runUnchecked())
          .satisfies(run -> {
            assertThat(run.status()).isEqualTo(1);
            assertThat(run.err()).contains("another node uses it").hasLineCount(1);
          });

      var members =
          mirrorctl(
              "node",
              "--name",
              "n2",
              "--socket",
              directory.resolve("other.sock"),
              "--assemble",
              MemberFiles.assemble("m", disks));
      assertThat(members.runUnchecked())
          .satisfies(run -> {
            assertThat(run.status()).isEqualTo(1);
            assertThat(run.err()).contains(disks.get(0).toString(), "in use").hasLineCount(1);
            assertThat(run.out()).isEmpty();
          });
      assertThat(node.isAlive()).isTrue();
    }
  }

  @Tag("slow")
  @Test
  void anAddressThatCannotBeBoundIsReported() {
    Path nowhere = directory.resolve("nowhere/nbd.sock");
    Path socket = directory.resolve("node.sock");
    var run =
        mirrorctl("node", "--name", "n", "--socket", socket, "--nbd", "unix:" + nowhere)
            .runUnchecked();

    assertThat(run.status()).isEqualTo(1);
    assertThat(run.err())
        .contains("cannot listen on unix:" + nowhere, "give another address")
        .hasLineCount(1);
    assertThat(socket).doesNotExist();
  }

  @Tag("slow")
  @Test
  void aNodeServesItsStatusOverHttp() throws IOException, InterruptedException {
    try (NodeProcess node = node(disks(), "--http", ":0");
        HttpClient client = HttpClient.newHttpClient()) {
      String address = node.ready().fields().get("http");
      assertThat(address).startsWith("127.0.0.1:");
      for (String path : List.of("/health", "/ready", "/metrics")) {
        HttpResponse<String> answer =
            client.send(
                HttpRequest.newBuilder(URI.create("http://" + address + path)).build(),
                HttpResponse.BodyHandlers.ofString());
        assertThat(answer.statusCode()).as(path).isEqualTo(200);
        assertThat(answer.body().contains("mirrorctl_array_state{array=\"m\",state=\"clean\"} 1.0"))
            .as(answer.body())
            .isEqualTo(path.equals("/metrics"));
      }
      assertThat(node.terminate()).isZero();
    }
  }
}

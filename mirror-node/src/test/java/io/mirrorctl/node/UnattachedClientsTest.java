package io.mirrorctl.node;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import io.mirrorctl.nbd.ExclusiveClientAttachLock.Client;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.SharedAccess;
import io.mirrorctl.nbd.client.FailoverClient;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.client.NbdDevice;
import io.mirrorctl.nbd.failover.FailoverCommands;
import io.mirrorctl.nbd.failover.FailoverRequest;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Tests NBD clients that are no attachments beside attachments, with real nodes and ZooKeeper. */
@Tag("slow")
class UnattachedClientsTest {
  private static final NbdClientConfig CONFIG =
      NbdClientConfig.DEFAULT.withRetryLimit(Duration.ZERO);
  private static final Client HOST = new Client(new UUID(1, 1), "h1");
  private static final Env ENV = Env.system();

  @TempDir Path directory;
  private TestCluster cluster;
  private NbdUri a;
  private NbdUri b;

  @BeforeEach
  void start() throws IOException {
    cluster = TestCluster.start(directory, "a", "b");
    cluster.create("vol", 8 << 20);
    a = serve("a");
    b = serve("b");
  }

  private NbdUri serve(String node) throws IOException {
    return new NbdUri(
        false,
        cluster.node(node).serveNbd("unix:" + directory.resolve(node + ".nbd")),
        "vol",
        Optional.empty());
  }

  @AfterEach
  void stop() {
    cluster.close();
  }

  private static NbdDevice attach(NbdUri node, boolean shared, boolean reconnecting)
      throws IOException {
    Optional<SharedAccess> access =
        Optional.of(new SharedAccess(Duration.ofHours(1))).filter(_ -> shared);
    return NbdDevice.attach(node, CONFIG, HOST, access, reconnecting, ENV);
  }

  private static void write(BlockDevice device, int value) throws IOException {
    device.write(0, ByteBuffer.allocate(4096).put(0, (byte) value));
  }

  private static int read(BlockDevice device) throws IOException {
    ByteBuffer block = ByteBuffer.allocate(4096);
    device.read(0, block);
    return block.get(0);
  }

  private void assertReadOnlyEverywhere() throws IOException {
    for (NbdUri node : List.of(a, b)) {
      assertThatThrownBy(() -> NbdDevice.connect(node, CONFIG, ENV).close())
          .hasMessageContaining("the export is read-only");
      NbdDevice.connect(node, CONFIG.withReadOnly(true), ENV).close();
    }
  }

  private static void awaitWritable(NbdUri node) {
    await()
        .atMost(TestTimeout.AFTER)
        .ignoreExceptions()
        .untilAsserted(() -> {
          try (NbdDevice device = NbdDevice.connect(node, CONFIG, ENV)) {
            write(device, 9);
          }
        });
  }

  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void anAttachedArrayIsReadOnlyEvenForEarlierClientsAndWhileItsHostIsDisconnected(boolean shared)
      throws IOException {
    try (NbdDevice near = NbdDevice.connect(a, CONFIG, ENV);
        NbdDevice far = NbdDevice.connect(b, CONFIG, ENV)) {
      assertThat(read(far)).isZero();
      try (NbdDevice host = attach(a, shared, false)) {
        write(host, 1);
        assertThatThrownBy(() -> write(near, 2)).hasMessageContaining("it is attached");
        assertReadOnlyEverywhere();
      }
      assertThatThrownBy(() -> write(far, 2)).hasMessageContaining("it is attached");
      assertThatThrownBy(() -> far.writeZeroes(0, 4096, WriteOption.NONE))
          .hasMessageContaining("it is attached");
      assertThat(read(far)).isEqualTo(1);
      assertReadOnlyEverywhere();
      attach(b, shared, true).detach();
    }
    awaitWritable(a);
  }

  @Test
  void aClientThatHasWrittenKeepsHostsFromAttachingUntilItDisconnects() throws IOException {
    try (NbdDevice one = NbdDevice.connect(a, CONFIG, ENV)) {
      write(one, 1);
      awaitWritable(b);
      for (NbdUri node : List.of(a, b)) {
        for (boolean shared : List.of(false, true)) {
          assertThatThrownBy(() -> attach(node, shared, false))
              .hasMessageContaining(ExclusiveClientAttachLock.WRITTEN_BY_OTHERS);
        }
      }
      write(one, 2);
    }
    try (NbdDevice host = attach(b, false, false)) {
      assertThat(read(host)).isEqualTo(2);
    }
  }

  @Test
  void anArrayWithFailoverHostsIsReadOnlyWithoutAHolder() throws Exception {
    UUID array = MdUuid.parse(cluster.node("a").detail("vol").uuid());
    try (var failover = new FailoverClient(a, CONFIG, ENV);
        NbdDevice earlier = NbdDevice.connect(a, CONFIG, ENV)) {
      var enrollment = new FailoverRequest.Enrollment(array, "vol", "h1", Map.of());
      var _ = FailoverCommands.run(List.of(failover), new FailoverRequest.Enroll(enrollment));
      assertThatThrownBy(() -> write(earlier, 1)).hasMessageContaining("has failover hosts");
      assertReadOnlyEverywhere();
      var _ = FailoverCommands.run(List.of(failover), new FailoverRequest.Withdraw(array, "h1"));
    }
    awaitWritable(b);
  }
}

package io.mirrorctl.node.daemon.failover;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import io.mirrorctl.nbd.ExclusiveClientAttachLock.Client;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.client.FailoverClient;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.client.NbdDevice;
import io.mirrorctl.nbd.failover.FailoverCommands;
import io.mirrorctl.nbd.failover.FailoverRecord;
import io.mirrorctl.nbd.failover.FailoverReply.Refusal;
import io.mirrorctl.nbd.failover.FailoverRequest;
import io.mirrorctl.nbd.failover.FailoverRequest.Enrollment;
import io.mirrorctl.nbd.failover.FailoverRequest.Intent;
import io.mirrorctl.node.TestCluster;
import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests admission and eviction with real nodes, NBD connections and ZooKeeper. */
@Tag("slow")
class FailoverNodesTest {
  private static final Client ORDINARY = new Client(new UUID(8, 8), "h8");
  private static final Client OTHER_ORDINARY = new Client(new UUID(9, 9), "h9");

  @TempDir Path directory;
  private final Env env = Env.system();
  private final List<NbdUri> nodes = new ArrayList<>();
  private final List<FailoverClient> clients = new ArrayList<>();
  private TestCluster cluster;
  private UUID array;
  private long sequence;

  @BeforeEach
  void start() throws IOException {
    cluster = TestCluster.start(directory, "a", "b");
    cluster.create("vol", 8 << 20);
    array = MdUuid.parse(cluster.node("a").detail("vol").uuid());
    for (String name : List.of("a", "b")) {
      nodes.add(
          new NbdUri(
              false,
              cluster.node(name).serveNbd("unix:" + directory.resolve(name + ".nbd")),
              "vol",
              Optional.empty()));
      clients.add(new FailoverClient(nodes.getLast(), NbdClientConfig.DEFAULT, env));
    }
  }

  @AfterEach
  void stop() {
    clients.forEach(FailoverClient::close);
    cluster.close();
  }

  private Enrollment enrollment(String host) {
    return new Enrollment(array, "vol", host, Map.of("--at", "/data"));
  }

  private FailoverRecord run(FailoverRequest request) throws Exception {
    return FailoverCommands.run(clients, request).record();
  }

  private FailoverRecord heartbeat(Client client, Intent intent) throws Exception {
    return run(
        new FailoverRequest.Heartbeat(
            enrollment(client.name()),
            client.id(),
            1,
            ++sequence,
            intent,
            false,
            true,
            Optional.empty(),
            Optional.empty(),
            Optional.of(new FailoverRecord.Reason(FailoverRecord.Cause.STOP, "a test"))));
  }

  private Client acquire(int host) {
    var client = new Client(Client.failoverId(host, env.random()), "h" + host);
    await()
        .atMost(TestTimeout.AFTER)
        .ignoreExceptions()
        .until(() -> heartbeat(client, Intent.STAND_BY).heldBy(client.id()));
    return client;
  }

  private NbdDevice attach(int node, Client client, boolean reconnecting) throws IOException {
    var config = NbdClientConfig.DEFAULT.withRetryLimit(Duration.ZERO);
    return NbdDevice.attach(nodes.get(node), config, client, reconnecting, env);
  }

  private NbdDevice attachEventually(int node, Client client, boolean reconnecting) {
    return await()
        .atMost(TestTimeout.AFTER)
        .ignoreExceptions()
        .until(() -> attach(node, client, reconnecting), _ -> true);
  }

  @Test
  void ordinaryAttachmentsAreRefusedUnlessFailoverIsPausedOrHasNoCandidates() throws Exception {
    assertThatThrownBy(() -> run(new FailoverRequest.Pause(array, true)))
        .isInstanceOfSatisfying(
            FailoverCommands.RefusedException.class,
            e -> assertThat(e.code()).isEqualTo(Refusal.NOT_IN_USE));
    attach(0, ORDINARY, false).close();
    run(new FailoverRequest.Enroll(enrollment("h1")));

    attachEventually(0, ORDINARY, true).detach();
    assertThatThrownBy(() -> attach(0, OTHER_ORDINARY, false).close())
        .hasMessageContaining("mirrorctl failover vol --pause")
        .hasMessageNotContaining(ExclusiveClientAttachLock.PERMANENT_REFUSAL);

    run(new FailoverRequest.Pause(array, true));
    attachEventually(1, OTHER_ORDINARY, false).detach();
    run(new FailoverRequest.Pause(array, false));
    run(new FailoverRequest.Withdraw(array, "h1"));
    attachEventually(0, ORDINARY, false).detach();
  }

  /** Most of the time passes before the first lease, for which new nodes wait the full time. */
  @Test
  void aReplacedHolderIsEvictedAndAnOrdinaryClientKeepsItsGracePeriod() throws Exception {
    Client holder = acquire(1);

    NbdDevice device = attachEventually(0, holder, false);
    // The successor uses first the same node, and then the other one.
    for (int next : List.of(0, 1)) {
      device.write(0, ByteBuffer.wrap(filled(next + 1)));
      heartbeat(holder, Intent.RELEASE);
      Client successor = acquire(2 + next);

      try (NbdDevice old = device) {
        device = attachEventually(next, successor, false);
        assertThatThrownBy(() -> old.write(0, ByteBuffer.wrap(filled(99))))
            .isInstanceOf(IOException.class);
      }
      Client replaced = holder;
      assertThatThrownBy(() -> attach(1 - next, replaced, true))
          .hasMessageContaining(ExclusiveClientAttachLock.PERMANENT_REFUSAL);
      ByteBuffer read = ByteBuffer.allocate(4096);
      device.read(0, read);
      assertThat(read.array()).isEqualTo(filled(next + 1));
      holder = successor;
    }
    device.detach();
    heartbeat(holder, Intent.RELEASE);

    run(new FailoverRequest.Pause(array, true));
    attachEventually(0, ORDINARY, false).close();
    run(new FailoverRequest.Pause(array, false));
    Client last = acquire(4);
    await()
        .atMost(TestTimeout.AFTER)
        .untilAsserted(() ->
            assertThatThrownBy(() -> attach(0, last, false))
                .hasMessageContaining("h8 has it attached but is disconnected"));
  }

  private static byte[] filled(int value) {
    byte[] block = new byte[4096];
    block[0] = (byte) value;
    return block;
  }

  @PlantsBugs
  @Test
  void aPlantedAdmissionOfOrdinaryClientsIsFound() throws Exception {
    PlantedBug.of(
            "failover-ordinary: an ordinary attachment takes the array from the standbys",
            "nbd/failover/FailoverAdmission",
            "record.inUse() && !record.paused()",
            "false")
        .assertFoundBy(
            "node.daemon.failover.FailoverNodesTest#ordinaryAttachmentsAreRefusedUnlessFailoverIsPausedOrHasNoCandidates",
            "to raise a throwable");
  }
}

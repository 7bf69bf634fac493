package io.mirrorctl.node.daemon.sharing;

import static io.mirrorctl.nbd.ExclusiveClientAttachLock.PERMANENT_REFUSAL;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.nbd.ExclusiveClientAttachLock.Client;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.SharedAccess;
import io.mirrorctl.nbd.SharedAttachLock.Revocation;
import io.mirrorctl.nbd.client.FailoverClient;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.client.NbdDevice;
import io.mirrorctl.nbd.client.NonBlockingNbdConnection;
import io.mirrorctl.nbd.client.SharingClient;
import io.mirrorctl.nbd.failover.FailoverCommands;
import io.mirrorctl.nbd.failover.FailoverRequest;
import io.mirrorctl.node.TestCluster;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.Callable;
import org.awaitility.core.ConditionFactory;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests shared attachments with real nodes, NBD connections and ZooKeeper. */
@Tag("slow")
class SharedNodesTest {
  static final NbdClientConfig CONFIG = NbdClientConfig.DEFAULT.withRetryLimit(Duration.ZERO);
  static final Optional<SharedAccess> SHARED = Optional.of(new SharedAccess(Duration.ofHours(1)));
  static final Client H1 = new Client(new UUID(1, 1), "h1");
  static final Client H2 = new Client(new UUID(2, 2), "h2");
  private static final Client H3 = new Client(new UUID(3, 3), "h3");
  private static final Env ENV = Env.system();

  @TempDir Path directory;
  private TestCluster cluster;
  private NbdUri a;
  private NbdUri b;

  @BeforeEach
  void start() throws IOException {
    cluster = TestCluster.start(directory, "a", "b");
    cluster.create("vol", 8 << 20);
    a =
        new NbdUri(
            false,
            cluster.node("a").serveNbd("unix:" + directory.resolve("a.nbd")),
            "vol",
            Optional.empty());
    b =
        new NbdUri(
            false,
            cluster.node("b").serveNbd("unix:" + directory.resolve("b.nbd")),
            "vol",
            Optional.empty());
  }

  @AfterEach
  void stop() {
    cluster.close();
  }

  static ConditionFactory patiently() {
    return await().atMost(TestTimeout.AFTER).pollDelay(Duration.ZERO);
  }

  static <T> T eventually(Callable<T> attempt) {
    return patiently().ignoreExceptions().until(attempt, _ -> true);
  }

  static NbdDevice share(NbdUri node, Client client, boolean reconnecting) throws IOException {
    return NbdDevice.attach(node, CONFIG, client, SHARED, reconnecting, ENV);
  }

  private static NbdDevice attach(NbdUri node, Client client, boolean reconnecting)
      throws IOException {
    return NbdDevice.attach(node, CONFIG, client, reconnecting, ENV);
  }

  static ByteBuffer block(int value) {
    byte[] bytes = new byte[4096];
    Arrays.fill(bytes, (byte) value);
    return ByteBuffer.wrap(bytes);
  }

  static int read(NbdDevice device) throws IOException {
    ByteBuffer block = ByteBuffer.allocate(4096);
    device.read(0, block);
    return block.get(0);
  }

  static Revocation revoke(NbdUri node, String host) throws IOException {
    return SharingClient.revoke(node, CONFIG, host, ENV).outcome();
  }

  static void awaitRevoked(NbdUri node, String host) {
    patiently().ignoreExceptions().until(() -> revoke(node, host) == Revocation.COMPLETE);
  }

  static void awaitPermanentRefusal(Callable<NbdDevice> attempt) {
    patiently()
        .untilAsserted(() ->
            assertThatThrownBy(() -> attempt.call().close())
                .hasMessageContaining(PERMANENT_REFUSAL));
  }

  @Test
  void hostsReadEachOthersWritesThroughEitherNode() throws Exception {
    try (NbdDevice one = eventually(() -> share(a, H1, false));
        NbdDevice two = eventually(() -> share(b, H2, false));
        NbdDevice three = eventually(() -> share(a, H3, false))) {
      List<NbdDevice> all = List.of(one, two, three);
      for (int value = 1; value < 10; value++) {
        all.get(value % 3).write(0, block(value), WriteOption.ONLY_DURABLE);
        for (NbdDevice reader : all) {
          assertThat(read(reader)).isEqualTo(value);
        }
      }
    }
  }

  @Test
  void theTermsNameTheDefaultTimeout() throws Exception {
    var terms = SharingClient.terms(a, CONFIG, ENV);
    assertThat(terms.defaultIoTimeout()).isEqualTo(Duration.ofSeconds(60));
  }

  @Test
  void aRevokedClientStaysRefusedAndItsHostCanAttachAfresh() throws Exception {
    assertThat(revoke(a, "h1")).isEqualTo(Revocation.UNKNOWN_HOST);
    try (NbdDevice other = eventually(() -> share(b, H2, false))) {
      Client client = H1;
      for (NbdUri revoker : List.of(a, b)) {
        Client revoked = client;
        try (NbdDevice device = eventually(() -> share(a, revoked, false))) {
          awaitRevoked(revoker, "h1");
          assertThatThrownBy(() -> device.write(0, block(9))).isInstanceOf(IOException.class);
        }
        assertThatThrownBy(() -> share(b, revoked, true)).hasMessageContaining(PERMANENT_REFUSAL);
        assertThatThrownBy(() -> share(a, revoked, false)).hasMessageContaining(PERMANENT_REFUSAL);
        client = new Client(new UUID(1, 99), "h1");
      }
      assertThat(eventually(() -> SharingClient.revoke(b, CONFIG, "h1", ENV)).hosts())
          .containsExactly("h2");
      assertThat(read(other)).isZero();
    }
  }

  @Test
  void aRebootedHostReplacesItsEarlierAttachment() throws Exception {
    String longName = "x".repeat(SharedAccess.MAX_HOST_LENGTH);
    var before = new Client(new UUID(1, 1), longName);
    eventually(() -> share(a, before, false)).close();
    try (NbdDevice after =
        eventually(() -> share(b, new Client(new UUID(5, 5), longName), false))) {
      assertThatThrownBy(() -> share(a, before, true)).hasMessageContaining(PERMANENT_REFUSAL);
      after.write(0, block(1));
    }
  }

  @Test
  void invalidHostNamesAreRejected() {
    for (String name : List.of("", "two words", "line\nbreak", "x".repeat(65))) {
      assertThatThrownBy(() -> share(a, new Client(new UUID(1, 1), name), false))
          .isInstanceOf(DeviceException.class);
      assertThatThrownBy(() -> revoke(a, name))
          .isInstanceOfSatisfying(
              DeviceException.class, e -> assertThat(e.failure()).isEqualTo(IoFailure.INVALID));
    }
  }

  @Test
  void theModesAlternateWithoutAGracePeriodAndRefuseReturningClients() throws Exception {
    NbdDevice exclusive = eventually(() -> attach(a, H3, false));
    assertThat(revoke(b, "h3")).isEqualTo(Revocation.EXCLUSIVE);
    exclusive.detach();
    NbdDevice one = eventually(() -> share(a, H1, false));
    NbdDevice two = eventually(() -> share(b, H2, false));
    awaitPermanentRefusal(() -> attach(b, H3, true));
    one.detach();
    two.detach();
    try (NbdDevice _ = eventually(() -> attach(b, H3, false))) {
      awaitPermanentRefusal(() -> share(a, H1, true));
    }
  }

  @Test
  void disconnectedClientsKeepTheOtherModeOut() throws Exception {
    eventually(() -> attach(a, H3, false)).close();
    patiently()
        .untilAsserted(() ->
            assertThatThrownBy(() -> share(b, H1, false)).hasMessageContaining("is disconnected"));
    eventually(() -> attach(a, H3, true)).detach();

    eventually(() -> share(a, H1, false)).close();
    // Even the sharer's own host must wait, because other hosts might be sharing the array too.
    patiently()
        .untilAsserted(() ->
            assertThatThrownBy(() -> attach(b, new Client(new UUID(1, 7), "h1"), false))
                .hasMessageContaining("is disconnected"));
    eventually(() -> share(b, H1, true)).detach();
  }

  @Test
  void sharingDoesNotBeginWhileHostsStandByForFailover() throws Exception {
    UUID array = MdUuid.parse(cluster.node("a").detail("vol").uuid());
    try (var client = new FailoverClient(a, CONFIG, ENV)) {
      var enroll =
          new FailoverRequest.Enroll(new FailoverRequest.Enrollment(array, "vol", "h9", Map.of()));
      var _ = FailoverCommands.run(List.of(client), enroll);
      assertThatThrownBy(() -> share(b, H1, false).close()).hasMessageContaining("--pause");

      var _ = FailoverCommands.run(List.of(client), new FailoverRequest.Pause(array, true));
      eventually(() -> share(b, H1, false)).close();
      var _ = FailoverCommands.run(List.of(client), new FailoverRequest.Pause(array, false));
      eventually(() -> share(a, H1, true)).detach();
    }
  }

  @Test
  void theLastNodeDoesNotStopASharedArray() throws Exception {
    eventually(() -> share(a, H1, false)).close();
    cluster.node("a").stop("vol");
    NbdDevice device = eventually(() -> share(b, H1, true));
    assertThatThrownBy(() -> cluster.node("b").stop("vol"))
        .isInstanceOfSatisfying(
            CommandException.class, e -> assertThat(e.code()).isEqualTo(ExitCode.PROTECTED));
    device.detach();
    patiently().ignoreExceptions().untilAsserted(() -> cluster.node("b").stop("vol"));
  }

  @Test
  void aSilentClientExpiresWhetherOrNotItIsConnected() throws Exception {
    var brief = Optional.of(new SharedAccess(Duration.ofSeconds(1)));
    try (NbdDevice idle = NbdDevice.attach(a, CONFIG, H1, brief, false, ENV)) {
      NbdDevice.attach(b, CONFIG, H2, brief, false, ENV).close();
      // The end of the last sharer releases the array, so this does not need the grace period.
      eventually(() -> attach(b, H3, false)).detach();
      assertThatThrownBy(() -> idle.write(0, block(9))).isInstanceOf(IOException.class);
    }
    for (Client expired : List.of(H1, H2)) {
      assertThatThrownBy(() -> share(a, expired, false)).hasMessageContaining(PERMANENT_REFUSAL);
    }
  }

  /** Most of the time passes until the frozen node is declared dead. */
  @Test
  void theWriteOfAFrozenNodeDoesNotUndoLaterWrites() throws Exception {
    eventually(() -> share(a, H1, false)).close();
    try (NbdDevice other = eventually(() -> share(b, H2, false));
        NbdDevice _ = eventually(() -> share(a, H3, false));
        var frozen =
            eventually(
                () -> NonBlockingNbdConnection.reattach(a, List.of(), CONFIG, H1, SHARED, ENV))) {
      frozen.ping(error -> assertThat(error).isNull());
      frozen.drain(TestTimeout.AFTER);
      cluster.pause("a");
      frozen.write(0, block(1), true, _ -> {});
      assertThat(frozen.send()).isTrue();

      awaitRevoked(b, "h3");
      assertThat(cluster.node("b").cluster().nodes())
          .as("the nodes that are up after the revocation")
          .noneMatch(node -> node.name().equals("a") && node.state().equals("up"));
      try (NbdDevice moved = eventually(() -> share(b, H1, true))) {
        moved.write(0, block(1), WriteOption.ONLY_DURABLE);
        other.write(0, block(2), WriteOption.ONLY_DURABLE);
        cluster.resume("a");
        cluster.awaitUp("a", "b");
        assertThat(read(moved)).isEqualTo(2);
      }
      try (NbdDevice back = eventually(() -> share(a, H1, true))) {
        assertThat(read(back)).isEqualTo(2);
      }
    }
  }
}

package io.mirrorctl.cli.command.array;

import static io.mirrorctl.cli.command.array.VolumeHosts.eventually;
import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.cli.command.array.VolumeHosts.Host;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.iscsi.PlainInitiator;
import io.mirrorctl.iscsi.TestChap;
import io.mirrorctl.nbd.ExclusiveClientAttachLock.Client;
import io.mirrorctl.nbd.SharedAccess;
import io.mirrorctl.nbd.client.FailoverClient;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.client.NbdDevice;
import io.mirrorctl.nbd.failover.FailoverCommands;
import io.mirrorctl.nbd.failover.FailoverRecord;
import io.mirrorctl.nbd.failover.FailoverRequest;
import io.mirrorctl.nbd.failover.FailoverRequest.Intent;
import io.mirrorctl.node.targets.TargetChangeRequest;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicReference;
import org.apache.zookeeper.CreateMode;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Uses a volume in every way through one node, and tries to delete it through another. */
@Tag("slow")
class DeleteInUseTest {
  private static final NbdClientConfig CONFIG =
      NbdClientConfig.DEFAULT.withRetryLimit(Duration.ZERO);
  private static final Client CLIENT = new Client(new UUID(7, 7), "client");

  @TempDir Path directory;
  private final Env env = Env.system();
  private VolumeHosts hosts;
  private Host deleting;
  private Host serving;

  @BeforeEach
  void start() throws Exception {
    hosts = VolumeHosts.cluster(directory);
    deleting = hosts.start("h1", "p");
    serving = hosts.start("h2", "p");
    deleting.run(0, "create", "db", "--size=2M");
    serving.awaitCopiesIn("db", "h1:p", "h2:p");
  }

  @AfterEach
  void stop() throws IOException {
    hosts.close();
  }

  private void assertRefused() throws IOException {
    deleting.run(4, "delete", "db", "--force");
    assertThat(serving.files("p")).hasSize(1);
  }

  /** Repeats an attempt, because a node admits clients again shortly after a refused deletion. */
  private static <T> T admitted(Callable<T> attempt) {
    var result = new AtomicReference<T>();
    eventually(() -> result.set(attempt.call()));
    return result.get();
  }

  private static void use(BlockDevice device) throws IOException {
    device.write(0, ByteBuffer.wrap(VolumeHosts.filled(4096, 7)), WriteOption.ONLY_DURABLE);
  }

  @Test
  void anOpenVolumeIsNotDeleted() throws Exception {
    try (BlockDevice device = serving.node().device("db")) {
      assertRefused();
      use(device);
    }
    try (NbdDevice device = admitted(() -> NbdDevice.connect(serving.uri("db"), CONFIG, env))) {
      assertRefused();
      use(device);
    }
    eventually(() -> deleting.run(0, "delete", "db", "--force"));
  }

  @Test
  void anAttachedVolumeIsNotDeleted() throws Exception {
    try (NbdDevice device = NbdDevice.attach(serving.uri("db"), CONFIG, CLIENT, false, env)) {
      assertRefused();
      use(device);
    }
    assertRefused(); // The volume is reserved for the disconnected host.
    admitted(() -> NbdDevice.attach(serving.uri("db"), CONFIG, CLIENT, true, env)).detach();

    var sharing = Optional.of(new SharedAccess(Duration.ofHours(1)));
    var sharer = new Client(new UUID(8, 8), "sharer");
    try (NbdDevice device =
        admitted(() -> NbdDevice.attach(serving.uri("db"), CONFIG, sharer, sharing, false, env))) {
      assertRefused();
      use(device);
    }
    assertRefused();
    admitted(() -> NbdDevice.attach(serving.uri("db"), CONFIG, sharer, sharing, true, env))
        .detach();

    UUID array = MdUuid.parse(serving.detail("db").uuid());
    try (var failover = new FailoverClient(serving.uri("db"), CONFIG, env)) {
      var standby = new Client(Client.failoverId(1, env.random()), "standby");
      FailoverRecord _ =
          admitted(() ->
              FailoverCommands.run(
                      List.of(failover),
                      new FailoverRequest.Heartbeat(
                          new FailoverRequest.Enrollment(array, "db", standby.name(), Map.of()),
                          standby.id(),
                          1,
                          1,
                          Intent.WAIT,
                          false,
                          true,
                          Optional.empty(),
                          Optional.empty(),
                          Optional.empty()))
                  .record());
      assertRefused();
      stopEverywhere();
      assertRefused();
      serving.run(0, "assemble", "db");
      var _ =
          FailoverCommands.run(List.of(failover), new FailoverRequest.Withdraw(array, "standby"));
    }
    eventually(() -> deleting.run(0, "delete", "db", "--force"));
    eventually(
        () -> assertThat(hosts.entries()).noneMatch(path -> path.contains(array.toString())));
  }

  @Test
  void aReservedVolumeThatRunsNowhereIsNotDeleted() throws Exception {
    NbdDevice.attach(serving.uri("db"), CONFIG, CLIENT, false, env).close();
    stopEverywhere();
    assertRefused();

    serving.run(0, "assemble", "db", "--remember");
    admitted(() -> NbdDevice.attach(serving.uri("db"), CONFIG, CLIENT, true, env)).detach();
    eventually(() -> serving.run(0, "stop", "db"));
    deleting.run(0, "delete", "db", "--force");
  }

  @Test
  void aReservedVolumeThatCannotStartIsGivenUpThroughItsFiles() throws Exception {
    try (VolumeHosts single = VolumeHosts.standalone(directory.resolve("single"))) {
      Host host = single.start("h", "a", "b");
      host.run(0, "create", "db", "--size=2M", "a", "b");
      NbdDevice.attach(host.uri("db"), CONFIG, CLIENT, false, env).close();
      host.stop();
      Files.move(host.pool("b"), directory.resolve("away"));
      host.start();

      host.run(4, "delete", "db", "--force");
      host.run(0, "stop", "db", "--forget");
      host.run(0, "delete", "h:a/" + host.files("a").getFirst().getFileName(), "--force");
      assertThat(host.files("a")).isEmpty();
    }
  }

  private void stopEverywhere() {
    eventually(() -> deleting.run(0, "stop", "db"));
    eventually(() -> serving.run(0, "stop", "db"));
  }

  @Test
  void aLunIsNotDeleted() throws Exception {
    UUID array = MdUuid.parse(serving.detail("db").uuid());
    deleting.run(0, "target", "create", PlainInitiator.TARGET);
    deleting.run(0, "target", "map", PlainInitiator.TARGET, "db");
    deleting.run(
        0,
        "target",
        "allow",
        PlainInitiator.TARGET,
        TargetChangeRequest.ANY,
        TestChap.USER_OPTION,
        TestChap.secretOption());
    serving.run(4, "delete", "db", "--force");
    try (var initiator =
        PlainInitiator.loginWithRetries(deleting.node().iscsiAddresses().getFirst())) {
      initiator.write(3, 'x');
      deleting.run(0, "grow", "db", "--size=8M");
      assertRefused();
    }
    try (var initiator =
        PlainInitiator.loginWithRetries(deleting.node().iscsiAddresses().getFirst())) {
      assertThat(initiator.read(3)).isEqualTo('x');
    }
    eventually(() -> deleting.run(0, "target", "unmap", PlainInitiator.TARGET, "0"));
    eventually(() -> serving.run(0, "delete", "db", "--force"));
    eventually(
        () -> assertThat(hosts.entries()).noneMatch(path -> path.contains(array.toString())));
  }

  @Test
  void aDryRunOrARefusedDeletionTurnsNoClientAway() throws Exception {
    assertAdmitsClientsDuring("--dry-run");
    assertAdmitsClientsDuring("--force");
  }

  private void assertAdmitsClientsDuring(String option) throws Exception {
    try (BlockDevice _ = serving.node().device("db")) {
      var command =
          CompletableFuture.supplyAsync(() -> deleting.run(4, "delete", "db", option), env.io());
      while (!command.isDone()) {
        serving.node().device("db").close();
      }
      var _ = command.join();
    }
  }

  @Test
  void noClientIsAdmittedWhileADeletionIsInProgress() throws Exception {
    deleting.run(0, "delete", "db", "--dry-run");
    String requests =
        hosts.entries().stream().filter(path -> path.endsWith("/deleting")).findAny().orElseThrow();
    String request = requests + "/99.paused";
    byte[] volume = (MdUuid.parse(serving.detail("db").uuid()) + " db").getBytes(UTF_8);
    // This session plays a node that pauses after its request, and then dies.
    var paused = hosts.client();
    try {
      paused.create(request, volume, paused.getACL(requests, null), CreateMode.EPHEMERAL);
      eventually(() ->
          assertThat(hosts.entries())
              .filteredOn(path -> path.startsWith(request + "@"))
              .hasSize(2));

      assertThatThrownBy(() -> serving.node().device("db").close(), "a Java program is admitted")
          .isInstanceOf(IOException.class);
      assertThatThrownBy(
              () -> NbdDevice.connect(serving.uri("db"), CONFIG, env).close(),
              "a client is admitted")
          .isInstanceOf(IOException.class);
    } finally {
      paused.close();
    }
    eventually(() -> NbdDevice.connect(serving.uri("db"), CONFIG, env).close());
  }
}

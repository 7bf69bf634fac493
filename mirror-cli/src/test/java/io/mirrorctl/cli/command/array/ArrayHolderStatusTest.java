package io.mirrorctl.cli.command.array;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.cli.command.CommandRig;
import io.mirrorctl.cli.command.Http;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.HostName;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.nbd.ExclusiveClientAttachLock.Client;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.SharedAccess;
import io.mirrorctl.nbd.client.FailoverClient;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.client.NbdDevice;
import io.mirrorctl.nbd.failover.FailoverCommands;
import io.mirrorctl.nbd.failover.FailoverRecord;
import io.mirrorctl.nbd.failover.FailoverRequest;
import io.mirrorctl.nbd.failover.FailoverRequest.Intent;
import io.mirrorctl.node.daemon.FileSystemUsage;
import io.mirrorctl.node.daemon.FileSystemUsage.Amount;
import io.mirrorctl.node.daemon.NodeRequest;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse.BodyHandlers;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import org.awaitility.core.ThrowingRunnable;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import tools.jackson.databind.JsonNode;

/** Checks what one node reports about the hosts that use an array through another node. */
class ArrayHolderStatusTest {
  @TempDir Path directory;
  private final Env env = Env.system();
  private EmbeddedZooKeeper zookeeper;
  private CommandRig used;
  private CommandRig observer;
  private FailoverClient failover;
  private UUID array;
  private long sequence;

  @BeforeEach
  void start() throws Exception {
    zookeeper = EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory.resolve("zk")));
    used = CommandRig.start(zookeeper, directory, "n1");
    observer = CommandRig.start(zookeeper, directory, "n2");
    List<Path> disks = CommandRig.disks(directory, BitmapKind.CLUSTERED, "a", "b");
    for (CommandRig node : List.of(used, observer)) {
      node.succeed("assemble", "vol", disks.get(0), disks.get(1));
    }
    array = MdUuid.parse(used.node().execute(new NodeRequest.Detail("vol")).uuid());
    failover = new FailoverClient(NbdUri.parse(used.uri("vol")), NbdClientConfig.DEFAULT, env);
  }

  @AfterEach
  void stop() throws Exception {
    failover.close();
    observer.close();
    used.close();
    zookeeper.close();
  }

  private JsonNode status(String pointer) {
    return observer.succeed("status", "--json").json().at(pointer);
  }

  private List<String> problems() {
    return status("/problems")
        .valueStream()
        .map(problem -> problem.get("code").asString() + " " + problem.get("severity").asString())
        .toList();
  }

  private String get(String path) throws Exception {
    var request =
        HttpRequest.newBuilder(
            URI.create("http://" + observer.node().httpAddress().orElseThrow() + path));
    try (var client = HttpClient.newHttpClient()) {
      String type = path.equals("/") ? "text/html" : "text/plain";
      return client.send(request.header("Accept", type).build(), BodyHandlers.ofString()).body();
    }
  }

  private List<String> reasonsNotToStop() throws Exception {
    return observer.node().execute(new NodeRequest.OkToStop()).reasons().stream()
        .map(reason -> reason.kind())
        .toList();
  }

  private static void eventually(ThrowingRunnable check) {
    await().atMost(Duration.ofMinutes(2)).ignoreExceptions().untilAsserted(check);
  }

  private FailoverRecord heartbeat(Client client, Intent intent, Optional<String> failure)
      throws Exception {
    var beat =
        new FailoverRequest.Heartbeat(
            new FailoverRequest.Enrollment(array, "vol", client.name(), Map.of()),
            client.id(),
            1,
            ++sequence,
            intent,
            intent == Intent.RENEW && failure.isEmpty(),
            true,
            failure,
            Optional.empty(),
            Optional.of(new FailoverRecord.Reason(FailoverRecord.Cause.STOP, "it shut down")));
    return FailoverCommands.run(List.of(failover), beat).record();
  }

  private FailoverRecord heartbeat(Client client, Intent intent) throws Exception {
    return heartbeat(client, intent, Optional.empty());
  }

  @Test
  void anOrdinaryAttachmentIsShownUntilItIsDetached() throws Exception {
    var host = new Client(new UUID(7, 7), "h7");
    NbdDevice device =
        NbdDevice.attach(NbdUri.parse(used.uri("vol")), NbdClientConfig.DEFAULT, host, false, env);
    eventually(() -> {
      assertThat(status("/arrays/0/attachedOn").asString()).isEqualTo("h7");
      assertThat(observer.succeed("status").out()).contains("h7");
      assertThat(get("/metrics")).contains("mirrorctl_array_attached{array=\"vol\",host=\"h7\"} 1");
      assertThat(get("/")).contains("h7");
    });
    assertThat(status("/arrays/0/failover").isNull()).isTrue();

    device.detach();
    eventually(() -> assertThat(status("/arrays/0/attachedOn").isNull()).isTrue());
    assertThat(get("/metrics")).doesNotContain("mirrorctl_array_attached{");
  }

  @Tag("slow")
  @Test
  void allSharingHostsAreShownUntilTheyDetach() throws Exception {
    NbdDevice seven = share(used, 7);
    NbdDevice eight = share(observer, 8);
    eventually(() -> {
      assertThat(status("/arrays/0/sharedBy").toString()).isEqualTo("[\"h7\",\"h8\"]");
      assertThat(observer.succeed("status").out()).contains("h7, h8");
      assertThat(get("/metrics"))
          .contains("mirrorctl_array_attached{array=\"vol\",host=\"h7\"} 1")
          .contains("mirrorctl_array_attached{array=\"vol\",host=\"h8\"} 1");
      assertThat(get("/")).contains("h7", "h8");
    });
    assertThat(status("/arrays/0/attachedOn").isNull()).isTrue();

    seven.detach();
    eight.detach();
    eventually(() -> assertThat(get("/metrics")).doesNotContain("mirrorctl_array_attached{"));
    assertThat(status("/arrays/0/sharedBy").size()).isZero();
  }

  private NbdDevice share(CommandRig node, int host) throws Exception {
    return NbdDevice.attach(
        NbdUri.parse(node.uri("vol")),
        NbdClientConfig.DEFAULT,
        new Client(new UUID(host, host), "h" + host),
        Optional.of(new SharedAccess(Duration.ofHours(1))),
        false,
        env);
  }

  /** Most of the time passes before the first lease, for which new nodes wait the full time. */
  @Tag("slow")
  @Test
  void theHolderTheStandbysAndTheLastMoveAreShown() throws Exception {
    var self = new Client(Client.failoverId(1, env.random()), HostName.local());
    var other = new Client(Client.failoverId(2, env.random()), "standby");
    eventually(() -> assertThat(heartbeat(self, Intent.STAND_BY).heldBy(self.id())).isTrue());
    eventually(() -> {
      heartbeat(self, Intent.RENEW);
      assertThat(status("/arrays/0/attachedOn").asString()).isEqualTo(self.name());
      assertThat(status("/arrays/0/failover/state").asString()).isEqualTo("running");
      assertThat(problems()).contains("failover-no-standby warning");
      assertThat(reasonsNotToStop()).contains("no-standby");
    });

    eventually(() -> {
      heartbeat(self, Intent.RENEW);
      heartbeat(other, Intent.STAND_BY);
      assertThat(status("/arrays/0/failover/standbys/0").asString()).isEqualTo("standby");
      assertThat(get("/metrics"))
          .contains("mirrorctl_failover_standby{array=\"vol\",host=\"standby\"} 1")
          .contains("mirrorctl_failover_running{array=\"vol\"} 1");
      assertThat(problems()).noneMatch(problem -> problem.startsWith("failover"));
      assertThat(reasonsNotToStop()).doesNotContain("no-standby");
    });

    eventually(() -> heartbeat(self, Intent.LEAVE));
    eventually(() -> assertThat(heartbeat(other, Intent.STAND_BY).heldBy(other.id())).isTrue());
    eventually(() -> {
      heartbeat(other, Intent.RENEW, Optional.of("the unit has failed"));
      assertThat(status("/arrays/0/failover/state").asString()).isEqualTo("failed");
      assertThat(status("/arrays/0/failover/unavailable/0").asString()).isEqualTo(self.name());
      assertThat(status("/arrays/0/failover/lastMove/cause").asString()).isEqualTo("stop");
      assertThat(observer.succeed("status").out()).contains("it shut down");
      assertThat(problems()).contains("failover-failed critical");
      assertThat(Http.names(get("/metrics"))).containsAll(Http.documented("mirrorctl_failover_"));
    });

    eventually(() -> heartbeat(other, Intent.LEAVE));
    eventually(() -> {
      assertThat(status("/arrays/0/attachedOn").isNull()).isTrue();
      assertThat(problems()).contains("failover-no-holder critical");
    });
    eventually(
        () -> FailoverCommands.run(List.of(failover), new FailoverRequest.Pause(array, true)));
    eventually(() -> assertThat(problems()).contains("failover-paused info"));
  }

  @Tag("slow")
  @Test
  void aFullFileSystemOnAnotherHostIsShownWithItsRemedy() throws Exception {
    var usage =
        new FileSystemUsage(
            "vol",
            "h7",
            "/data",
            "ext4",
            false,
            true,
            new Amount(1000, 950, 0),
            new Amount(100, 7, 93),
            false);
    used.node().watchFileSystems(() -> List.of(usage));

    eventually(() -> {
      assertThat(problems()).contains("file-system-full critical");
      assertThat(status("/arrays/0/fileSystems/0/usedPercent").asInt()).isEqualTo(100);
    });
    assertThat(get("/metrics"))
        .contains(
            "mirrorctl_filesystem_used_inodes{array=\"vol\",directory=\"/data\",host=\"h7\"} 7");
    assertThat(Http.names(get("/metrics"))).containsAll(Http.documented("mirrorctl_filesystem_"));
    JsonNode remaining =
        observer.succeed("grow", "vol", "--size", "max", "--json").json().get("fileSystem");
    assertThat(remaining.get("resized").asBoolean()).isFalse();
    assertThat(remaining.get("host").asString()).isEqualTo("h7");
    assertThat(remaining.get("command").asString()).isEqualTo("mirrorctl grow vol --resize-fs");
  }
}

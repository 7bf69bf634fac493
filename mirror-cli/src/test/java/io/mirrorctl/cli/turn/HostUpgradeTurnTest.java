package io.mirrorctl.cli.turn;

import static io.mirrorctl.cli.turn.UpgradeTurn.Service.DISK_SERVER;
import static io.mirrorctl.cli.turn.UpgradeTurn.Service.NODE;
import static io.mirrorctl.cli.turn.UpgradeTurn.Service.ZOOKEEPER;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.attach.failover.FailoverConfig;
import io.mirrorctl.cli.command.CommandRig;
import io.mirrorctl.cli.command.Mirrorctl;
import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.cli.turn.UpgradeTurn.Options;
import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.nbd.server.NbdServerConfig;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.Problem;
import io.mirrorctl.node.daemon.commands.HostStopRules;
import io.mirrorctl.node.daemon.control.NodeClient;
import io.mirrorctl.node.daemon.process.DiskServer;
import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import org.assertj.core.api.ThrowableAssert.ThrowingCallable;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.api.io.TempDir;

/** Takes turns with a real ZooKeeper server, real nodes and real disk servers. */
@ExtendWith(SuppressLogging.class)
class HostUpgradeTurnTest {
  private static final Options PATIENT = new Options(Optional.of(TestTimeout.AFTER), false);
  private static final Options IMPATIENT = new Options(Optional.of(Duration.ZERO), false);

  @TempDir Path directory;
  private final List<String> notes = new CopyOnWriteArrayList<>();
  private final List<AutoCloseable> running = new ArrayList<>();
  private EmbeddedZooKeeper zookeeper;
  private List<Path> disks;

  @BeforeEach
  void start() throws Exception {
    startZooKeeper();
    disks = CommandRig.disks(directory, BitmapKind.CLUSTERED, "a", "b");
  }

  private void startZooKeeper() throws Exception {
    zookeeper =
        EmbeddedZooKeeper.start(
            EmbeddedZooKeeper.Options.in(directory.resolve("zk")).withTick(Duration.ofSeconds(1)));
  }

  @AfterEach
  void stop() throws Exception {
    for (AutoCloseable one : running.reversed()) {
      one.close();
    }
    zookeeper.close();
  }

  private <T extends AutoCloseable> T keep(T service) {
    running.add(service);
    return service;
  }

  private void stop(AutoCloseable service) throws Exception {
    running.remove(service);
    service.close();
  }

  private CommandRig node(String name) throws Exception {
    return keep(CommandRig.start(zookeeper, directory, name));
  }

  private NodeClient client(String name) {
    return new NodeClient(directory.resolve(name).resolve("node.sock"));
  }

  private HostSystem host(String name) {
    return new HostSystem(directory.resolve("root-" + name), _ -> "");
  }

  private UpgradeTurn command(String name, Options options) throws IOException {
    return keep(
        new HostUpgradeTurn(
            host(name),
            name,
            CommandRig.cluster(zookeeper, name).servers(),
            List.of(client(name)),
            options,
            notes::add,
            HostStopRules.OF_THIS_HOST,
            Env.system()));
  }

  private String serve(int disk) throws Exception {
    Path socket = directory.resolve("disk" + disk + ".sock");
    var config =
        new DiskServer.Config(
            disks.get(disk),
            "d",
            directory.resolve("fences" + disk),
            false,
            false,
            NbdServerConfig.on(new Endpoint.Unix(socket)),
            Optional.empty());
    running.addFirst(DiskServer.start(config, Env.system()));
    return "nbd+unix:///d?socket=" + socket;
  }

  private void awaitArray(String node) {
    await()
        .atMost(TestTimeout.AFTER)
        .until(() -> client(node).status().stream().anyMatch(array -> array.inSync() > 0));
  }

  private void awaitUpgradeProblems(String node, String... codes) {
    await()
        .atMost(TestTimeout.AFTER)
        .untilAsserted(() ->
            assertThat(client(node).call(new NodeRequest.Problems()).problems())
                .extracting(Problem::code)
                .filteredOn(code -> code.startsWith("upgrade"))
                .containsExactly(codes));
  }

  private static void assertFails(ExitCode code, String subject, ThrowingCallable action) {
    assertThatThrownBy(action)
        .hasMessageContaining(subject)
        .isInstanceOfSatisfying(CommandException.class, e -> assertThat(e.code()).isEqualTo(code));
  }

  private static List<String> objections(CommandRig node) {
    return node.run("ok-to-stop", "--json").json().findValuesAsString("kind");
  }

  @Tag("slow")
  @Test
  void theTurnSurvivesRestartsOfZooKeeperTheNodeAndTheCommand() throws Exception {
    CommandRig one = node("n1");
    CommandRig two = node("n2");
    one.succeed("assemble", "m", disks.get(0), disks.get(1), "--remember");
    awaitArray("n2");
    UpgradeTurn first = command("n1", PATIENT);
    first.awaitPermission(Set.of(NODE));
    assertThat(objections(two)).contains("upgrade");
    awaitUpgradeProblems("n2", "upgrade-running");

    UpgradeTurn second = command("n2", PATIENT);
    assertFails(ExitCode.PROTECTED, "n1", () -> second.release("n1"));
    var permission =
        new FutureTask<Void>(() -> {
          second.awaitPermission(Set.of(NODE));
          return null;
        });
    Thread.ofVirtual().start(permission);
    await().atMost(TestTimeout.AFTER).until(() -> notes.stream().anyMatch(n -> n.contains("n1")));
    zookeeper.close();
    startZooKeeper();
    first.awaitPermission(Set.of(NODE));
    stop(one);
    stop(first);
    awaitUpgradeProblems("n2", "upgrade-interrupted");

    UpgradeTurn resumed = command("n1", new Options(Optional.of(Duration.ofSeconds(1)), false));
    assertFails(ExitCode.FAILED, "not recovered", resumed::finish);
    stop(resumed);
    assertThat(permission).isNotDone();
    var _ = node("n1");
    command("n1", PATIENT).finish();
    assertThat(client("n1").status()).singleElement().matches(array -> array.hasAllMembers());
    permission.get(TestTimeout.SECONDS, TimeUnit.SECONDS);
  }

  @Test
  void anOperatorEndsTheTurnOfAHostThatIsGone() throws Exception {
    CommandRig one = node("n1");
    CommandRig two = node("n2");
    UpgradeTurn other = command("n2", IMPATIENT);
    for (boolean eject : List.of(false, true)) {
      UpgradeTurn dying = command("n1", PATIENT);
      dying.awaitPermission(Set.of(NODE));
      stop(dying);
      awaitUpgradeProblems("n2", "upgrade-interrupted");
      assertThat(objections(two)).doesNotContain("upgrade");
      assertThat(other.preview(Set.of(NODE))).singleElement().asString().contains("n1");
      if (eject) {
        stop(one);
        await()
            .atMost(TestTimeout.AFTER)
            .until(() -> !client("n2").call(new NodeRequest.AwayNodes()).isEmpty());
        two.succeed("eject", "n1");
      } else {
        assertFails(ExitCode.FAILED, "n1", () -> other.release("n3"));
        var _ = other.release("n1");
      }
      assertThat(other.preview(Set.of(NODE))).isEmpty();
    }
  }

  @Tag("slow")
  @Test
  void aSingleHostPausesButAClusterThatDependsOnItIsRefused() throws Exception {
    String a = serve(0);
    String b = serve(1);
    CommandRig one = node("n1");
    one.succeed("assemble", "m", a, b);
    UpgradeTurn turn = command("n1", IMPATIENT);
    assertFails(ExitCode.PROTECTED, "--remember", () -> turn.preview(Set.of(NODE)));
    one.succeed("assemble", "m", "--remember");
    assertThat(turn.preview(Set.of(ZOOKEEPER, DISK_SERVER, NODE))).isEmpty();
    assertThat(notes).hasSize(3).allMatch(note -> note.contains("pauses"));

    var _ = node("n2");
    awaitArray("n2");
    assertFails(ExitCode.PROTECTED, "ZooKeeper", () -> turn.awaitPermission(Set.of(ZOOKEEPER)));
    assertFails(ExitCode.PROTECTED, " m ", () -> turn.awaitPermission(Set.of(DISK_SERVER)));
    assertThat(objections(one)).doesNotContain("upgrade");
    stop(turn);

    UpgradeTurn allowed = command("n1", new Options(Optional.of(TestTimeout.AFTER), true));
    allowed.awaitPermission(Set.of(ZOOKEEPER, DISK_SERVER, NODE));
    one.succeed("fail", "m", b);
    var end =
        new FutureTask<Void>(() -> {
          allowed.finish();
          return null;
        });
    Thread.ofVirtual().start(end);
    await().atMost(TestTimeout.AFTER).until(() -> notes.getLast().contains("not in sync"));

    // A host without a running node relies on the reports of the others.
    UpgradeTurn stopped = command("n3", IMPATIENT);
    await().atMost(TestTimeout.AFTER).until(() -> stopped.preview(Set.of(DISK_SERVER)).size() == 2);
    assertThat(end).isNotDone();
    one.succeed("re-add", "m", b);
    end.get(TestTimeout.SECONDS, TimeUnit.SECONDS);
    assertThat(stopped.preview(Set.of(DISK_SERVER))).isEmpty();
  }

  @Test
  void onlyAnInterruptionWarnsAboutTheFailoverMountsOfTheHost() throws Exception {
    host("n1").write(FailoverConfig.file("ledger"), "");
    var _ = node("n1");
    UpgradeTurn single = command("n1", IMPATIENT);
    assertThat(single.preview(Set.of(NODE))).isEmpty();
    assertThat(notes).isEmpty();
    assertThat(single.preview(Set.of(ZOOKEEPER))).isEmpty();
    assertThat(notes).filteredOn(note -> note.contains("ledger")).hasSize(1);
    stop(single);

    var _ = node("n2");
    command("n1", new Options(Optional.of(TestTimeout.AFTER), true))
        .awaitPermission(Set.of(ZOOKEEPER));
    assertThat(notes).filteredOn(note -> note.contains("ledger")).hasSize(2);
  }

  @Test
  void aHostRunsOneCommandAtATime() throws Exception {
    UpgradeTurn first = open(host("n1"));
    assertFails(ExitCode.FAILED, "already running", () -> open(host("n1")));
    stop(first);
    UpgradeTurn standalone = open(host("n1"));
    standalone.awaitPermission(Set.of(NODE));
    standalone.finish();
  }

  @Test
  void theClusterComesFromTheFilesOfTheHost() throws Exception {
    var _ = node("n1");
    var _ = node("n2");
    HostSystem host = host("n1");
    UpgradeTurn unconfigured = open(host);
    assertFails(ExitCode.PROTECTED, ".yaml", () -> unconfigured.awaitPermission(Set.of(NODE)));
    stop(unconfigured);

    String config = "{name: n1, cluster: %s, zookeeper: '" + zookeeper.connectString() + "'}";
    host.write("/etc/mirrorctl/n1.yaml", config.replace("%s", "c"));
    open(host).awaitPermission(Set.of(NODE));
    awaitUpgradeProblems("n2", "upgrade-running");
    host.write("/etc/mirrorctl/other.yaml", config.replace("%s", "d"));
    assertFails(ExitCode.PROTECTED, "several clusters", () -> open(host));
  }

  private UpgradeTurn open(HostSystem host) throws IOException {
    return keep(
        HostUpgradeTurn.open(
            host,
            Mirrorctl.commandLineFor("node").getCommand(),
            List.of(client("n1")),
            PATIENT,
            notes::add));
  }
}

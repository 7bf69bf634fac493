package io.mirrorctl.cli.upgrade;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.cli.command.Mirrorctl;
import io.mirrorctl.cli.setup.InstalledCluster;
import io.mirrorctl.cli.setup.PlainListeners;
import io.mirrorctl.cli.turn.UpgradeTurn;
import io.mirrorctl.cli.upgrade.SimulatedServices.Unit;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.LockFile;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.client.PlainClientQuery.Report;
import io.mirrorctl.nbd.client.PlainClientQuery.Support;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.DamageReport;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.ServiceKind;
import io.mirrorctl.node.daemon.control.NodeClient;
import io.mirrorctl.node.targets.TargetStatus;
import java.io.IOException;
import java.io.PrintWriter;
import java.io.StringWriter;
import java.net.StandardProtocolFamily;
import java.net.UnixDomainSocketAddress;
import java.nio.channels.ServerSocketChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Collections;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.TreeSet;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.json.JsonMapper;

/** Runs {@code upgrade} on a simulated host. {@code packaging/try-cluster} runs it on real ones. */
class UpgradeCommandTest {
  @TempDir Path root;
  private SimulatedServices services;
  private Path home;
  private Unit zookeeper;
  private Unit disk;
  private Unit node;
  private List<NodeClient> nodes;
  private boolean refuses;
  private Report servers = new Report(Support.NONE, List.of());
  private Runnable duringWait = () -> {};
  private String out;
  private String err;

  private final class Turn implements UpgradeTurn {
    @Override
    public void awaitPermission(Set<Service> remaining) throws IOException {
      var _ = preview(remaining);
      services.events.add("permit " + new TreeSet<>(remaining));
      duringWait.run();
    }

    @Override
    public void finish() {
      services.events.add("finish");
    }

    @Override
    public List<String> preview(Set<Service> kinds) throws IOException {
      if (refuses) {
        throw new CommandException(ExitCode.PROTECTED, "never safe");
      }
      return List.of();
    }

    @Override
    public String release(String host) {
      services.events.add("release " + host);
      return "released";
    }

    @Override
    public void close() {}
  }

  @BeforeEach
  void install() throws IOException {
    services = new SimulatedServices(root);
    home = installProgram("usr/lib/mirrorctl");
    Files.createDirectories(root.resolve("usr/bin"));
    link(home);
    node = services.add("mirrorctl@node", ServiceKind.NODE, "node --config /etc/node.yaml");
    disk = services.add("mirrorctl-disk@a", ServiceKind.DISK_SERVER, "serve-disk ${DISK} $OPTIONS");
    zookeeper = services.add("mirrorctl-zookeeper", ServiceKind.ZOOKEEPER, "zookeeper /zoo.cfg");
  }

  private Path installProgram(String directory) throws IOException {
    Files.createFile(
        Files.createDirectories(root.resolve(directory + "/bin")).resolve("mirrorctl"));
    return root.resolve(directory);
  }

  private void link(Path program) throws IOException {
    Files.deleteIfExists(root.resolve("usr/bin/mirrorctl"));
    Files.createSymbolicLink(root.resolve("usr/bin/mirrorctl"), program.resolve("bin/mirrorctl"));
  }

  /** Runs the command, and returns what it has changed. */
  private List<String> upgrade(int status, String options) {
    services.events.clear();
    var output = new StringWriter();
    var errors = new StringWriter();
    UpgradeCommand.TurnOpener opener =
        (_, _, found, _, _) -> {
          nodes = found;
          return new Turn();
        };
    int code =
        Mirrorctl.commandLineFor("detach")
            .addSubcommand(
                new UpgradeCommand(
                    services.host,
                    services,
                    opener,
                    (host, dryRun, notes) ->
                        InstalledCluster.pass(host, dryRun, notes, () -> servers),
                    home))
            .setOut(new PrintWriter(output))
            .setErr(new PrintWriter(errors))
            .execute(("upgrade --json " + options).strip().split(" ", -1));
    out = output.toString();
    err = errors.toString();
    assertThat(code).as(out + err).isEqualTo(status);
    return List.copyOf(services.events);
  }

  private JsonNode result(String key) {
    return JsonMapper.shared().readTree(out).get(key);
  }

  private List<String> results(String key) {
    return result(key).valueStream().map(JsonNode::asString).toList();
  }

  private String nodeFile() throws IOException {
    return services.host.read("/etc/mirrorctl/node.yaml").orElseThrow();
  }

  private boolean keepsPlainListener(String... addresses) {
    return PlainListeners.cover(services.host, List.of(addresses), List.of("192.0.2.2"));
  }

  @Test
  void aClusterWithoutTlsMakesOnePassWithEachRun() throws IOException {
    var _ = new InstalledCluster(root).install("h1", false, root);
    services.attach("db", 100, ServiceKind.ATTACH_SERVICE, true);
    String plain = nodeFile();
    assertThat(upgrade(0, "--dry-run")).isEmpty();
    refuses = true;
    assertThat(upgrade(4, "")).isEmpty();
    refuses = false;
    assertThat(nodeFile()).isEqualTo(plain);

    assertThat(upgrade(0, "")).containsOnlyOnce("restart mirrorctl@node", "reload db");
    assertThat(nodeFile()).contains("tls: \"allow\"");

    assertThat(upgrade(4, "")).containsExactly("permit [NODE]", "finish");
    assertThat(out + err).contains("does not offer TLS on h1, h2");
    servers = new Report(Support.OPTIONAL, List.of("the attachment of vol on h9"));
    assertThat(upgrade(4, "")).doesNotContain("restart mirrorctl@node");
    assertThat(out + err).contains("vol on h9");
    assertThat(keepsPlainListener("192.0.2.1:10809")).isTrue();

    servers = new Report(Support.OPTIONAL, List.of());
    services.addProcess(ServiceKind.ATTACH_WORKER, 102, 100, true);
    assertThat(upgrade(0, ""))
        .containsSubsequence("permit [NODE]", "restart mirrorctl@node", "reload db", "finish")
        .doesNotContain("restart mirrorctl-zookeeper");
    assertThat(nodeFile()).contains("tls-client-certs: true");
    assertThat(keepsPlainListener("192.0.2.1:10809")).isFalse();
    assertThat(upgrade(0, "")).containsExactly("finish");
  }

  @Test
  void aPassThatWasInterruptedAfterARebootIsCompletedInsteadOfSkipped() throws IOException {
    var _ = new InstalledCluster(root).install("h1", false, root);
    List.of(node, disk, zookeeper).forEach(unit -> unit.installed = true);
    servers = new Report(Support.OPTIONAL, List.of());
    duringWait = () -> refuses = true;
    assertThat(upgrade(4, "")).doesNotContain("restart mirrorctl@node");
    duringWait = () -> {};
    refuses = false;

    assertThat(upgrade(0, "")).containsOnlyOnce("restart mirrorctl@node");
    assertThat(nodeFile()).contains("tls: \"allow\"");
  }

  @Test
  void onlyTheListenersOfSetupStayPlainWithoutTheOptOut() throws IOException {
    assertThat(keepsPlainListener("192.0.2.1:10809")).isFalse();
    var _ = new InstalledCluster(root).install("h1", false, root);

    assertThat(keepsPlainListener("192.0.2.1:10809", "unix:/run/nbd")).isTrue();
    assertThat(keepsPlainListener("192.0.2.1:10809", "127.0.0.1:10809")).isFalse();
    assertThat(keepsPlainListener(":10809")).isFalse();
    assertThat(keepsPlainListener("192.0.2.1:10810")).isFalse();
    assertThat(PlainListeners.cover(services.host, List.of("192.0.2.1:10809"), List.of()))
        .isFalse();
  }

  @ParameterizedTest
  @ValueSource(strings = {"active", "inactive"})
  void aServerWithoutAuthenticationStopsTheUpgradeWithARemedyForTheOldRelease(String state) {
    disk.state = state;
    disk.rejectsSettings = true;
    assertThat(upgrade(0, "--check")).isEmpty();
    assertThat(err).contains("unknown key colour");

    disk.rejection = "add certificates, or --insecure nbd";
    for (String options : List.of("--check", "")) {
      assertThat(upgrade(2, options)).isEmpty();
      assertThat(out + err)
          .contains("systemctl edit mirrorctl-disk@a.service", "MIRRORCTL_INSECURE=nbd");
    }

    disk.rejection = "node.yaml: is not UTF-8 text; save it as UTF-8";
    assertThat(upgrade(2, "--check")).isEmpty();
    assertThat(out + err).contains("save it as UTF-8");
  }

  @ParameterizedTest
  @CsvSource({"none, '', 2", "none, 'insecure: [iscsi]', 0", "one-way, '', 0"})
  void anInitiatorWithoutASecretStopsTheUpgradeUnlessTheNodeOptsOut(
      String chap, String setting, int status) throws IOException {
    services.host.write("/etc/node.yaml", "name: n1\niscsi: 192.0.2.1\n" + setting);
    services.targets =
        () ->
            List.of(
                new TargetStatus(
                    "iqn.target",
                    "single",
                    false,
                    Optional.empty(),
                    List.of(),
                    List.of(),
                    List.of(new TargetStatus.Allowed("iqn.host", chap)),
                    List.of()));

    assertThat(upgrade(status, "--check")).isEmpty();
    assertThat(upgrade(status, "").isEmpty()).isEqualTo(status != 0);
    assertThat((out + err).contains("MIRRORCTL_INSECURE=iscsi")).isEqualTo(status != 0);
  }

  @Test
  void anAttachmentThatFallsBackToAnUnsafeNbdClientMustRequestIt() throws IOException {
    Unit attach = services.add("mirrorctl-attach@db", ServiceKind.ATTACH_SUPERVISOR, "attach db");
    attach.environmentFile = "/etc/attach-db.env";
    services.host.write(attach.environmentFile, "# --via\nOPTIONS=--at /data\n");
    assertThat(upgrade(0, "--check")).isEmpty();

    services.nbdDefect = Optional.of("use --via nbd");
    assertThat(upgrade(2, "--check")).isEmpty();
    assertThat(upgrade(2, "")).isEmpty();
    assertThat(out + err).contains("OPTIONS in /etc/attach-db.env");

    services.host.write(attach.environmentFile, "OPTIONS=--at /data --via nbd\n");
    assertThat(upgrade(0, "")).contains("restart mirrorctl@node");
  }

  @Test
  void anAttachedSnapshotIsNamedIfItsNodeRestarts() {
    services.attach("db@a", 100, ServiceKind.ATTACH_SERVICE, true);
    assertThat(upgrade(0, "--dry-run")).isEmpty();
    assertThat(err).contains("mirrorctl detach db@a");
  }

  @Test
  void damagedSectorsStopTheUpgradeUntilTheirReadErrorsAreAccepted() {
    services.findings.put("db", DamageReport.Kind.DAMAGED);
    services.findings.put("mail", DamageReport.Kind.DAMAGED);
    services.findings.put("other", DamageReport.Kind.UNCERTAIN);

    assertThat(upgrade(4, "--dry-run")).isEmpty();
    assertThat(upgrade(4, "")).isEmpty();
    assertThat(out + err)
        .contains("db (8 sectors), mail (8 sectors).", "--mend", "--accept-read-errors")
        .doesNotContain("other (");

    assertThat(upgrade(0, "--accept-read-errors")).contains("restart mirrorctl@node");
  }

  @Test
  void damageThatIsFoundDuringTheWaitStopsTheUpgradeAndEndsTheTurn() {
    duringWait = () -> services.findings.put("db", DamageReport.Kind.DAMAGED);

    assertThat(upgrade(4, "")).doesNotContain("restart mirrorctl@node").endsWith("finish");

    duringWait = () -> {};
    services.findings.clear();
    assertThat(upgrade(0, "")).contains("restart mirrorctl@node");
  }

  @Test
  void damageDoesNotStopARestartThatChangesNoRead() {
    services.findings.put("db", DamageReport.Kind.DAMAGED);
    node.installed = true;
    assertThat(upgrade(0, "")).contains("restart mirrorctl-disk@a");

    node.installed = false;
    services.verifiesReads = true;
    assertThat(upgrade(0, "")).contains("restart mirrorctl@node");
  }

  @Test
  void aNodeThatCannotListItsDamageIsRestarted() {
    services.nodeResponds = false;

    assertThat(upgrade(0, "")).contains("restart mirrorctl@node");
    assertThat(err).contains("damaged sectors could not be listed");
  }

  @Test
  void servicesRestartInOrderAndOnlyOnce() {
    services.add("mirrorctl-csi", ServiceKind.CSI_DRIVER, "csi-service run");
    services.add("mirrorctl-monitor", ServiceKind.MONITOR, "monitor");
    Unit shutdown = services.add("mirrorctl-shutdown", ServiceKind.SHUTDOWN, "order-shutdown");
    shutdown.state = "inactive";
    services.attach("vol", 100, ServiceKind.ATTACH_SERVICE, true);

    assertThat(upgrade(0, "--dry-run")).isEmpty();
    List<String> planned = results("steps");
    assertThat(upgrade(0, ""))
        .containsExactly(
            "permit [ZOOKEEPER, DISK_SERVER, NODE]",
            "restart mirrorctl-zookeeper",
            "start mirrorctl-shutdown",
            "permit [DISK_SERVER, NODE]",
            "restart mirrorctl-disk@a",
            "permit [NODE]",
            "restart mirrorctl@node",
            "reload vol",
            "finish",
            "restart mirrorctl-csi",
            "restart mirrorctl-monitor");
    assertThat(results("steps")).containsExactlyInAnyOrderElementsOf(planned);
    assertThat(result("attachServiceOutdated").asBoolean()).isTrue();
    assertThat(results("reattach")).isEmpty();

    assertThat(upgrade(0, "")).containsExactly("finish");
    assertThat(result("changed").asBoolean()).isFalse();
  }

  @Test
  void killingTheSupervisorIsAdvisedOnlyIfItsDevicesSurvive() {
    services.attach("vol", 100, ServiceKind.ATTACH_SERVICE, true);
    for (boolean stored : List.of(false, true)) {
      services.storesDescriptors = stored;
      assertThat(upgrade(0, "")).contains("finish");
      assertThat(result("attachServiceRestartable").asBoolean()).isEqualTo(stored);
    }
  }

  @Test
  void stoppedUnitsStayStopped() {
    zookeeper.state = "failed";
    node.state = "deactivating";
    duringWait = () -> disk.state = "inactive";

    assertThat(upgrade(0, "")).containsExactly("permit [DISK_SERVER]", "finish");
  }

  @Test
  void theTurnCoversANodeThatIsDownUnlessItIsDisabled() {
    node.state = "inactive";
    var _ = upgrade(0, "");
    assertThat(nodes).hasSize(1);

    node.enablement = "disabled";
    var _ = upgrade(0, "");
    assertThat(nodes).isEmpty();
  }

  @ParameterizedTest
  @ValueSource(strings = {"", "--dry-run", "--check"})
  void servicesOfRelease05AreRefused(String options) {
    services.unsupported.add(7L);

    assertThat(upgrade(2, options)).isEmpty();
    assertThat(err).contains("node (process 7)", "disk server a", "Upgrade to 0.6 first");
    assertThat(upgrade(0, "--release h2")).containsExactly("release h2");
  }

  @ParameterizedTest
  @ValueSource(strings = {"", "--check"})
  void theArraysOfSupervisorsOfRelease05AreNamed(String options) {
    services.unsupported.addAll(List.of(100L, 101L, 200L));
    services.attach("alone", 100, ServiceKind.ATTACH_SUPERVISOR, true);
    services.attach("held", 200, ServiceKind.ATTACH_SERVICE, true);
    services.attach("recent", 300, ServiceKind.ATTACH_SUPERVISOR, true);

    assertThat(upgrade(2, options)).isEmpty();
    assertThat(err).contains(": alone, held. Detach them").doesNotContain("These services");
  }

  @Test
  void anAttachmentWithoutAWorkerIsOnlyNamed() {
    services.units.clear();
    services.attach("idle", 100, ServiceKind.ATTACH_SUPERVISOR, false);
    services.attach("old", 200, ServiceKind.ATTACH_SUPERVISOR, true);

    assertThat(upgrade(0, "")).containsExactly("reload old", "finish");
    assertThat(results("reattach")).containsExactly("idle", "old");
  }

  @Test
  void aFailedReloadEndsTheTurnAndIsRepeated() {
    services.attach("vol", 100, ServiceKind.ATTACH_SUPERVISOR, true);
    services.reloadFailure = Optional.of("no memory");

    assertThat(upgrade(1, "")).endsWith("reload vol", "finish");
    assertThat(err).contains("no memory");
    assertThat(upgrade(1, "")).containsExactly("reload vol", "finish");
    services.reloadFailure = Optional.empty();
    assertThat(upgrade(0, "")).containsExactly("reload vol", "finish");
  }

  @ParameterizedTest
  @ValueSource(strings = {"", "--dry-run"})
  void rejectedSettingsAndRefusalsRestartNothing(String options) throws IOException {
    node.rejectsSettings = true;
    assertThat(upgrade(2, options)).isEmpty();
    assertThat(err).contains("mirrorctl@node.service", "unknown key colour");
    node.rejectsSettings = false;

    disk.environmentFile = "/etc/disk.env";
    assertThat(upgrade(2, options)).isEmpty();
    services.host.write("/etc/disk.env", "export DISK=/dev/sdb\n");
    assertThat(upgrade(2, options)).isEmpty();
    services.host.write("/etc/disk.env", "DISK=/dev/sdb\n");

    Unit attachment = services.add("mirrorctl-attach@v", ServiceKind.ATTACH_SUPERVISOR, "attach v");
    attachment.environmentFile = "/etc/attach.env";
    services.host.write("/etc/attach.env", "OPTIONS=--nbd a\n  --nbd b\n");
    assertThat(upgrade(2, options)).isEmpty();
    attachment.state = "inactive";

    refuses = true;
    assertThat(upgrade(4, options)).isEmpty();
  }

  @ParameterizedTest
  @ValueSource(strings = {"failed", "auto-restart", "start"})
  void aServiceThatDoesNotComeBackStopsTheUpgradeUntilItIsRepeated(String state) {
    disk.afterRestart = state;
    assertThat(upgrade(1, "")).endsWith("restart mirrorctl-disk@a");
    assertThat(err).contains("journalctl -u mirrorctl-disk@a.service");

    disk.state = "inactive";
    disk.afterRestart = "active";
    assertThat(upgrade(0, ""))
        .containsExactly(
            "restart mirrorctl-disk@a", "permit [NODE]", "restart mirrorctl@node", "finish");

    disk.state = "inactive";
    assertThat(upgrade(0, "")).containsExactly("finish");
  }

  @Test
  void aServiceThatWasDisabledAfterItsFailureStaysDown() {
    disk.afterRestart = "failed";
    var _ = upgrade(1, "");
    disk.enablement = "disabled";

    assertThat(upgrade(0, "")).containsExactly("permit [NODE]", "restart mirrorctl@node", "finish");
  }

  @Test
  void aKilledCommandIsResumedWithoutASecondRestart() {
    services.kill = true;
    assertThat(upgrade(1, "")).endsWith("restart mirrorctl-zookeeper");

    assertThat(upgrade(0, ""))
        .startsWith("permit [DISK_SERVER, NODE]")
        .doesNotContain("restart mirrorctl-zookeeper");
    assertThat(zookeeper.installed).isTrue();
  }

  @Test
  void aServiceThatWasStoppedAfterItsInterruptedRestartStaysStopped() {
    services.kill = true;
    assertThat(upgrade(1, "")).endsWith("restart mirrorctl-zookeeper");
    while (!zookeeper.installed) {
      services.pause();
    }
    zookeeper.state = "inactive";

    assertThat(upgrade(0, "")).doesNotContain("restart mirrorctl-zookeeper");
  }

  @Test
  void theAttachServiceOfAStandbyIsNamedButNotReloaded() {
    services.units.clear();
    services.addProcess(ServiceKind.ATTACH_SERVICE, 100, 1);

    assertThat(upgrade(0, "")).containsExactly("finish");
    assertThat(result("attachServiceOutdated").asBoolean()).isTrue();
  }

  @Test
  void aNodeThatNeverRespondsDoesNotBlockItsRestart() throws Exception {
    Path socket = root.resolve("node.sock");
    try (var silent = ServerSocketChannel.open(StandardProtocolFamily.UNIX)) {
      silent.bind(UnixDomainSocketAddress.of(socket));
      var live = new HostProcesses.Live(Env.system(), Duration.ofMillis(100));

      assertThat(InitiatorPaths.of(live, List.of(new NodeClient(socket))).sessions()).isEmpty();
    }
  }

  @Test
  void aFailedRequestKeepsItsExitStatus() {
    var live = new HostProcesses.Live(Env.system(), TestTimeout.AFTER);
    var absent = new NodeClient(root.resolve("node.sock"));

    assertThatThrownBy(() -> live.ask(absent, new NodeRequest.VerifiesReads()))
        .isInstanceOfSatisfying(
            CommandException.class, e -> assertThat(e.code()).isEqualTo(ExitCode.NO_NODE));
  }

  @Test
  void theTimeoutLimitsARestart() {
    zookeeper.afterRestart = "start";
    var _ = upgrade(1, "--timeout 7s");

    assertThat(services.millis()).isEqualTo(7000);
  }

  @Test
  void aUnitThatStartsAnotherProgramIsNotRestartedAgain() {
    zookeeper.restartsOldProgram = true;

    assertThat(upgrade(1, "")).hasSize(2).endsWith("restart mirrorctl-zookeeper");
  }

  @Test
  void anArchiveNeedsItsLinkAndItsUnits() throws IOException {
    home = installProgram("opt/new");
    for (String file :
        List.of("systemd/mirrorctl@.service", "systemd-generators/generator", "udev/rules")) {
      services.host.write("/opt/new/" + file, "new");
    }
    assertThat(upgrade(2, "")).isEmpty();
    link(home);
    services.host.write("/etc/systemd/system/mirrorctl@.service", "old");
    assertThat(upgrade(2, "")).isEmpty();
    services.host.write("/etc/systemd/system/mirrorctl@.service", "new");
    assertThat(upgrade(2, "")).isEmpty();
    services.host.write("/etc/systemd/system-generators/generator", "new");
    assertThat(upgrade(2, "")).isEmpty();
    services.host.write("/etc/udev/rules.d/rules", "new");
    assertThat(upgrade(0, "")).contains("restart mirrorctl@node");
  }

  @Test
  void withoutSystemdAttachmentsAreReloadedAndServersAreListed() throws IOException {
    Files.delete(root.resolve("run/systemd/system"));
    services.units.clear();
    services.addProcess(ServiceKind.NODE, 10, 1);
    services.addProcess(ServiceKind.ZOOKEEPER, 20, 1);
    services.attach("vol", 100, ServiceKind.ATTACH_SUPERVISOR, true);

    assertThat(upgrade(1, "")).containsExactly("reload vol", "finish");
    assertThat(results("restartManually"))
        .containsExactly("ZooKeeper server (process 20)", "node (process 10)");
  }

  @Test
  void manuallyConfiguredNodesKeepTheirSocketsAndArguments() throws IOException {
    services.units.clear();
    services.add("mirrorctl@n1", ServiceKind.NODE, "node --config /etc/n1.yaml");
    services.add("mirrorctl@n2", ServiceKind.NODE, "node --socket=/run/n2.sock --fence off -n");
    services.host.write("/etc/n1.yaml", "name: n1\nsocket: /run/n1.sock\n");
    services.host.write("/proc/7/cmdline", "java\0node\0--fence\0off -n\0");

    assertThat(upgrade(0, "")).contains("restart mirrorctl@n1", "restart mirrorctl@n2");
    assertThat(nodes)
        .map(NodeClient::socket)
        .containsExactly(root.resolve("run/n1.sock"), root.resolve("run/n2.sock"));
    assertThat(services.checks.getLast()).endsWith("--fence", "off -n", "--check");
  }

  @ParameterizedTest
  @ValueSource(longs = {20_000, Long.MAX_VALUE})
  void theTurnLastsUntilInitiatorsHaveLoggedInAgainOrForAMinute(long login) {
    var session = new TargetStatus.Session("iqn.host", "1", "n1", "");
    services.targets =
        () ->
            List.of(
                new TargetStatus(
                    "iqn.target",
                    "alua",
                    false,
                    Optional.empty(),
                    List.of("n1", "n2"),
                    List.of(),
                    List.of(),
                    Collections.nCopies(
                        node.installed && services.millis() < login ? 1 : 2, session)));

    assertThat(upgrade(0, "")).endsWith("finish");
    assertThat(services.millis()).isEqualTo(Math.min(login, 63_000));
  }

  @Test
  void setupAndUpgradeExcludeEachOtherButAReleaseIsAlwaysPossible() throws IOException {
    try (var _ = LockFile.tryAcquire(root.resolve("run/mirrorctl-setup")).orElseThrow()) {
      assertThat(upgrade(1, "")).isEmpty();
      assertThat(upgrade(0, "--release h2")).containsExactly("release h2");
      assertThat(upgrade(2, "--release h2 --dry-run")).isEmpty();
    }
  }
}

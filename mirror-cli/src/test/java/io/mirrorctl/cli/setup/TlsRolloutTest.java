package io.mirrorctl.cli.setup;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.cli.command.Cli;
import io.mirrorctl.cli.command.Mirrorctl;
import io.mirrorctl.cli.host.FakeSystemd;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.Loop;
import io.mirrorctl.dlm.zookeeper.ZooKeeperOptions;
import io.mirrorctl.dlm.zookeeper.ZooKeeperStore;
import io.mirrorctl.nbd.ClientTlsPolicy;
import io.mirrorctl.nbd.NbdClientTls;
import io.mirrorctl.nbd.NbdTls.Mode;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.client.PlainClientQuery.Report;
import io.mirrorctl.nbd.client.PlainClientQuery.Support;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.daemon.ClusterVersions;
import io.mirrorctl.node.daemon.HostShutdownReadiness;
import io.mirrorctl.node.daemon.HostShutdownReadiness.Reason;
import io.mirrorctl.node.daemon.Severity;
import io.mirrorctl.node.host.CertificateAuthority;
import java.io.IOException;
import java.io.PrintWriter;
import java.io.StringWriter;
import java.net.InetAddress;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/**
 * Turns TLS on with {@code setup} on simulated hosts, whose servers answer according to the files
 * that it has written. The scenario {@code upgrade-cluster} of {@code packaging/try-cluster} uses
 * real ones.
 */
@Tag("slow")
class TlsRolloutTest {
  private static final String NODE = "/etc/mirrorctl/node.yaml";
  private static final String DISK = "/etc/mirrorctl/disk-sdb.env";
  private static final String CLUSTER = "/etc/mirrorctl/lab.cluster";
  private static final String DISK_UNIT = "mirrorctl-disk@sdb.service";

  private static ClusterDefinition cluster;
  private static String identity;

  @TempDir Path directory;
  private final Map<String, Machine> machines = new TreeMap<>();
  private Machine h1;
  private Machine h2;
  private Machine h3;

  /** The host hN, whose address is 192.0.2.N. */
  private final class Machine implements HostNetwork, RunningServices {
    final String address;
    final FakeSystemd system;
    final List<Reason> reasons = new ArrayList<>();
    final List<String> plainClients = new ArrayList<>();
    Set<String> stopped = Set.of();
    boolean down;
    boolean earlierRelease;
    int reloads;
    long now;

    /** The time that a resync takes after this host has restarted its services. */
    long resyncMillis;

    Machine(int number) throws IOException {
      address = "192.0.2." + number;
      system = new FakeSystemd(directory.resolve("h" + number));
      machines.put(address, this);
    }

    Machine installed(String name, boolean hasDisk) throws IOException {
      var disk = new HostSetupSettings.Export("sdb", directory + "/" + name + ".sdb", 10810);
      List<HostSetupSettings.Export> disks = hasDisk ? List.of(disk) : List.of();
      new HostConfigInstaller(system.host, Optional.empty(), false, _ -> {})
          .install(new HostSetupSettings(name, Optional.of(cluster), identity, false, disks), true);
      return this;
    }

    String setup(int status, String arguments) {
      system.commands.clear();
      now = 0;
      var output = new StringWriter();
      var writer = new PrintWriter(output);
      int code =
          Mirrorctl.commandLineFor("detach")
              .addSubcommand(new SetupCommand(system.host, this, this))
              .setOut(writer)
              .setErr(writer)
              .execute(("setup " + arguments).strip().split(" ", -1));
      assertThat(code).as(output.toString()).isEqualTo(status);
      return output.toString();
    }

    String unchanged(int status, String arguments) throws IOException {
      Map<Path, String> before = system.files();
      String output = setup(status, arguments);
      assertThat(system.files()).isEqualTo(before);
      assertThat(system.commands).isEmpty();
      return output;
    }

    Mode mode(String file) throws IOException {
      String text = system.host.read(file).orElseThrow();
      if (text.contains("tls-client-certs")) {
        return Mode.REQUIRE;
      }
      return text.contains("tls: \"allow\"") || text.contains("--tls=allow")
          ? Mode.ALLOW
          : Mode.OFF;
    }

    ClientTlsPolicy policy() throws IOException {
      return ClientTlsPolicy.read(system.host.path(ClientTlsPolicy.HOST_FILE)).orElseThrow();
    }

    void checkNodeAcceptsItsFile() throws IOException {
      String text =
          system.host.read(NODE).orElseThrow().replace("/etc", system.host.path("/etc").toString());
      if (mode(NODE) != Mode.REQUIRE) {
        text += "insecure: [nbd]\n"; // PlainListeners does not know this simulated host.
      }
      Cli.Run run = Cli.run("config", "--check", Files.writeString(directory.resolve("y"), text));
      assertThat(run.code()).as(run.err()).isZero();
    }

    @Override
    public HostShutdownReadiness readiness() {
      return new HostShutdownReadiness(reasons, List.of());
    }

    @Override
    public Set<String> stoppedArrays() {
      return stopped;
    }

    @Override
    public Set<String> redundantArrays() {
      return system.commands.isEmpty() || now >= resyncMillis ? Set.of("vol") : Set.of();
    }

    @Override
    public List<NbdUri> servers() throws IOException {
      List<NbdUri> servers = new ArrayList<>();
      for (Machine other : machines.values()) {
        if (!other.address.equals(address)) {
          servers.add(NbdUri.parse("nbd://" + other.address));
        }
        if (other.system.host.read(DISK).isPresent()) {
          servers.add(NbdUri.parse("nbd://%s:10810/sdb".formatted(other.address)));
        }
      }
      return servers;
    }

    @Override
    public Report query(NbdUri server, NbdClientTls tls) throws IOException {
      var endpoint = (Endpoint.Tcp) server.address();
      Machine other = machines.get(endpoint.host());
      if (other.down) {
        throw new IOException("no route");
      }
      Support support =
          switch (other.mode(endpoint.port() == ClusterHost.NODE_PORT ? NODE : DISK)) {
            case OFF -> Support.NONE;
            case ALLOW -> other.earlierRelease ? Support.UNREPORTED : Support.OPTIONAL;
            case REQUIRE -> Support.REQUIRED;
          };
      return new Report(support, other.plainClients);
    }

    @Override
    public void reloadAttachments() {
      reloads++;
    }

    @Override
    public List<String> outdatedClients() {
      return List.of();
    }

    @Override
    public ClusterVersions versions() {
      throw new AssertionError("only the CSI driver needs the versions");
    }

    @Override
    public long millis() {
      return now;
    }

    @Override
    public void pause() {
      now += 1000;
    }

    @Override
    public List<InetAddress> lookUp(String name) {
      return List.of(InetAddress.ofLiteral(name.replace("h", "192.0.2.")));
    }

    @Override
    public List<InetAddress> addressesTowards(InetAddress other) {
      return List.of();
    }

    @Override
    public CompletableFuture<ZooKeeperStore> connect(ZooKeeperOptions options, Loop loop) {
      return CompletableFuture.failedFuture(new IOException("no ZooKeeper runs"));
    }

    @Override
    public boolean isLocal(String other) {
      return address.equals(other);
    }

    @Override
    public boolean isPortFree(String other, int port) {
      return true;
    }

    @Override
    public boolean acceptsConnections(String other, int port) {
      return machines.containsKey(other) && !machines.get(other).down;
    }
  }

  @BeforeAll
  static void createAuthority() throws IOException {
    List<ClusterHost> hosts =
        List.of(1, 2, 3).stream().map(n -> new ClusterHost("h" + n, "192.0.2." + n, n)).toList();
    cluster =
        new ClusterDefinition(
            "lab", 1, false, hosts, Optional.empty(), CertificateAuthority.create());
    identity = hosts.getFirst().newIdentity(cluster.authority());
  }

  @BeforeEach
  void installWithoutTls() throws IOException {
    h1 = new Machine(1).installed("h1", true);
    h2 = new Machine(2).installed("h2", true);
    h3 = new Machine(3).installed("h3", false);
  }

  private void firstPass() {
    List.of(h1, h2, h3).forEach(host -> host.setup(0, "--tls"));
  }

  private static Reason reason(String kind) {
    return new Reason(kind, Optional.of("vol"), "<" + kind + ">");
  }

  @Test
  void twoPassesRequireTlsAndKeepTheNamesOfTheDisks() throws IOException {
    assertThat(h1.unchanged(0, "")).contains("without a certificate");
    assertThat(h1.system.host.path(CLUSTER)).content().doesNotContain("tlsAddedLater");
    h1.unchanged(0, "--tls --dry-run");

    assertThat(h2.setup(0, "--tls")).contains("h1, h3");
    assertThat(h2.system.commands)
        .containsExactly("restart " + DISK_UNIT, "restart mirrorctl@node.service");
    assertThat(List.of(h2.mode(NODE), h2.mode(DISK))).containsOnly(Mode.ALLOW);
    assertThat(h2.policy().required()).isFalse();
    assertThat(h2.policy().hosts()).contains("h1", "192.0.2.1", "192.0.2.3");
    assertThat(h2.reloads).isOne();
    h2.checkNodeAcceptsItsFile();
    h2.unchanged(0, "");
    assertThat(h2.unchanged(4, "--tls")).contains("h1, h3");

    h3.setup(0, "--tls");
    assertThat(h1.setup(0, "--tls")).contains("h1, h2, h3");
    assertThat(h1.setup(0, "--tls")).contains("h2, h3").doesNotContain("h1, h2");
    h3.setup(0, "--tls");
    h2.setup(0, "--tls");

    assertThat(List.of(h2.mode(NODE), h2.mode(DISK), h3.mode(NODE))).containsOnly(Mode.REQUIRE);
    assertThat(h2.policy().required()).isTrue();
    assertThat(h2.reloads).isEqualTo(2);
    assertThat(h2.system.host.path(NODE)).content().contains("\"nbd://192.0.2.2:10810/sdb\"");
    h2.checkNodeAcceptsItsFile();
    h2.unchanged(0, "--tls");
  }

  @Test
  void theProblemOfAnOpenNodeNamesTheNextStep() throws Exception {
    assertThat(adviceOf(h1)).contains("does not offer TLS on h1, h2, h3");
    firstPass();
    h2.plainClients.add("the attachment of vol on h9");
    assertThat(adviceOf(h1)).contains("the attachment of vol on h9");
    h2.plainClients.clear();
    h3.setup(0, "--tls");
    assertThat(adviceOf(h1)).contains("upgrade again on h1, h2, with mirrorctl upgrade.");
  }

  private static String adviceOf(Machine host) throws InterruptedException {
    var query = UnprotectedClusterCheck.of(host.system.host, "h1", host, Env.system());
    while (!query.get().getFirst().advice().startsWith("Next")) {
      Thread.sleep(10);
    }
    assertThat(query.get().getFirst().severity()).isEqualTo(Severity.CRITICAL);
    return query.get().getFirst().advice();
  }

  @Test
  void bothPassesKeepTheOperatorsSettings() throws IOException {
    String own = "# For Prometheus\nhttp: ':9809'\n";
    h1.system.host.write(NODE, own + h1.system.host.read(NODE).orElseThrow());
    h1.system.host.write(
        DISK, h1.system.host.read(DISK).orElseThrow().replace("--name", "--http :9810 --name"));

    firstPass();
    assertThat(List.of(h1.mode(NODE), h1.mode(DISK))).containsOnly(Mode.ALLOW);
    h1.setup(0, "--tls");

    assertThat(List.of(h1.mode(NODE), h1.mode(DISK))).containsOnly(Mode.REQUIRE);
    assertThat(h1.system.host.path(NODE)).content().startsWith(own).doesNotContain("\"allow\"");
    assertThat(h1.system.host.path(DISK))
        .content()
        .contains("--http :9810")
        .doesNotContain("--tls=allow");
    h1.checkNodeAcceptsItsFile();
  }

  @Test
  void theSecondPassNamesWhatStillNeedsPlainConnections() throws IOException {
    firstPass();

    h2.plainClients.add("the attachment of vol on h9");
    assertThat(h1.unchanged(4, "--tls")).contains("the attachment of vol on h9");
    h2.plainClients.clear();

    h3.earlierRelease = true;
    assertThat(h1.unchanged(4, "--tls")).contains("192.0.2.3:10809");
    h3.earlierRelease = false;

    h3.down = true;
    assertThat(h1.unchanged(4, "--tls")).contains("h3", "no route");
    h3.down = false;

    h1.system.active.remove(HostConfigFileGenerator.NODE_UNIT);
    h1.unchanged(4, "--tls");
    h1.system.active.add(HostConfigFileGenerator.NODE_UNIT);

    h1.setup(0, "--tls");
    assertThat(h1.mode(NODE)).isEqualTo(Mode.REQUIRE);
  }

  @Test
  void noPassRestartsAServerThatMayHaveTheOnlyCopy() throws IOException {
    for (int pass = 1; pass <= 2; pass++) {
      for (String kind : List.of("last-copy", "array-unavailable", "last-node", "cluster")) {
        h1.reasons.add(reason(kind));
        assertThat(h1.unchanged(4, "--tls")).contains("<" + kind + ">");
        h1.reasons.clear();
      }
      h1.stopped = Set.of("other");
      assertThat(h1.unchanged(4, "--tls")).contains("other", DISK_UNIT);
      h1.stopped = Set.of();
      h1.system.active.remove(HostConfigFileGenerator.NODE_UNIT);
      h1.unchanged(4, "--tls");
      h1.system.active.add(HostConfigFileGenerator.NODE_UNIT);

      // Neither ZooKeeper nor, on h3, a disk server is restarted.
      h2.reasons.addAll(List.of(reason("zookeeper"), reason("no-standby")));
      h3.reasons.addAll(List.of(reason("last-copy"), reason("array-unavailable")));
      List.of(h1, h2, h3).forEach(host -> host.setup(0, "--tls"));
    }
    assertThat(h1.mode(DISK)).isEqualTo(Mode.REQUIRE);
  }

  @Test
  void aWitnessCannotRequireTlsBeforeTheNodesOfferIt() throws IOException {
    var witness = new Machine(4);
    h3.down = true;
    witness.setup(0, "--witness --hosts h1,h2,h4 --join " + h1.system.host.path(CLUSTER));
    assertThat(witness.unchanged(4, "--tls")).contains("h1", "h2");

    List.of(h1, h2).forEach(host -> host.setup(0, "--tls"));
    witness.setup(0, "--tls");
    assertThat(witness.policy().required()).isTrue();
    assertThat(witness.reloads).isOne();
  }

  @Test
  void theAddressOfARemovedHostStillNeedsTls() throws IOException {
    firstPass();
    h3.down = true;
    h1.setup(0, "--hosts h1,h2,h4");
    assertThat(h1.policy().hosts()).contains("h3", "192.0.2.3", "192.0.2.4");
    h1.unchanged(0, "");
  }

  @Test
  void aPassEndsOnlyWhenRedundancyHasReturned() {
    h1.resyncMillis = 100_000;
    h1.setup(0, "--tls");
    assertThat(h1.now).isGreaterThanOrEqualTo(100_000);

    h2.resyncMillis = Long.MAX_VALUE;
    assertThat(h2.setup(1, "--tls")).contains("vol");
  }

  @Test
  void anInterruptedPassIsCompletedInsteadOfSkipped() throws IOException {
    h2.setup(0, "--tls");
    h3.setup(0, "--tls");
    h1.system.broken.add(DISK_UNIT);
    h1.setup(1, "--tls");
    h1.system.broken.clear();

    h1.setup(0, "--tls");

    assertThat(h1.system.commands).contains("restart mirrorctl@node.service");
    assertThat(h1.mode(NODE)).isEqualTo(Mode.ALLOW);
    assertThat(h1.reloads).isOne();
  }

  @Test
  void aJoiningHostAdoptsThePassOfItsFileButARunningHostDoesNot() throws IOException {
    firstPass();
    h1.setup(0, "--tls");
    var h4 = new Machine(4);

    h4.setup(0, "--hosts h1,h2,h3,h4 --join " + h1.system.host.path(CLUSTER));
    assertThat(h4.mode(NODE)).isEqualTo(Mode.REQUIRE);
    assertThat(h4.policy().required()).isTrue();

    Files.writeString(h2.system.host.path(CLUSTER), h4.system.host.read(CLUSTER).orElseThrow());
    h2.setup(0, "--join " + h2.system.host.path(CLUSTER));
    assertThat(h2.mode(NODE)).isEqualTo(Mode.ALLOW);
    assertThat(h2.policy().hosts()).contains("192.0.2.4");
  }

  @Test
  void aHostThatJoinsAPlainClusterBeginsWithTheFirstPass() throws IOException {
    var h4 = new Machine(4);
    assertThat(h4.setup(0, "--hosts h1,h2,h3,h4 --join " + h1.system.host.path(CLUSTER)))
        .contains("first of two passes");
    assertThat(h4.mode(NODE)).isEqualTo(Mode.ALLOW);
    assertThat(h4.policy().required()).isFalse();
    h1.setup(0, "--hosts h1,h2,h3,h4");

    firstPass();
    h1.setup(0, "--tls");
    assertThat(h1.mode(NODE)).isEqualTo(Mode.REQUIRE);
  }
}

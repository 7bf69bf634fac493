package io.mirrorctl.cli.setup;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.cli.command.Mirrorctl;
import io.mirrorctl.cli.host.FakeSystemd;
import io.mirrorctl.core.env.Loop;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.dlm.zookeeper.ZooKeeperOptions;
import io.mirrorctl.dlm.zookeeper.ZooKeeperStore;
import io.mirrorctl.nbd.NbdClientTls;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.client.PlainClientQuery;
import io.mirrorctl.net.TlsContexts;
import io.mirrorctl.node.daemon.ClusterVersions;
import io.mirrorctl.node.daemon.HostShutdownReadiness;
import io.mirrorctl.node.daemon.health.KeyRecord;
import java.io.IOException;
import java.io.PrintWriter;
import java.io.StringWriter;
import java.net.InetAddress;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.nio.file.attribute.PosixFilePermissions;
import java.security.GeneralSecurityException;
import java.security.cert.CertificateException;
import java.security.cert.X509Certificate;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import javax.net.ssl.X509TrustManager;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/**
 * Drops hosts and replaces the key with {@code setup}, on simulated hosts with a real ZooKeeper
 * server. The scenario {@code new-key} of {@code packaging/try-cluster} uses real hosts.
 */
@Tag("slow")
class KeyReplacementTest {
  private static final String CLUSTER = "/etc/mirrorctl/lab.cluster";
  private static final String ZOO = "/etc/mirrorctl/zoo.cfg";
  private static final String NODE = HostConfigFileGenerator.NODE_UNIT;

  @TempDir Path directory;
  private EmbeddedZooKeeper zookeeper;
  private final List<Machine> running = new ArrayList<>();
  private Machine h1;
  private Machine h2;
  private Machine h3;

  /** The host hN, whose address is 192.0.2.N. */
  private final class Machine implements HostNetwork, RunningServices {
    final String address;
    final FakeSystemd system;
    final List<HostShutdownReadiness.Reason> reasons = new ArrayList<>();
    final List<String> outdatedClients = new ArrayList<>();
    long now;

    Machine(int number) throws IOException {
      address = "192.0.2." + number;
      system = new FakeSystemd(directory.resolve("h" + number));
    }

    Path path(String file) {
      return system.host.path(file);
    }

    String setup(int status, String arguments) {
      system.commands.clear();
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

    String refuse(String arguments) throws IOException {
      Map<Path, String> before = system.files();
      String output = setup(4, arguments);
      assertThat(system.files()).isEqualTo(before);
      assertThat(system.commands).isEmpty();
      return output;
    }

    Machine join(String options) {
      setup(0, "--join " + h1.path(CLUSTER) + options);
      running.add(this);
      return this;
    }

    /** Makes a pass in two attempts, and checks after each that the cluster still works. */
    String interruptedPass(String arguments) throws Exception {
      String unit = system.enabled.contains(NODE) ? NODE : "mirrorctl-zookeeper.service";
      system.broken.add(unit);
      setup(1, arguments);
      checkAllAcceptEachOther();
      system.broken.clear();
      String output = setup(0, arguments);
      assertThat(system.commands).contains("restart " + unit);
      checkAllAcceptEachOther();
      return output;
    }

    boolean accepts(Machine other) throws IOException, GeneralSecurityException {
      var trust = (X509TrustManager) TlsContexts.trustManagers(path(HostConfigFileGenerator.CA))[0];
      X509Certificate[] chain = {
        TlsContexts.certificate(other.path(HostConfigFileGenerator.IDENTITY))
      };
      try {
        trust.checkClientTrusted(chain, "EC");
        return true;
      } catch (CertificateException _) {
        return false;
      }
    }

    KeyRecordAccess record() {
      return new KeyRecordAccess(
          system.host, this, Mirrorctl.commandLineFor("detach").getCommand());
    }

    @Override
    public CompletableFuture<ZooKeeperStore> connect(ZooKeeperOptions options, Loop loop) {
      var plain = ZooKeeperOptions.of(zookeeper.connectString(), options.root());
      return ZooKeeperStore.connect(
          options.user().map(file -> plain.withUser(path(file.toString()))).orElse(plain), loop);
    }

    @Override
    public HostShutdownReadiness readiness() {
      return new HostShutdownReadiness(reasons, List.of());
    }

    @Override
    public List<String> outdatedClients() {
      return outdatedClients;
    }

    @Override
    public Set<String> stoppedArrays() {
      return Set.of();
    }

    @Override
    public Set<String> redundantArrays() {
      return Set.of("vol");
    }

    @Override
    public List<NbdUri> servers() {
      return List.of();
    }

    @Override
    public PlainClientQuery.Report query(NbdUri server, NbdClientTls tls) {
      return new PlainClientQuery.Report(PlainClientQuery.Support.REQUIRED, List.of());
    }

    @Override
    public void reloadAttachments() {}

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
      now += 20_000;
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
    public boolean isLocal(String other) {
      return address.equals(other);
    }

    @Override
    public boolean isPortFree(String other, int port) {
      return true;
    }

    @Override
    public boolean acceptsConnections(String other, int port) {
      return running.stream().anyMatch(machine -> machine.address.equals(other));
    }
  }

  @BeforeEach
  void startZooKeeper() throws Exception {
    zookeeper = EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory.resolve("zk")));
  }

  @AfterEach
  void stopZooKeeper() {
    zookeeper.close();
  }

  private void create(String options, String thirdHost) throws IOException {
    h1 = new Machine(1);
    h1.setup(0, "--cluster lab " + options);
    running.add(h1);
    h2 = new Machine(2).join("");
    h3 = new Machine(3).join(thirdHost);
  }

  private void checkAllAcceptEachOther() throws Exception {
    for (Machine server : running) {
      assertThat(server.record().read().hosts()).isNotEmpty();
      for (Machine client : running) {
        assertThat(server.accepts(client)).as("%s at %s", client.address, server.address).isTrue();
      }
    }
  }

  private String replaceKey() throws Exception {
    assertThat(h1.interruptedPass("--new-key")).contains("pass 1 of 3", "copy the secret file");
    assertThat(h2.refuse("--new-key")).contains("h1 has already made a new key");
    assertThat(h1.refuse("--new-key")).contains("to h2, h3");
    h2.interruptedPass("--join " + h1.path(CLUSTER));
    h3.interruptedPass("--join " + h1.path(CLUSTER));
    h2.interruptedPass("--new-key");
    assertThat(h2.refuse("--new-key")).contains("--new-key, one host at a time, on h1, h3");
    h1.interruptedPass("--new-key");
    h3.interruptedPass("--new-key");
    h3.interruptedPass("--new-key");
    assertThat(h1.interruptedPass("--new-key"))
        .contains("pass 3 of 3", "one host at a time, on h2");
    return h2.interruptedPass("--new-key");
  }

  @Test
  void aDroppedHostIsReportedUntilItsKeyNoLongerWorks() throws Exception {
    create("--hosts h1,h2,h3,h4", " --witness");
    Machine h4 = new Machine(4).join("");
    String zoo = Files.readString(h1.path(ZOO));

    assertThat(h1.refuse("--hosts h1,h2,h3")).contains("still running", "--force");
    for (Machine host : List.of(h1, h2, h3)) {
      assertThat(host.setup(0, "--hosts h1,h2,h3 --force")).contains("h4 may still have");
      assertThat(host.path(ZOO)).content().contains("refusedHosts=h4\n");
      assertThat(host.system.commands).contains("restart mirrorctl-zookeeper.service");
    }
    running.remove(h4);
    assertThat(h1.accepts(h4)).isTrue();

    assertThat(replaceKey()).contains("The key is replaced").doesNotContain("h4");

    for (Machine host : running) {
      assertThat(host.accepts(h4)).isFalse();
    }
    assertThat(h1.path(ZOO)).as("the same data directory").content().isEqualTo(zoo);
    assertThat(h1.record().read().exposingHosts()).isEmpty();
    assertThat(h1.setup(0, "--join " + h4.path(CLUSTER))).contains("Nothing needed");
  }

  @Test
  void anExistingEnsembleRefusesTheOldPassword() throws Exception {
    create("--hosts h1,h2,h3,h4 --zookeeper 192.0.2.9:2181", "");
    Machine h4 = new Machine(4).join("");
    running.remove(h4);
    running.forEach(host -> host.setup(0, "--hosts h1,h2,h3"));
    assertThat(h4.record().read().exposingHosts()).containsExactly("h4");

    replaceKey();

    assertThatThrownBy(h4.record()::read, "the old password").hasMessageContaining("denies access");
  }

  @Test
  void aHostThatHasDeletedItsKeyIsNoProblemUnlessItReturned() throws Exception {
    create("--hosts h1,h2,h3,h4,h5", "");
    for (Machine host : List.of(new Machine(4).join(""), new Machine(5).join(""))) {
      host.setup(0, "--remove");
      running.remove(host);
    }
    running.remove(new Machine(5).join(""));

    h1.setup(0, "--hosts h1,h2,h3");

    assertThat(h1.record().read().exposingHosts()).containsExactly("h5");
    assertThat(h1.setup(2, "--erased h2")).contains("first omit it");
    h1.setup(0, "--erased h5");
    h2.setup(0, "--hosts h1,h2,h3");
    assertThat(h1.record().read().exposingHosts()).isEmpty();

    h1.setup(0, "--hosts h1,h2,h3,h5");
    assertThat(h1.path(ZOO)).content().contains("refusedHosts=h4\n");
    h1.setup(0, "--hosts h1,h2,h3");
    assertThat(h1.record().read().exposingHosts()).containsExactly("h5");
  }

  @Test
  void aHostThatLeavesDuringTheReplacementMayHaveTheNewKey() throws Exception {
    create("--hosts h1,h2,h3,h4", "");
    h1.setup(0, "--new-key");
    h1.setup(0, "--hosts h1,h2,h3");
    h2.setup(0, "--join " + h1.path(CLUSTER));
    h3.setup(0, "--join " + h1.path(CLUSTER));

    for (int pass = 2; pass <= KeyRecord.PASSES; pass++) {
      running.forEach(host -> host.setup(0, "--new-key"));
    }

    KeyRecord record = h1.record().read();
    assertThat(record.nextHosts()).isEmpty();
    assertThat(record.exposingHosts()).containsExactly("h4");
    assertThat(h2.path(ZOO)).content().contains("refusedHosts=h4\n");
  }

  @Test
  void aPassWaitsForRedundancyForZooKeeperAndForClients() throws Exception {
    create("--hosts h1,h2,h3", "");
    h1.reasons.add(
        new HostShutdownReadiness.Reason("zookeeper", Optional.empty(), "h2 has no quorum"));
    assertThat(h1.refuse("--new-key")).contains("h2 has no quorum");
    h1.reasons.clear();
    running.remove(h3);
    assertThat(h1.refuse("--new-key")).contains("ZooKeeper on h3");
    running.add(h3);
    h1.setup(0, "--new-key");

    Path copy = Files.copy(h1.path(CLUSTER), h2.path(CLUSTER), StandardCopyOption.REPLACE_EXISTING);
    Files.setPosixFilePermissions(copy, PosixFilePermissions.fromString("rw-r--r--"));
    assertThat(h2.refuse("")).contains("has a newer key");
    h2.setup(0, "--join " + copy);
    assertThat(PosixFilePermissions.toString(Files.getPosixFilePermissions(copy)))
        .isEqualTo("rw-------");
    h3.setup(0, "--join " + copy);

    h1.outdatedClients.add("vm1 needs new files.");
    assertThat(h1.refuse("--new-key")).contains("vm1 needs new files", "--force");
    assertThat(h1.setup(0, "--new-key --force")).contains("pass 2 of 3");
  }

  @Test
  void theVoteOfARunningHostPassesOnlyAfterTheOtherServersRefuseIt() throws Exception {
    create("--hosts h1,h2,h3,h4", "");
    Machine h4 = new Machine(4).join("");
    String drop = "--hosts h1,h2,h4 --force";

    assertThat(h1.refuse("--hosts h1,h2,h5,h4 --force")).contains("first add h5");
    assertThat(h4.refuse(drop)).contains("on h1 and h2");
    h1.setup(0, drop);
    assertThat(h4.refuse("--join " + h1.path(CLUSTER))).contains("this command on h2");
    h2.setup(0, drop);
    h4.setup(0, drop);

    assertThat(h4.path(ZOO)).content().contains("server.3=192.0.2.4", "refusedHosts=h3");
  }

  @Test
  void anOutdatedClusterFileHidesNoDroppedHost() throws Exception {
    create("--hosts h1,h2,h3,h4", "");
    Path outdated = Files.copy(h1.path(CLUSTER), directory.resolve("outdated"));
    running.remove(h2);
    assertThat(h1.refuse("--hosts h1,h2,h3")).contains("would lose its majority");
    h1.setup(0, "--hosts h1,h2,h3 --force");
    h2.setup(0, "--remove");

    assertThat(h2.setup(0, "--join " + outdated))
        .contains("lists h4, which other hosts have dropped");

    assertThat(h1.record().read().exposingHosts()).containsExactly("h4");
  }
}

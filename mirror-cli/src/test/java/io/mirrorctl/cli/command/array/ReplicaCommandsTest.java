package io.mirrorctl.cli.command.array;

import static io.mirrorctl.cli.command.array.VolumeHosts.eventually;
import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import com.google.common.base.Splitter;
import io.mirrorctl.cli.command.array.VolumeHosts.Host;
import io.mirrorctl.core.FreePorts;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.NbdClientTls;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.client.NbdDevice;
import io.mirrorctl.node.daemon.Problem;
import io.mirrorctl.node.daemon.inventory.ReplicaGrant;
import java.io.IOException;
import java.net.URI;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Runs the commands of replicas on two single hosts, which use XFS and TLS. */
class ReplicaCommandsTest {

  @TempDir Path directory;

  private VolumeHosts hosts;
  private Host main;
  private Host remote;

  @BeforeEach
  void start() throws Exception {
    hosts = VolumeHosts.standalone(directory).withReflinks();
    main = hosts.start("main", "a");
    remote = hosts.start("dr", "b");
    main.run(0, "create", "db", "--size", "8M", "--members", "1");
    main.write("db", 1);
  }

  @AfterEach
  void stop() throws IOException {
    if (hosts != null) {
      hosts.close();
    }
  }

  private Path firstGrant(Host host) throws IOException {
    return save(
        host.run(0, "replicate", "db", "--grant", "--listen", "127.0.0.1:" + FreePorts.next())
            .out());
  }

  private Path save(String text) throws IOException {
    return Files.writeString(Files.createTempFile(directory, "grant", ""), text);
  }

  private static List<String> codes(Host host) throws IOException {
    return host.problems().stream().map(Problem::code).toList();
  }

  @Test
  void aReplicaIsTestedSwitchedToAndSwitchedBack() throws Exception {
    assertThat(
            remote
                .run(0, "replicate", "db", "--from", firstGrant(main), "--every", "5m", "--wait")
                .err())
        .contains("db is a replica of db in main; the first transfer has about");
    remote.run(0, "create", "test", "--from", "db@replica-1", "--members", "1");
    remote.assertContents("test", 1);
    assertThat(remote.run(1, "create", "db", "--size", "8M", "--members", "1").err())
        .contains("db is a replica");
    assertThat(remote.run(0, "status").out())
        .containsPattern("db +replica +db in main +current +db@replica-");
    eventually(
        () -> assertThat(main.run(0, "status").out()).containsPattern("db +source +- +current"));
    for (Host host : List.of(main, remote)) {
      try (var metrics =
          URI.create("http://%s/metrics".formatted(host.node().httpAddress().orElseThrow()))
              .toURL()
              .openStream()) {
        assertThat(new String(metrics.readAllBytes(), UTF_8))
            .containsPattern("mirrorctl_replica_age_seconds\\{array=\"db\".*} \\d");
      }
    }
    remote.run(0, "check", "--all");

    main.write("db", 2);
    assertThat(remote.run(4, "promote", "db").err())
        .contains("first run mirrorctl demote db there");
    try (BlockDevice _ = main.node().device("db")) {
      assertThat(main.run(4, "demote", "db").err()).contains("db cannot be demoted, because");
    }
    main.run(0, "demote", "db");
    assertThatThrownBy(() -> main.write("db", 9)).hasMessageContaining("it is demoted");
    assertThat(main.run(0, "status").out()).contains("db : demoted");
    remote.run(0, "promote", "db");
    remote.assertContents("db", 2);

    main.run(0, "replicate", "db", "--from", firstGrant(remote));
    remote.write("db", 3);
    remote.run(0, "demote", "db");
    assertThat(main.run(0, "promote", "db").out())
        .contains("its earlier data is in db@before-rollback-");
    main.assertContents("db", 3);
    eventually(() -> assertThat(codes(main)).isEmpty());
    eventually(() -> assertThat(codes(remote)).isEmpty());
  }

  @Test
  void aForcedPromotionBesideItsSourceIsCriticalUntilOneIsDemoted() throws Exception {
    remote.run(0, "replicate", "db", "--from", firstGrant(main), "--wait");
    main.write("db", 2);
    main.stopNode();

    assertThat(remote.run(4, "promote", "db").err())
        .contains("cannot be reached", "Writes after db@replica-", "--force");
    remote.run(0, "promote", "db", "--force");
    remote.assertContents("db", 1);

    main.startNode();
    eventually(() -> assertThat(codes(main)).containsExactly("both-promoted"));
    eventually(() -> assertThat(codes(remote)).containsExactly("both-promoted"));
    main.run(0, "demote", "db");
    eventually(() -> assertThat(codes(main)).isEmpty());
  }

  @Test
  void aGrantIsRefusedUnlessItIsWholeAndCurrent() throws Exception {
    String first = Files.readString(firstGrant(main));
    assertThat(remote.run(1, "replicate", "db", "--from", save("")).err())
        .contains("is not a grant");
    assertThat(remote.run(1, "replicate", "db", "--from", save(first.substring(0, 900))).err())
        .contains("is damaged");
    assertThat(main.run(1, "replicate", "copy", "--from", save(first)).err())
        .contains("a volume of this site");
    remote.run(2, "replicate", "db", "--from", save(first), "--every", "30s");
    assertThat(remote.run(1, "replicate", "db", "--every", "5m").err())
        .contains("db is not a replica");

    String second = main.run(0, "replicate", "db", "--grant").out();
    assertThat(remote.run(1, "replicate", "db", "--from", save(first)).err())
        .contains("the grant was not accepted");
    Path mailed = save("Welcome\r\n" + String.join("\r\n", Splitter.fixedLength(72).split(second)));
    remote.run(0, "replicate", "db", "--from", mailed, "--wait");
    assertThat(remote.run(0, "status", "--json").out()).doesNotContain("mirrorctl-grant");
    assertThat(remote.run(1, "snapshot", "db", "--keep", "off").err()).contains("needs a policy");
    remote.run(0, "snapshot", "db", "--keep", "daily=3");

    main.run(0, "replicate", "db", "--forget");
    remote.run(0, "replicate", "db", "--forget");
    assertThat(main.run(0, "snapshot", "--list").out()).contains("no snapshots");
    assertThat(main.run(0, "client", "list").out()).contains("no clients");
    assertThat(remote.run(0, "snapshot", "--list").out()).contains("db@replica-1");
    eventually(() -> assertThat(codes(remote)).isEmpty());
  }

  @Test
  void aGrantOpensNoExport() throws Exception {
    ReplicaGrant grant = ReplicaGrant.decode(Files.readString(firstGrant(main)));
    Path identity = save(grant.identity());
    NbdClientTls tls =
        NbdClientTls.trusting(save(grant.authorities())).presenting(identity, identity);

    assertThatThrownBy(() ->
            NbdDevice.connect(
                NbdUri.parse("nbds://%s/db".formatted(grant.addresses().getFirst())),
                NbdClientConfig.DEFAULT.withTls(tls).withReadOnly(true),
                Env.system()))
        .hasMessageContaining("no export");
  }
}

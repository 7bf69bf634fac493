package io.mirrorctl.cli.command;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.Manual;
import io.mirrorctl.core.Manual.Block;
import io.mirrorctl.core.block.HostPrerequisites;
import java.io.IOException;
import java.io.StringReader;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import org.apache.zookeeper.server.quorum.QuorumPeerConfig;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.MethodSource;
import tools.jackson.databind.node.ObjectNode;
import tools.jackson.dataformat.yaml.YAMLMapper;

/**
 * Verifies that the files shown in the manual are accepted by the programs for which they are
 * intended.
 */
class ManualFilesTest {
  private static final YAMLMapper YAML = new YAMLMapper();

  /** A stand-in for /etc/mirrorctl, with the files that the manual creates there. */
  @TempDir static Path etc;

  @TempDir Path directory;

  @BeforeAll
  static void makeCertificates() throws Exception {
    String command = Manual.block("manual-setup.md", "mirrorctl certificates").strip();
    String[] words =
        command.replace("mirrorctl ", "").replace("pki", etc.toString()).split(" ", -1);
    // Each certificate takes a process, and the files on these pages need only that of the first
    // host.
    assertThat(Cli.run(words[0], words[1], words[2]).code()).isZero();
    Files.writeString(etc.resolve("zookeeper.user"), "mirror:a long secret\n");
    Files.copy(etc.resolve("n1.pem"), etc.resolve("host.pem"));
    Files.copy(etc.resolve("ca.pem"), etc.resolve("cluster-ca.pem"));
    Path secret = Files.writeString(etc.resolve("host2.secret"), "sixteen-letters!");
    Files.setPosixFilePermissions(secret, PosixFilePermissions.fromString("rw-------"));
  }

  /**
   * Runs a script, with the given directory first on its search path, and returns its exit status.
   */
  private static int shell(String script, Path workDirectory, Map<String, String> environment)
      throws IOException, InterruptedException {
    var shell = new ProcessBuilder("sh", "-c", script).directory(workDirectory.toFile());
    shell.environment().putAll(environment);
    shell.environment().put("PATH", workDirectory + ":" + System.getenv("PATH"));
    Process process = shell.redirectErrorStream(true).start();
    String output = new String(process.getInputStream().readAllBytes(), UTF_8);
    if (process.waitFor() != 0) {
      System.out.print(output);
    }
    return process.exitValue();
  }

  static boolean isNodeConfig(Block block) {
    return block.kind().equals("yaml")
        && !block.text().contains("scrape_configs")
        && !block.text().startsWith("apiVersion");
  }

  static List<Block> ofNodes() {
    return Manual.blocks().stream().filter(ManualFilesTest::isNodeConfig).toList();
  }

  /** Most blocks are lines to add to the configuration file of a cluster node. */
  @Tag("slow")
  @ParameterizedTest
  @MethodSource("ofNodes")
  void aNodeCanStart(Block block) throws IOException {
    var rest = (ObjectNode) YAML.readTree(Manual.block("manual-setup.md", "cluster: lab"));
    rest.put("iscsi", "10.0.0.7");
    rest.remove(YAML.readTree(block.text()).propertyNames());
    String text = (rest.isEmpty() ? "" : YAML.writeValueAsString(rest)) + block.text();
    Path file =
        Files.writeString(
            directory.resolve("n1.yaml"), text.replace("/etc/mirrorctl", etc.toString()));

    Cli.Run check = Cli.run("config", "--check", file);

    assertThat(check.err()).isEmpty();
    assertThat(check.code()).isZero();
  }

  @ParameterizedTest
  @CsvSource({
    "n2, off, 0, off status on",
    "n2, on, 1, off status",
    "n2, unreachable, 1, off status",
    "n1, on, 0, ''"
  })
  void theFenceCommandSucceedsOnlyForAHostThatIsOff(
      String victim, String power, int status, String calls) throws Exception {
    program("fence", Manual.block("cluster.md", "ipmitool"));
    program(
        "ipmitool",
        """
        #!/bin/sh
        case "$*" in *"-H n2-bmc "*" chassis power "*) ;; *) exit 2 ;; esac
        for last; do :; done
        echo $last >> calls
        [ $POWER != unreachable ] || exit 1
        if [ $last = status ]; then echo "Chassis Power is $POWER"; else echo "Chassis Power Control: $last"; fi
        """);
    Path called = Files.createFile(directory.resolve("calls"));

    assertThat(
            shell(
                "./fence",
                directory,
                Map.of("MIRRORCTL_NODE", victim, "MIRRORCTL_BY", "n1", "POWER", power)))
        .isEqualTo(status);
    assertThat(String.join(" ", Files.readAllLines(called))).isEqualTo(calls);
  }

  private void program(String name, String text) throws IOException {
    Path file = Files.writeString(directory.resolve(name), text);
    Files.setPosixFilePermissions(file, PosixFilePermissions.fromString("rwx------"));
  }

  @Test
  void zooKeeperAcceptsItsFile() throws Exception {
    var lines = new Properties();
    lines.load(new StringReader(Manual.block("manual-setup.md", "dataDir=")));
    lines.setProperty("dataDir", directory.toString());
    Files.writeString(directory.resolve("myid"), "2\n");
    var config = new QuorumPeerConfig();
    var before = (Properties) System.getProperties().clone();
    String admin = "zookeeper.admin.enableServer";
    try {
      System.clearProperty(admin); // An embedded server of an earlier test has set this property.
      config.parseProperties(lines);

      // ZooKeeper turns each key that it does not recognize into a system property.
      assertThat(System.getProperties().keySet())
          .filteredOn(key -> key.equals(admin) || !before.containsKey(key))
          .filteredOn(key -> !key.toString().contains(".server."))
          .containsExactly(admin);
    } finally {
      System.getProperties().keySet().retainAll(before.keySet());
      System.getProperties().putAll(before);
    }

    assertThat(config.getQuorumVerifier().getVotingMembers()).containsOnlyKeys(1L, 2L, 3L);
    assertThat(config.getPurgeIntervalInMs()).isPositive();
    assertThat(10_000)
        .as("the session timeout of nodes")
        .isBetween(config.getMinSessionTimeout(), config.getMaxSessionTimeout());
    assertThat(Manual.block("manual-setup.md", "cluster: lab"))
        .contains("10.0.0.2:" + config.getClientPortAddress().getPort());
  }

  @Test
  void prometheusAcceptsItsFile() throws Exception {
    HostPrerequisites.requirePrograms("promtool");
    Files.writeString(directory.resolve("p.yml"), Manual.block("monitoring.md", "scrape_configs"));
    Files.copy(
        Path.of("../packaging/prometheus/alerts.yml"), directory.resolve("prometheus-alerts.yml"));

    assertThat(shell("promtool check config p.yml", directory, Map.of())).isZero();
  }
}

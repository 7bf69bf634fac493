package io.mirrorctl.cli.command.server;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatIOException;

import io.mirrorctl.cli.command.Cli;
import io.mirrorctl.node.MirrorNode;
import io.mirrorctl.node.cluster.ClusterConfig;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Properties;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;

/** Tests which settings for ZooKeeper need {@code --insecure zookeeper}. */
class ZooKeeperCredentialsTest {
  private static final String PROTECTED =
      """
      initLimit=10
      syncLimit=5
      secureClientPort=2281
      ssl.keyStore.location=/host.pem
      ssl.trustStore.location=/ca.pem
      sslQuorum=true
      ssl.quorum.keyStore.location=/host.pem
      ssl.quorum.trustStore.location=/ca.pem
      server.1=127.0.0.1:2888:3888
      server.2=127.0.0.1:2889:3889
      """;

  @TempDir Path directory;
  private final Properties properties = (Properties) System.getProperties().clone();

  /** ZooKeeper's parser copies the settings to system properties. */
  @AfterEach
  void restoreProperties() {
    System.setProperties(properties);
  }

  @Test
  void aServerThatRequiresCertificatesOnEveryPortIsAccepted() throws IOException {
    assertThat(Cli.run("zookeeper", "--check", zooCfg("")).code()).isZero();
  }

  @ParameterizedTest
  @CsvSource(
      delimiter = '|',
      textBlock =
          """
          clientPort=2181                   | replace clientPort
          server.1=127.0.0.1:2888:3888;2181 | remove the client ports
          ssl.clientAuth=want               | set ssl.clientAuth=need
          ssl.trustStore.location=          | set ssl.trustStore.location
          sslQuorum=false                   | set sslQuorum=true
          portUnification=true              | remove portUnification
          ssl.quorum.clientAuth=none        | set ssl.quorum.clientAuth=need
          ssl.quorum.trustStore.location=   | set ssl.quorum.trustStore.location
          """)
  void aServerWithAnOpenPortNeedsTheOptOut(String setting, String remedy) throws IOException {
    Path file = zooCfg(setting);

    Cli.Run run = Cli.run("zookeeper", "--check", file, "--insecure=nbd");

    assertThat(run.code()).isEqualTo(2);
    assertThat(run.err()).contains(remedy, "--insecure zookeeper");
    assertThat(Cli.run("zookeeper", "--check", file, "--insecure=zookeeper").code()).isZero();
  }

  @ParameterizedTest
  @ValueSource(
      strings = {
        "--zookeeper=zk.invalid:2181",
        "--zookeeper=127.0.0.1:2181,192.0.2.1:2181",
        "--zookeeper=127.example.invalid:2181",
        "--zookeeper=zk.invalid:2281 --zookeeper-tls-ca=ca.pem",
        "--embedded-zookeeper=zk --zookeeper-listen=0.0.0.0:2181"
      })
  void aNodeWhoseEntriesOtherHostsCouldChangeNeedsTheOptOut(String options) {
    Cli.Run run = checkNode(options);

    assertThat(run.code()).isEqualTo(2);
    assertThat(run.err()).contains("--insecure zookeeper");
    assertThat(checkNode(options + " --insecure=zookeeper").code()).isZero();
  }

  @ParameterizedTest
  @ValueSource(
      strings = {
        "--zookeeper=127.0.0.1:2181,localhost:2182,[::1]:2183",
        "--zookeeper=zk.invalid:2181 --zookeeper-user=user",
        "--zookeeper=zk.invalid:2181 --zookeeper-jaas=jaas",
        "--zookeeper=zk.invalid:2281 --zookeeper-tls-ca=ca.pem --zookeeper-tls-key=host.pem",
        "--embedded-zookeeper=zk --zookeeper-listen=127.0.0.2:2181 --fence=none"
      })
  void aNodeWithCredentialsOrOnLoopbackIsAccepted(String options) {
    assertThat(checkNode(options).code()).isZero();
  }

  @Test
  void theRefusalAdvisesAUserAndSaysWhenACertificateIsEnough() {
    assertThat(checkNode("--zookeeper=zk.invalid:2181").err().replaceAll("\\s+", " "))
        .containsSubsequence(
            "--zookeeper-user", "--zookeeper-tls-key alone", "dedicated", "every port");
  }

  @Test
  void aJavaProgramNeedsCredentialsToo() {
    assertThatIOException()
        .isThrownBy(() -> MirrorNode.join(ClusterConfig.of("c", "n", "zk.invalid:2181")))
        .withMessageContaining("no credentials");
  }

  private static Cli.Run checkNode(String options) {
    return Cli.run((Object[]) ("node --check --name=n --cluster=c " + options).split(" ", -1));
  }

  private Path zooCfg(String setting) throws IOException {
    Files.writeString(directory.resolve("myid"), "1");
    return Files.writeString(
        directory.resolve("zoo.cfg"), "dataDir=" + directory + "\n" + PROTECTED + setting);
  }
}

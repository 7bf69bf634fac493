package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.FreePorts;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.HostPrerequisites;
import java.net.ConnectException;
import java.net.InetAddress;
import java.net.Socket;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/**
 * Tests what a ZooKeeper server with TLS and without a majority logs about clients that fail to
 * connect.
 */
@Tag("slow")
class FaultLogIT {
  @TempDir Path directory;

  @Test
  void aFailedHandshakeIsOneLineWithItsCause() throws Exception {
    HostPrerequisites.requirePrograms("openssl");
    Tool.of(
            "sh",
            "-ec",
            "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=localhost -keyout key.pem -out ca.pem; cat ca.pem >>key.pem")
        .directory(directory)
        .run();
    int port = FreePorts.next();
    Path config =
        Files.writeString(
            directory.resolve("zoo.cfg"),
            """
            dataDir=%1$s/data
            secureClientPortAddress=127.0.0.1
            secureClientPort=%2$s
            serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory
            ssl.clientAuth=need
            server.1=127.0.0.1:%3$s:%4$s
            initLimit=40
            server.2=127.0.0.1:%5$s:%6$s
            syncLimit=6
            ssl.keyStore.location=%1$s/key.pem
            ssl.trustStore.location=%1$s/ca.pem
            """
                .formatted(
                    directory,
                    port,
                    FreePorts.next(),
                    FreePorts.next(),
                    FreePorts.next(),
                    FreePorts.next()));
    Files.writeString(Files.createDirectory(directory.resolve("data")).resolve("myid"), "1");
    Path log = directory.resolve("log");
    Process server =
        new ProcessBuilder(LauncherCommand.command("zookeeper", config, "--insecure=zookeeper"))
            .redirectError(log.toFile())
            .start();
    try {
      // The clients disconnect early, lack a certificate, and do not use TLS.
      Awaitility.await()
          .atMost(TestTimeout.AFTER)
          .failFast(() -> !server.isAlive())
          .ignoreException(ConnectException.class)
          .untilAsserted(() -> new Socket(InetAddress.getLoopbackAddress(), port).close());
      var _ =
          Tool.of("openssl", "s_client", "-quiet", "-connect", "127.0.0.1:" + port).runUnchecked();
      try (var plain = new Socket(InetAddress.getLoopbackAddress(), port)) {
        plain.getOutputStream().write("srvr\r\n".getBytes(StandardCharsets.UTF_8));
      }

      Awaitility.await()
          .atMost(TestTimeout.AFTER)
          .untilAsserted(() ->
              assertThat(Files.readString(log))
                  .contains(
                      "CertificateVerifier",
                      "ConnectException",
                      "javax.net.ssl.SSLHandshakeException",
                      "NotSslRecordException"));
    } finally {
      var _ = server.destroyForcibly().waitFor();
    }
    assertThat(Files.readAllLines(log)).noneMatch(line -> line.startsWith("\tat "));
  }
}

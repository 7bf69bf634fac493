package io.mirrorctl.dlm.zookeeper;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.FreePorts;
import java.io.OutputStream;
import java.net.SocketException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.KeyStore;
import java.util.ArrayList;
import java.util.List;
import java.util.stream.Stream;
import javax.net.ssl.KeyManager;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLException;
import javax.net.ssl.SSLSocket;
import javax.net.ssl.TrustManager;
import org.apache.zookeeper.common.X509Util;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests that a real ensemble refuses a trusted certificate of a dropped host on all its ports. */
@Tag("slow")
class RefusedHostsTest {
  @TempDir Path directory;

  /** The servers run in a process of their own, because their TLS settings are global. */
  public static final class Servers {
    private Servers() {}

    public static void main(String[] files) {
      Stream.of(files)
          .map(Path::of)
          .map(EnsembleMember::start)
          .toList()
          .getFirst()
          .stopped()
          .join();
    }
  }

  @Test
  void everyPortRefusesADroppedHostAndAdmitsTheOthers() throws Exception {
    var files = new TlsFiles(directory);
    Path member = files.key("h1", "ip:127.0.0.1");
    Path dropped = files.key("h3", "ip:127.0.0.1");
    char[] password = Files.readString(directory.resolve("password")).toCharArray();
    KeyStore both = KeyStore.getInstance(files.trustIn("h1").toFile(), password);
    both.setCertificateEntry(
        "h3", KeyStore.getInstance(dropped.toFile(), password).getCertificate("h3"));
    Path trust = directory.resolve("both.p12");
    try (OutputStream out = Files.newOutputStream(trust)) {
      both.store(out, password);
    }
    List<Integer> ports = Stream.generate(FreePorts::next).limit(6).toList();
    List<String> configurations = new ArrayList<>();
    for (int id = 1; id <= 2; id++) {
      Path home = Files.createDirectory(directory.resolve("server" + id));
      Files.writeString(home.resolve("myid"), id + "\n");
      List<String> lines = new ArrayList<>(files.server(member, trust, "need"));
      lines.addAll(lines.stream().map(line -> line.replace("ssl.", "ssl.quorum.")).toList());
      lines.add(
          """
          tickTime=500
          initLimit=60
          syncLimit=60
          sslQuorum=true
          refusedHosts=h2, H3
          dataDir=%s
          secureClientPortAddress=127.0.0.1
          secureClientPort=%d
          server.1=127.0.0.1:%d:%d
          server.2=127.0.0.1:%d:%d
          """
              .formatted(
                  home, ports.get(id - 1), ports.get(2), ports.get(3), ports.get(4), ports.get(5)));
      configurations.add(Files.write(directory.resolve(id + ".cfg"), lines).toString());
    }

    try (var _ =
        ChildJvm.start(
            directory.resolve("log"),
            Servers.class,
            List.of(),
            configurations.toArray(String[]::new))) {
      // In a new ensemble, the server with the highest ID leads, and only it opens its quorum port.
      for (int port : List.of(ports.get(1), ports.get(4), ports.get(5))) {
        await().ignoreExceptions().until(() -> admits(port, member, trust));
        assertThat(admits(port, dropped, trust)).as("port %d", port).isFalse();
      }
    }
  }

  /** TLS 1.2 is used because its handshake ends only after the server has checked the client. */
  private boolean admits(int port, Path key, Path trust) throws Exception {
    String password = Files.readString(directory.resolve("password"));
    SSLContext context = SSLContext.getInstance("TLSv1.2");
    context.init(
        new KeyManager[] {X509Util.createKeyManager(key.toString(), password, "PKCS12")},
        new TrustManager[] {
          X509Util.createTrustManager(
              trust.toString(), password, "PKCS12", false, false, false, false, false, true)
        },
        null);
    try (var socket = (SSLSocket) context.getSocketFactory().createSocket("127.0.0.1", port)) {
      try {
        socket.startHandshake();
        return true;
      } catch (SSLException | SocketException _) {
        return false;
      }
    }
  }
}

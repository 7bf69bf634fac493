package io.mirrorctl.cli.command.client;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import com.google.common.io.Closer;
import io.mirrorctl.cli.command.Cli;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.NewFiles;
import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.nbd.ExclusiveClientAttachLock.Client;
import io.mirrorctl.nbd.HostProgram;
import io.mirrorctl.nbd.NbdClientTls;
import io.mirrorctl.nbd.NbdTls;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.TestTls;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.client.NbdDevice;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.net.TlsContexts;
import io.mirrorctl.node.cluster.ClusterConfig;
import io.mirrorctl.node.daemon.Insecure;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.ScanConfig;
import io.mirrorctl.node.daemon.process.NodeDaemon;
import io.mirrorctl.node.host.CertificateAuthority;
import java.io.IOException;
import java.net.ConnectException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.nio.file.attribute.PosixFilePermissions;
import java.security.cert.CertificateException;
import java.security.cert.X509Certificate;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.UUID;
import javax.net.ssl.X509TrustManager;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Uses the directories of {@code mirrorctl client} with QEMU, libnbd and our own client. */
@Tag("slow")
class ClientCommandTest {
  @TempDir Path directory;
  private final Closer closer = Closer.create();

  @AfterEach
  void stop() throws IOException {
    closer.close();
  }

  private NodeDaemon start(NodeConfig config) throws Exception {
    return closer.register(
        NodeDaemon.start(
            config.withSocket(directory.resolve(config.name() + ".sock")), Env.system()));
  }

  private void create(String array, BitmapKind kind, List<NodeDaemon> nodes) throws IOException {
    List<Path> files = List.of(directory.resolve(array + "-a"), directory.resolve(array + "-b"));
    new NewFiles(files, 8 << 20, 64 << 10).make(array, kind, "test", 4, Env.system());
    for (NodeDaemon node : nodes) {
      var _ =
          node.execute(NodeRequest.Assemble.of(array, files.stream().map(Path::toString).toList()));
    }
  }

  private void writeIdentity(CertificateAuthority authority) throws IOException {
    Files.writeString(
        directory.resolve("host.pem"), authority.issue("h1", List.of(), List.of("127.0.0.1")));
  }

  /** Starts two nodes with the arrays vol and secret, and certificates like those of setup. */
  private List<NodeDaemon> startCluster() throws Exception {
    CertificateAuthority authority = CertificateAuthority.create();
    writeIdentity(authority);
    Files.writeString(directory.resolve("ca.pem"), authority.certificate());
    EmbeddedZooKeeper zookeeper =
        EmbeddedZooKeeper.start(
            EmbeddedZooKeeper.Options.in(directory.resolve("zookeeper")),
            EmbeddedZooKeeper.Access.PROCESS);
    closer.register(zookeeper::close);
    List<NodeDaemon> nodes = new ArrayList<>();
    for (String name : List.of("a", "b")) {
      nodes.add(
          start(
              NodeConfig.of(
                      ClusterConfig.of("test", name, zookeeper.connectString()).withoutFencing())
                  .withNbd(new Endpoint.Tcp("127.0.0.1", 0))
                  .withTls(
                      NbdTls.mutual(directory.resolve("host.pem"), directory.resolve("ca.pem")))));
    }
    create("vol", BitmapKind.CLUSTERED, nodes);
    create("secret", BitmapKind.CLUSTERED, nodes);
    return nodes;
  }

  private static Cli.Run run(NodeDaemon node, Object... arguments) {
    return Cli.at(node.socket().orElseThrow(), arguments);
  }

  private Path add(NodeDaemon node, String client, String... options) {
    List<Object> words =
        new ArrayList<>(
            List.of(
                "client",
                "add",
                client,
                "--volume",
                "vol",
                "--directory",
                directory.resolve(client)));
    words.addAll(List.of(options));
    Cli.Run run = run(node, words.toArray());
    assertThat(run.code()).as(run.err()).isZero();
    return directory.resolve(client);
  }

  private static int port(NodeDaemon node) {
    return ((Endpoint.Tcp) node.nbdAddresses().getFirst()).port();
  }

  private static String qemu(Path files, int port, String export, String command) throws Exception {
    return HostProgram.run(
        "qemu-io",
        command.startsWith("read") ? "-r" : "-n",
        "--object",
        "tls-creds-x509,id=tls,endpoint=client,dir=" + files,
        "--image-opts",
        "driver=nbd,host=127.0.0.1,port=%d,export=%s,tls-creds=tls".formatted(port, export),
        "-c",
        command);
  }

  private static String libnbd(Path files, int port, String export, String statement)
      throws Exception {
    HostPrerequisites.requirePythonModule("nbd");
    return HostProgram.run(
        HostPrerequisites.PYTHON,
        "-m",
        "nbd",
        "-c",
        "h.set_uri_allow_local_file(True)",
        "-c",
        "h.connect_uri('nbds://127.0.0.1:%d/%s?tls-certificates=%s')"
            .formatted(port, export, files),
        "-c",
        statement);
  }

  private static NbdUri uri(int port) {
    return NbdUri.parse("nbds://127.0.0.1:%d/vol".formatted(port));
  }

  private static NbdClientConfig config(Path files) {
    return NbdClientConfig.DEFAULT
        .withTls(NbdClientTls.inDirectory(files))
        .withRetryLimit(Duration.ZERO);
  }

  /** Connects as soon as the node has learned of the certificate. */
  private static NbdDevice connect(Path files, int port) {
    return await()
        .atMost(TestTimeout.AFTER)
        .ignoreExceptions()
        .until(
            () -> NbdDevice.connect(uri(port), config(files).withReadOnly(true), Env.system()),
            _ -> true);
  }

  private static void read(NbdDevice device) throws IOException {
    device.read(0, ByteBuffer.allocate(4096));
  }

  private static void awaitClosed(NbdDevice device) {
    await()
        .atMost(TestTimeout.AFTER)
        .untilAsserted(
            () -> assertThatThrownBy(() -> read(device)).isInstanceOf(IOException.class));
  }

  @Test
  void clientsHaveTheirRightsOnAllNodesUntilTheyAreRevoked() throws Exception {
    List<NodeDaemon> nodes = startCluster();
    int a = port(nodes.getFirst());
    int b = port(nodes.getLast());
    Path writer = add(nodes.getFirst(), "writer");
    Path reader = add(nodes.getLast(), "reader", "--read-only");
    assertThat(Files.getPosixFilePermissions(writer))
        .isEqualTo(PosixFilePermissions.fromString("rwx------"));
    assertThat(Files.getPosixFilePermissions(writer.resolve("client-key.pem")))
        .isEqualTo(PosixFilePermissions.fromString("rw-------"));
    assertThat(run(nodes.getLast(), "client", "list").out())
        .containsPattern("reader +read-only +current +vol\n *writer +read-write +current +vol");

    try (NbdDevice onA = connect(writer, a);
        NbdDevice onB = connect(writer, b);
        NbdDevice stays = connect(reader, a)) {
      assertThat(qemu(writer, b, "vol", "write -P 7 0 4k")).contains("wrote 4096");
      assertThat(qemu(reader, a, "vol", "read -P 7 0 4k")).contains("read 4096");
      assertThat(libnbd(writer, a, "vol", "h.pwrite(b'x' * 4096, 0); print(h.pread(4096, 0)[0])"))
          .contains("120");
      assertThat(libnbd(reader, b, "vol", "print(h.is_read_only())")).contains("True");
      assertThatThrownBy(() -> qemu(reader, a, "vol", "write 0 4k"))
          .hasMessageContaining("Permission denied");
      assertThatThrownBy(() -> qemu(writer, a, "secret", "read 0 4k"))
          .hasMessageContaining("no export");
      assertThatThrownBy(() -> libnbd(writer, b, "secret", "pass"))
          .hasMessageContaining("no export");

      var host = new Client(new UUID(1, 1), "h4");
      assertThatThrownBy(() -> NbdDevice.attach(uri(a), config(reader), host, false, Env.system()))
          .hasMessageContaining("allows only reading");
      NbdDevice.attach(uri(a), config(writer), host, false, Env.system()).detach();

      assertThat(run(nodes.getLast(), "client", "revoke", "writer").code()).isZero();
      awaitClosed(onA);
      awaitClosed(onB);
      read(stays);
    }
    assertThatThrownBy(() -> qemu(writer, a, "vol", "read 0 4k"))
        .hasMessageContaining("can't open");
    assertThatThrownBy(() -> libnbd(writer, b, "vol", "pass"))
        .hasMessageContaining("nbd_connect_uri");
    assertThat(run(nodes.getFirst(), "client", "revoke", "writer").err())
        .contains("there is no client writer");
  }

  @Test
  void aClientIsRefusedByEveryServerThatDoesNotListIt() throws Exception {
    NodeDaemon node = startCluster().getFirst();
    NodeDaemon foreign =
        start(
            NodeConfig.of("foreign")
                .withScan(ScanConfig.NONE.withLast(directory.resolve("foreign.last")))
                .withNbd(new Endpoint.Tcp("127.0.0.1", 0))
                .withTls(TestTls.server()));
    create("far", BitmapKind.INTERNAL, List.of(foreign));
    Path own = add(node, "vm");
    Path stranger = directory.resolve("stranger");
    assertThat(
            run(foreign, "client", "add", "vm", "--volume", "far", "--directory", stranger).code())
        .isZero();
    Files.writeString(
        stranger.resolve("ca-cert.pem"),
        Files.readString(directory.resolve("ca.pem")),
        StandardOpenOption.APPEND);

    assertThat(qemu(stranger, port(foreign), "far", "read 0 4k")).contains("read 4096");
    assertThatThrownBy(() -> qemu(stranger, port(node), "vol", "read 0 4k"))
        .hasMessageContaining("can't open");
    assertThatThrownBy(() -> libnbd(stranger, port(node), "vol", "pass"))
        .hasMessageContaining("nbd_connect_uri");

    // Disk servers, ZooKeeper, the interlink and earlier releases decide by the authority alone.
    var hosts = (X509TrustManager) TlsContexts.trustManagers(directory.resolve("ca.pem"))[0];
    hosts.checkClientTrusted(
        new X509Certificate[] {TlsContexts.certificate(directory.resolve("host.pem"))}, "EC");
    X509Certificate[] chain = {TlsContexts.certificate(own.resolve("client-cert.pem"))};
    assertThatThrownBy(() -> hosts.checkClientTrusted(chain, "EC"))
        .isInstanceOf(CertificateException.class);
  }

  @Test
  void aNewKeyOutdatesTheFilesUntilTheyAreRenewed() throws Exception {
    List<NodeDaemon> nodes = startCluster();
    NodeDaemon node = nodes.getFirst();
    Path old = add(node, "vm");
    Path renewed = directory.resolve("renewed");
    try (NbdDevice running = connect(old, port(node))) {
      assertThat(run(node, "status").out()).doesNotContain("client vm");
      CertificateAuthority next = CertificateAuthority.create();
      Files.writeString(directory.resolve("ca.pem"), next.certificate(), StandardOpenOption.APPEND);
      await()
          .atMost(TestTimeout.AFTER)
          .untilAsserted(
              () -> assertThat(run(node, "status").out()).contains("mirrorctl client renew vm"));

      assertThat(run(nodes.getLast(), "client", "renew", "vm", "--directory", renewed).code())
          .isZero();

      await()
          .atMost(TestTimeout.AFTER)
          .untilAsserted(() -> assertThat(run(node, "status").out()).doesNotContain("client vm"));
      assertThat(qemu(old, port(node), "vol", "read 0 4k")).contains("read 4096");
      assertThat(qemu(renewed, port(node), "vol", "read 0 4k")).contains("read 4096");
      writeIdentity(next);
      Files.writeString(directory.resolve("ca.pem"), next.certificate());
      assertThat(qemu(renewed, port(node), "vol", "write 0 4k")).contains("wrote 4096");
      assertThat(libnbd(renewed, port(node), "vol", "print(h.is_read_only())")).contains("False");
      assertThat(run(node, "client", "list").out()).contains("current");
      read(running);

      assertThat(run(node, "client", "revoke", "vm").code()).isZero();
      awaitClosed(running);
    }
    assertThatThrownBy(() -> qemu(renewed, port(node), "vol", "read 0 4k"))
        .hasMessageContaining("can't open");
  }

  @Test
  void aSingleHostHasAPortExactlyWhileItHasClients() throws Exception {
    NodeConfig config =
        NodeConfig.of("single")
            .withScan(ScanConfig.NONE.withLast(directory.resolve("single.last")));
    NodeDaemon node = start(config);
    create("vol", BitmapKind.INTERNAL, List.of(node));
    Path first = directory.resolve("first");
    int port;
    try (var taken = new ServerSocket(0, 1, InetAddress.ofLiteral("127.0.0.1"))) {
      port = taken.getLocalPort();
      assertThat(
              run(
                      node,
                      "client",
                      "add",
                      "first",
                      "--volume",
                      "vol",
                      "--directory",
                      first,
                      "--listen",
                      "127.0.0.1:" + port)
                  .err())
          .contains("cannot listen");
      assertThat(first).doesNotExist();
    }
    var _ = add(node, "first", "--listen", "127.0.0.1:" + port);
    Path second = add(node, "second");
    assertThat(qemu(first, port, "vol", "write -P 7 0 4k")).contains("wrote 4096");

    node.close();
    node =
        start(
            config.withArrays(
                NodeRequest.Assemble.of(
                    "vol", List.of(directory + "/vol-a", directory + "/vol-b"))));
    assertThat(qemu(second, port, "vol", "read -P 7 0 4k")).contains("read 4096");

    assertThat(run(node, "client", "revoke", "first").code()).isZero();
    assertThatThrownBy(() -> qemu(first, port, "vol", "read 0 4k"))
        .hasMessageContaining("can't open");
    assertThat(run(node, "client", "revoke", "second").code()).isZero();
    assertThatThrownBy(() -> new Socket(InetAddress.getLoopbackAddress(), port).close())
        .isInstanceOf(ConnectException.class);
  }

  @Test
  void aRefusedCommandLeavesNoFilesAndChangesNoClient() throws Exception {
    NodeConfig stateful =
        NodeConfig.of("n")
            .withScan(ScanConfig.NONE.withLast(directory.resolve("n.last")))
            .withNbd(new Endpoint.Tcp("127.0.0.1", 0));
    Path unused = directory.resolve("unused");
    try (NodeDaemon open = start(stateful.withInsecure(Insecure.NBD))) {
      assertThat(run(open, "client", "add", "vm", "--volume", "vol", "--directory", unused).err())
          .contains("no TCP address that requires certificates");
    }
    NodeDaemon node = start(stateful.withTls(TestTls.server()));
    create("vol", BitmapKind.INTERNAL, List.of(node));
    Path files = add(node, "vm");

    assertThat(run(node, "client", "add", "vm", "--volume", "vol", "--directory", unused).err())
        .contains("mirrorctl client renew vm");
    assertThat(
            run(node, "client", "add", "vm2", "--volume", "missing", "--directory", unused).err())
        .contains("missing");
    assertThat(run(node, "client", "add", "../vm", "--volume", "vol", "--directory", unused).err())
        .contains("not a valid name");
    assertThat(run(node, "client", "renew", "vm2", "--directory", unused).err())
        .contains("there is no client vm2");
    assertThat(run(node, "client", "renew", "vm", "--directory", files).err())
        .contains("already exists");

    assertThat(unused).doesNotExist();
    assertThat(run(node, "client", "list", "--json").json().path("clients")).hasSize(1);
    assertThat(qemu(files, port(node), "vol", "write 0 4k")).contains("wrote 4096");
  }
}

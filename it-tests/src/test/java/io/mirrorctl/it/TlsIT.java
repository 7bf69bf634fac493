package io.mirrorctl.it;

import static io.mirrorctl.it.MemberFiles.mirrorctl;
import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.net.HostAndPort;
import io.mirrorctl.cli.command.Mirrorctl;
import io.mirrorctl.core.FreePorts;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.node.daemon.ArrayDetail;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.control.NodeClient;
import io.mirrorctl.tiers.Repetition;
import java.io.IOException;
import java.io.PrintWriter;
import java.io.StringWriter;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.OptionalLong;
import java.util.SplittableRandom;
import java.util.stream.Stream;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests nodes that serve over TLS, and nodes whose disks are reached over TLS. */
class TlsIT {
  private static final long DISK_BYTES = 32 << 20;

  @TempDir Path directory;
  private LibnbdCertificates tls;
  private final List<AutoCloseable> open = new ArrayList<>();

  @BeforeEach
  void makeCertificates() {
    tls = LibnbdCertificates.create(directory.resolve("tls"));
  }

  @AfterEach
  void close() throws Exception {
    for (AutoCloseable each : open.reversed()) {
      each.close();
    }
  }

  private NodeProcess node(String name, List<Object> more) {
    var arguments = new ArrayList<Object>(List.of("--name", name));
    arguments.addAll(List.of("--socket", directory.resolve(name + ".sock")));
    arguments.addAll(more);
    var node = NodeProcess.start(directory.resolve(name + ".log"), arguments.toArray());
    open.add(node);
    return node;
  }

  /**
   * Starts a node that serves the array {@code m} of two files and requires client certificates.
   */
  private NodeProcess server() {
    List<Path> disks =
        MemberFiles.create(DISK_BYTES, directory.resolve("a"), directory.resolve("b"));
    var arguments = new ArrayList<Object>(List.of("--nbd", "127.0.0.1:0"));
    arguments.addAll(List.of("--assemble", MemberFiles.assemble("m", disks)));
    arguments.addAll(tls.serverOptions());
    return node("server", arguments);
  }

  private static String uri(NodeProcess server) {
    int port = HostAndPort.fromString(server.ready().nbd().getFirst()).getPort();
    return "nbds://localhost:%d/m".formatted(port);
  }

  /** Runs a command in this process, as the launcher would run it in a separate one. */
  private static Tool.Output command(List<Object> tlsOptions, Object... words) {
    List<String> all =
        Stream.concat(Stream.of(words), tlsOptions.stream()).map(Object::toString).toList();
    var out = new StringWriter();
    var err = new StringWriter();
    int status =
        Mirrorctl.commandLineFor(all.getFirst())
            .setOut(new PrintWriter(out))
            .setErr(new PrintWriter(err))
            .execute(all.toArray(String[]::new));
    return new Tool.Output(all, status, out.toString(), err.toString());
  }

  private Path random(String name, long bytes) throws IOException {
    byte[] data = new byte[(int) bytes];
    new SplittableRandom(bytes).nextBytes(data);
    return Files.write(directory.resolve(name), data);
  }

  @Tag("slow")
  @Test
  void clientsWithACertificateAreServedAndOthersAreNot() throws Exception {
    NodeProcess server = server();
    String known = uri(server) + "?tls-certificates=" + tls.directory();
    Path in = random("in", 8 << 20);
    Path out = directory.resolve("out");

    assertThat(Tool.of("nbdinfo", known).run().out()).contains("protocol: newstyle-fixed with TLS");
    Tool.of("nbdcopy", "--flush", in, known).run();
    Tool.of("nbdcopy", known, out).run();
    try (var copied = Files.newInputStream(out)) {
      assertThat(copied.readNBytes(8 << 20)).isEqualTo(Files.readAllBytes(in));
    }

    String anonymous = uri(server) + "?tls-certificates=" + tls.anonymous();
    assertThat(Tool.of("nbdinfo", anonymous).runUnchecked().status()).isNotZero();
    String plain = uri(server).replace("nbds:", "nbd:");
    assertThat(Tool.of("nbdinfo", "--size", plain).runUnchecked())
        .satisfies(run -> {
          assertThat(run.status()).isNotZero();
          assertThat(run.out()).isEmpty();
          assertThat(run.err()).contains("TLS");
        });
    String stranger =
        uri(server)
            + "?tls-certificates="
            + LibnbdCertificates.create(directory.resolve("strangers")).directory();
    assertThat(Tool.of("nbdinfo", stranger).runUnchecked().status()).isNotZero();
    assertThat(Tool.of("nbdinfo", "--size", known).run().status()).isZero();
    assertThat(server.terminate()).isZero();
  }

  @Tag("slow")
  @Test
  void anArrayOfANodeIsAMemberOfAnotherOverTls() throws Exception {
    NodeProcess server = server();
    Path file = random("c", 0);
    Tool.of("truncate", "-s", DISK_BYTES, file).run();

    assertServedAsMember(uri(server), file);
    assertThat(server.terminate()).isZero();
  }

  @Repetition(of = "anArrayOfANodeIsAMemberOfAnotherOverTls")
  @Test
  void anExportOfNbdkitIsAMemberOverTls() throws Exception {
    Path remote = random("remote", 0);
    Path file = random("c", 0);
    Tool.of("truncate", "-s", DISK_BYTES, remote, file).run();
    int port = FreePorts.next();
    var nbdkit =
        Background.start(
            List.of(
                "nbdkit",
                "-f",
                "-i",
                "127.0.0.1",
                "-p",
                Integer.toString(port),
                "--tls=require",
                "--tls-verify-peer",
                "--tls-certificates=" + tls.directory(),
                "file",
                remote.toString()),
            directory.resolve("nbdkit.log"));
    open.add(nbdkit);
    String url = "nbds://localhost:%d/".formatted(port);
    nbdkit.await(
        "TLS port",
        () ->
            Tool.of("nbdinfo", "--size", url + "?tls-certificates=" + tls.directory())
                    .runUnchecked()
                    .status()
                == 0);

    assertServedAsMember(url, file);
    assertThat(MemberFiles.sameData(file, remote)).isTrue();
  }

  /**
   * Creates, examines, assembles, writes and compares an array that consists of the file and the
   * URL.
   */
  private void assertServedAsMember(String url, Path file) throws Exception {
    Tool.Output created = command(tls.diskClientOptions(), "create", "outer", file, url);
    assertThat(created.status()).as(created.toString()).isZero();
    assertThat(command(tls.diskClientOptions(), "examine", url).out()).contains("outer");
    NodeProcess node = outer(url, file);
    var client = new NodeClient(node.ready().socket());
    ArrayDetail array =
        client.call(
            new NodeRequest.Wait(
                "outer",
                NodeRequest.Wait.Until.IN_SYNC,
                OptionalLong.of(TestTimeout.AFTER.toMillis())));
    assertThat(array.members()).extracting(ArrayDetail.Member::path).contains(url);

    Path in = random("data", 4 << 20);
    Tool.of("nbdcopy", "--flush", in, node.ready().uri("outer")).run();
    client.call(new NodeRequest.Fail("outer", url));
    client.call(new NodeRequest.Remove("outer", url));
    client.call(new NodeRequest.ReAdd("outer", url)); // The node opens the disk again.
    client.call(
        new NodeRequest.Wait(
            "outer",
            NodeRequest.Wait.Until.IN_SYNC,
            OptionalLong.of(TestTimeout.AFTER.toMillis())));
    assertThat(node.terminate()).isZero();

    Tool.Output compared = command(tls.diskClientOptions(), "compare", file, url);
    assertThat(compared.status()).as(compared.toString()).isZero();
  }

  private NodeProcess outer(String url, Path file) {
    var arguments = new ArrayList<>(tls.diskClientOptions());
    arguments.addAll(List.of("--nbd", "unix:" + directory.resolve("outer.nbd")));
    arguments.addAll(List.of("--assemble", "outer=%s,%s".formatted(file, url)));
    return node("outer", arguments);
  }

  @Tag("slow")
  @Test
  void theReasonForRejectingAServerIsReported() throws Exception {
    String url = uri(server());
    LibnbdCertificates strangers = LibnbdCertificates.create(directory.resolve("strangers"));
    List<Object> trusting = List.of("--disk-tls-ca", tls.authority());

    assertRefused(
        command(List.of(), "examine", url),
        1,
        url,
        "certificate is not trusted",
        "the Java runtime",
        "--disk-tls-ca");
    assertRefused(
        command(strangers.diskClientOptions(), "examine", url),
        1,
        url,
        "certificate is not trusted",
        strangers.authority().toString());
    assertRefused(
        command(trusting, "examine", url.replace("localhost", "127.0.0.1")),
        1,
        "certificate is for another name",
        "tls-hostname=NAME");
    assertRefused(command(trusting, "examine", url), 1, url, "certificate", "--disk-tls-cert");
    assertRefused(
        mirrorctl(
                "node",
                "--name",
                "n",
                "--socket",
                directory.resolve("n.sock"),
                "--assemble",
                "m=" + url,
                "--disk-tls-ca",
                tls.authority())
            .runUnchecked(),
        1,
        url,
        "certificate");
    assertRefused(
        command(List.of("--disk-tls-ca", directory.resolve("gone")), "examine", url),
        1,
        directory.resolve("gone") + ": no such file");
    assertRefused(
        command(List.of("--disk-tls-cert", tls.authority()), "examine", url),
        2,
        "--disk-tls-cert and --disk-tls-key must be used together");
    assertThat(
            command(
                    tls.diskClientOptions(),
                    "examine",
                    url.replace("localhost", "127.0.0.1") + "?tls-hostname=localhost")
                .err())
        .contains("no md superblock");
  }

  private static void assertRefused(Tool.Output run, int status, String... words) {
    assertThat(run.status()).as(run.toString()).isEqualTo(status);
    assertThat(run.err()).startsWith("mirrorctl: ").contains(words).hasLineCount(1);
  }
}

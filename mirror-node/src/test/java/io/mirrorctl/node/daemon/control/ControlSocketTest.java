package io.mirrorctl.node.daemon.control;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.array.NewArray;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.CommandFailure;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.ArraySummary;
import io.mirrorctl.node.daemon.ControlSocketJsonSettings;
import io.mirrorctl.node.daemon.NodeConfig;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.process.NodeDaemon;
import java.io.IOException;
import java.io.RandomAccessFile;
import java.io.UncheckedIOException;
import java.net.StandardProtocolFamily;
import java.net.UnixDomainSocketAddress;
import java.nio.ByteBuffer;
import java.nio.channels.Channels;
import java.nio.channels.ServerSocketChannel;
import java.nio.channels.SocketChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.SplittableRandom;
import java.util.concurrent.CompletableFuture;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;
import tools.jackson.databind.JsonNode;

class ControlSocketTest {
  @TempDir Path directory;

  private NodeDaemon node(String name) throws IOException, InterruptedException {
    return NodeDaemon.start(NodeConfig.of(name).withSocket(socket()), Env.system());
  }

  private Path socket() {
    return directory.resolve("run").resolve("node.sock");
  }

  private List<ArraySummary> status() throws IOException, InterruptedException {
    return new NodeClient(socket()).status();
  }

  @Test
  void onlyItsUserMayUseTheSocket() throws IOException, InterruptedException {
    try (var _ = node("n")) {
      assertThat(PosixFilePermissions.toString(Files.getPosixFilePermissions(socket())))
          .isEqualTo("rw-------");
      assertThat(PosixFilePermissions.toString(Files.getPosixFilePermissions(socket().getParent())))
          .isEqualTo("rwx------");
    }
    assertThat(socket()).doesNotExist();
  }

  @Test
  void aSecondNodeOnTheSameSocketIsRefusedAndTheFirstKeepsRunning()
      throws IOException, InterruptedException {
    try (var _ = node("first")) {
      assertThatThrownBy(() -> node("second")).hasMessageContaining("another node uses it");
      assertThat(status()).isEmpty();
    }
  }

  @Test
  void aStaleSocketIsReplaced() throws IOException, InterruptedException {
    Files.createDirectories(socket().getParent());
    try (var dead = ServerSocketChannel.open(StandardProtocolFamily.UNIX)) {
      dead.bind(UnixDomainSocketAddress.of(socket()));
    }
    assertThat(socket()).exists();

    try (var _ = node("n")) {
      assertThat(status()).isEmpty();
    }
  }

  @Test
  void aFileThatIsNotASocketIsLeftUnchanged() throws IOException {
    Files.createDirectories(socket().getParent());
    Files.writeString(socket(), "precious");

    assertThatThrownBy(() -> node("n")).hasMessageContaining("not a socket");

    assertThat(socket()).hasContent("precious");
  }

  /** Otherwise, a client that wants to wait for the next node, as the monitor does, would fail. */
  @Test
  void aNodeThatExitsBeforeReadingARequestIsReportedAsDisconnected() throws Exception {
    Files.createDirectories(socket().getParent());
    try (var starting = ServerSocketChannel.open(StandardProtocolFamily.UNIX)) {
      starting.bind(UnixDomainSocketAddress.of(socket()));
      var ended =
          CompletableFuture.runAsync(() -> {
            try (SocketChannel client = starting.accept()) {
              client.read(ByteBuffer.allocate(1));
            } catch (IOException e) {
              throw new UncheckedIOException(e);
            }
          });

      assertThatThrownBy(this::status).isInstanceOf(NodeClient.NodeDisconnectedException.class);
      ended.join();
    }
  }

  @Test
  void aSocketThatCannotBeCreatedIsReportedWithItsPath() {
    Path nowhere = Path.of("/proc/mirrorctl/node.sock");

    assertThatThrownBy(() -> ControlSocketFile.open(nowhere))
        .hasMessageStartingWith("control socket " + nowhere + ": it cannot be created: ")
        .hasMessageEndingWith("with --socket");
  }

  @Test
  void aPathThatIsTooLongIsReported() {
    Path path = directory.resolve("x".repeat(120));

    assertThatThrownBy(() -> ControlSocketFile.open(path)).hasMessageContaining("shorter one");
    assertThatThrownBy(() -> new NodeClient(path).status()).hasMessageContaining("shorter one");
  }

  @ParameterizedTest
  @ValueSource(
      strings = {
        "",
        "{}",
        "[]",
        "null",
        "7",
        "{\"do\":\"dance\"}",
        "{\"do\":\"stop\"}",
        "{\"do\":\"stop\",\"array\":\"../x\"}",
        "{\"do\":\"status\",\"more\":1}",
        "{\"do\":\"detail\",\"array\":{\"a\":[[[[[[[[[[[[[[[[[[[[[[[]]]]]]]]]]]]]]]]]]]]]]]}}",
        "{\"do\":\"assemble\",\"array\":\"m\",\"disks\":[null]}",
        "{\"do\":\"assemble\",\"array\":\"m\",\"disks\":[\"relative\"]}",
        "{\"do\":\"assemble\",\"array\":\"m\"}",
        "{\"do\":\"wait\",\"array\":\"m\",\"until\":\"never\"}",
        "{\"do\":\"grow\",\"array\":\"m\",\"sizeBytes\":-1}",
        "{\"do\":\"status\"} {\"do\":\"status\"}"
      })
  void anInvalidRequestGetsAnErrorResponse(String line) throws IOException, InterruptedException {
    try (var _ = node("n")) {
      String answer = exchange(line + "\n");

      NodeReply reply = ControlSocketJsonSettings.MAPPER.readValue(answer, NodeReply.class);
      assertThat(reply)
          .isInstanceOfSatisfying(
              NodeReply.Failed.class,
              failed -> {
                assertThat(failed.exit()).isEqualTo(2);
                assertThat(failed.message()).isNotBlank().doesNotContain("Exception");
              });
      assertThat(status()).isEmpty();
    }
  }

  private JsonNode answer(String request) throws IOException {
    return ControlSocketJsonSettings.MAPPER.readTree(exchange(request + "\n")).get("value");
  }

  /** Older clients reject unknown keys. */
  @Test
  void clientsOfRelease06GetTheKeysThatTheyKnow() throws Exception {
    Path disk = directory.resolve("a");
    try (var file = new RandomAccessFile(disk.toFile(), "rw")) {
      file.setLength(8 << 20);
    }
    try (NodeDaemon node = node("n")) {
      node.create(NewArray.of("vol", disk.toString()).withoutChecksums(), false);

      assertThat(answer("{\"do\":\"status\"}").get(0).propertyNames())
          .containsExactlyInAnyOrder(
              "name",
              "setName",
              "state",
              "readOnly",
              "sizeBytes",
              "raidDisks",
              "inSync",
              "map",
              "slots",
              "sync");
      assertThat(answer("{\"do\":\"detail\",\"array\":\"vol\"}").propertyNames())
          .containsExactlyInAnyOrder(
              "name",
              "setName",
              "uuid",
              "level",
              "sizeBytes",
              "state",
              "readOnly",
              "events",
              "raidDisks",
              "bitmap",
              "members",
              "slots",
              "sync",
              "notices");
      assertThat(answer("{\"do\":\"stop\",\"array\":\"vol\"}").toString()).isEqualTo("[]");
      assertThat(status()).isEmpty();
    }
  }

  @Test
  void garbageAndIdleClientsDoNotAffectOthers() throws IOException, InterruptedException {
    SplittableRandom random = new SplittableRandom(1);
    try (var _ = node("n")) {
      List<SocketChannel> silent = new ArrayList<>();
      for (int i = 0; i < 50; i++) {
        silent.add(SocketChannel.open(UnixDomainSocketAddress.of(socket())));
        byte[] garbage = new byte[random.nextInt(1, 2000)];
        random.nextBytes(garbage);
        sendAndClose(garbage);
      }
      assertThat(status()).isEmpty();
      for (SocketChannel channel : silent) {
        channel.close();
      }
    }
  }

  @Test
  void anUnterminatedRequestIsRejected() throws IOException, InterruptedException {
    try (var _ = node("n")) {
      String answer = exchange("x".repeat(ControlSocketJsonSettings.MAX_REQUEST_BYTES));

      assertThat(answer).contains("longer than");
      assertThat(status()).isEmpty();
    }
  }

  @Test
  void theNodeKeepsRespondingAfterMonitorsDisconnect() throws IOException, InterruptedException {
    try (var _ = node("n")) {
      for (int i = 0; i < 3; i++) {
        sendAndClose("{\"do\":\"monitor\"}\n".getBytes(UTF_8));
      }
      assertThat(status()).isEmpty();
    }
  }

  @Test
  void theDefaultPathIsTheUsersOwn() {
    Path home = Path.of("/home/u");
    assertThat(ControlSocketFile.defaultPath(Map.of("MIRRORCTL_SOCKET", "/s"), false, home))
        .isEqualTo(Path.of("/s"));
    assertThat(ControlSocketFile.defaultPath(Map.of("XDG_RUNTIME_DIR", "/run/user/7"), false, home))
        .isEqualTo(Path.of("/run/user/7/mirrorctl/node.sock"));
    assertThat(ControlSocketFile.defaultPath(Map.of(), true, home))
        .isEqualTo(Path.of("/run/mirrorctl/node.sock"));
    assertThat(ControlSocketFile.defaultPath(Map.of(), false, home))
        .isEqualTo(Path.of("/home/u/.mirrorctl/node.sock"));
  }

  @Test
  void aUserWithoutAHomeIsAskedForASocket() {
    Path unknown = Path.of("?");
    assertThatThrownBy(() -> ControlSocketFile.defaultPath(Map.of(), false, unknown))
        .extracting(CommandFailure::of)
        .satisfies(failure -> {
          assertThat(failure.code()).isEqualTo(ExitCode.USAGE);
          assertThat(failure.text()).contains("no home", "--socket");
        });
    assertThat(ControlSocketFile.defaultPath(Map.of("MIRRORCTL_SOCKET", "/s"), false, unknown))
        .isEqualTo(Path.of("/s"));
    assertThat(ControlSocketFile.defaultPath(Map.of(), true, unknown)).isAbsolute();
  }

  @Test
  void rootFindsTheServiceFromALoginSession() throws IOException {
    Path service = Path.of("/run/mirrorctl/node.sock");
    Map<String, String> session = Map.of("XDG_RUNTIME_DIR", directory.toString());
    Path own = directory.resolve("own.sock");
    assertThat(ControlSocketFile.defaultClientPath(own, session, true)).isEqualTo(service);
    assertThat(ControlSocketFile.defaultClientPath(own, session, false)).isEqualTo(own);
    assertThat(
            ControlSocketFile.defaultClientPath(
                own, Map.of("MIRRORCTL_SOCKET", own.toString()), true))
        .isEqualTo(own);
    try (var _ = ControlSocketFile.open(own)) {
      assertThat(ControlSocketFile.defaultClientPath(own, session, true)).isEqualTo(own);
    }
  }

  private String exchange(String text) throws IOException {
    try (var channel = SocketChannel.open(UnixDomainSocketAddress.of(socket()))) {
      channel.write(ByteBuffer.wrap(text.getBytes(UTF_8)));
      return new String(Channels.newInputStream(channel).readAllBytes(), UTF_8);
    }
  }

  private void sendAndClose(byte[] bytes) throws IOException {
    try (var channel = SocketChannel.open(UnixDomainSocketAddress.of(socket()))) {
      channel.write(ByteBuffer.wrap(bytes));
    }
  }

  @ParameterizedTest
  @CsvSource({
    "true, USAGE, 'runs an older release, which does not support this request; restart the node'",
    "false, FAILED, 'runs release 0.5 or older, which this release does not support; upgrade to 0.6'"
  })
  void aNodeThatDoesNotKnowARequestIsNamedWithItsRelease(
      boolean isRelease06, ExitCode code, String text) throws Exception {
    ControlServer.Service older =
        (request, _) -> {
          if (isRelease06 && request instanceof NodeRequest.MountedFileSystems) {
            return List.of();
          }
          throw new CommandException(ExitCode.USAGE, ControlConnection.UNKNOWN_REQUEST_PREFIX);
        };
    try (var file = ControlSocketFile.open(socket());
        var node = new ControlServer(file, older, Env.system())) {
      node.start();

      assertThatThrownBy(() -> new NodeClient(socket()).call(new NodeRequest.VerifiesReads()))
          .hasMessageStartingWith("the node at %s %s", socket(), text)
          .isInstanceOfSatisfying(
              CommandException.class, refusal -> assertThat(refusal.code()).isEqualTo(code));
    }
  }
}

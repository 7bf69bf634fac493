package io.mirrorctl.dlm.zookeeper;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.dlm.store.CommitResult;
import io.mirrorctl.dlm.store.StoreException;
import io.mirrorctl.dlm.store.StoreException.Kind;
import io.mirrorctl.dlm.store.StoreOp;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests a server that accepts only TLS and requires a client certificate. */
class TlsTest {
  private static final Duration CONNECT_TIMEOUT = Duration.ofSeconds(2);
  private static final Duration TIMEOUT = TestTimeout.AFTER;

  @TempDir static Path directory;
  private static TlsFiles files;
  private static Path serverTrust;
  private static Path strangerTrust;
  private static Path clientKey;
  private static Path strangerKey;
  private static StandaloneServer server;

  private final ZooKeeperTestSessions sessions = new ZooKeeperTestSessions();

  @BeforeAll
  static void start() throws Exception {
    files = new TlsFiles(directory);
    Path serverKey = files.key("server", "ip:127.0.0.1");
    clientKey = files.key("client", "dns:client");
    strangerKey = files.key("stranger", "dns:stranger");
    strangerTrust = files.trustIn("stranger");
    serverTrust = files.trustIn("server");
    server =
        StandaloneServer.secure(
            directory.resolve("data"), files.server(serverKey, files.trustIn("client"), "need"));
  }

  @AfterAll
  static void stop() {
    server.close();
  }

  @AfterEach
  void close() {
    sessions.close();
  }

  private static ZooKeeperOptions options(String servers, Path trust, Optional<Path> key) {
    return ZooKeeperOptions.of(servers, "/tls").withTls(files.client(trust, key));
  }

  private ZooKeeperStore connect() {
    return sessions.connect(
        options(server.connectString(), serverTrust, Optional.of(clientKey))
            .withConnectTimeout(TIMEOUT));
  }

  private String refusal(Kind kind, ZooKeeperOptions options) {
    Throwable cause = failure(options, CONNECT_TIMEOUT);
    // A handshake takes longer on a busy machine.
    for (int more = 2; cause.getMessage().contains("no answer") && more < 100; more *= 2) {
      cause = failure(options, CONNECT_TIMEOUT.multipliedBy(more));
    }
    return refusal(kind, cause);
  }

  private static String refusal(Kind kind, Throwable cause) {
    assertThat(cause).isInstanceOf(StoreException.class);
    assertThat(((StoreException) cause).kind()).as(cause.getMessage()).isEqualTo(kind);
    return cause.getMessage();
  }

  private Throwable failure(ZooKeeperOptions options, Duration connectTimeout) {
    CompletableFuture<Throwable> failure =
        ZooKeeperStore.connect(options.withConnectTimeout(connectTimeout), sessions.loop("refused"))
            .handle((_, e) -> e);
    return failure.orTimeout(TIMEOUT.toSeconds(), TimeUnit.SECONDS).join();
  }

  @Tag("slow")
  @Test
  void aSessionWorksOverTls() {
    ZooKeeperStore store = connect();
    var result =
        store
            .commit(List.of(new StoreOp.Create("/n", Bytes.EMPTY, StoreOp.Lifetime.EPHEMERAL)))
            .join();
    assertThat(result).isInstanceOf(CommitResult.Committed.class);
    assertThat(store.read("/n").join()).isPresent();
  }

  @Tag("slow")
  @Test
  void aServerThatIsNotTrustedIsNamed() {
    connect();
    assertThat(
            refusal(
                Kind.TLS_REFUSED,
                options(server.connectString(), strangerTrust, Optional.of(clientKey))))
        .contains("cannot be reached over TLS")
        .contains(server.connectString() + ": TLS failed")
        .contains("no authority in " + strangerTrust + " has signed its certificate");
  }

  @Tag("slow")
  @Test
  void anUntrustedServerAndAnUnreachableOneAreReportedAsUnreachable() {
    connect();
    var two =
        options(server.connectString() + ",127.0.0.1:1", strangerTrust, Optional.of(clientKey));
    assertThat(refusal(Kind.UNREACHABLE, two)).contains("TLS failed").contains("refused");
  }

  @Tag("slow")
  @Test
  void aServerOfAnotherNameIsNotTrusted() {
    connect();
    String elsewhere = server.connectString("localhost");
    assertThat(refusal(Kind.TLS_REFUSED, options(elsewhere, serverTrust, Optional.of(clientKey))))
        .contains(elsewhere + ": TLS failed")
        .contains("localhost");
  }

  @Tag("slow")
  @Test
  void aClientWithoutTheRightCertificateReportsThatTlsFailed() {
    connect();
    assertThat(
            refusal(
                Kind.TLS_REFUSED, options(server.connectString(), serverTrust, Optional.empty())))
        .contains("TLS failed")
        .contains("requires a client certificate");
    assertThat(
            refusal(
                Kind.TLS_REFUSED,
                options(server.connectString(), serverTrust, Optional.of(strangerKey))))
        .contains("TLS failed")
        .contains("refuses our certificate");
  }

  @Tag("slow")
  @Test
  void theErrorOfAClientWithoutTlsSuggestsTls() {
    connect();
    var plain = ZooKeeperOptions.of(server.connectString(), "/tls");
    assertThat(refusal(Kind.UNREACHABLE, failure(plain, CONNECT_TIMEOUT)))
        .contains("does this port require TLS?");
  }

  @Test
  void aServerWithoutTlsIsNamed(@TempDir Path data) throws Exception {
    try (var plain = EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(data))) {
      assertThat(
              refusal(
                  Kind.TLS_REFUSED, options(plain.connectString(), serverTrust, Optional.empty())))
          .contains(plain.connectString() + ": TLS failed")
          .contains("the server answers without TLS");
    }
  }
}

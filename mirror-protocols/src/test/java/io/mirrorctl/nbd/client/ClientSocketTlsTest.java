package io.mirrorctl.nbd.client;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.base.Ticker;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.nbd.Certificates;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.net.PeerSocket;
import io.mirrorctl.net.TlsContexts;
import io.mirrorctl.net.TlsStream;
import java.io.IOException;
import java.net.StandardProtocolFamily;
import java.net.StandardSocketOptions;
import java.net.UnixDomainSocketAddress;
import java.nio.ByteBuffer;
import java.nio.channels.ServerSocketChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Optional;
import java.util.Random;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLEngine;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/** Tests the client's non-blocking TLS against the server's stream. */
@Timeout(TestTimeout.SECONDS)
class ClientSocketTlsTest {
  private static final int LONG = 4 << 20;

  @TempDir static Path shared;
  private static Certificates certificates;

  private final ExecutorService threads = Executors.newCachedThreadPool();
  private final Deadline deadline = Deadline.in(TestTimeout.AFTER, Ticker.systemTicker());
  private SSLEngine clientEngine;
  private SSLEngine serverEngine;
  private ClientSocket client;
  private TlsStream server;

  @BeforeAll
  static void createCertificates() throws Exception {
    certificates = new Certificates(shared.resolve("pki"), "localhost");
  }

  @BeforeEach
  void connect(@TempDir Path directory) throws Exception {
    SSLContext context =
        TlsContexts.server(
            certificates.file("server-cert.pem"),
            certificates.file("server-key.pem"),
            Optional.empty());
    serverEngine = context.createSSLEngine();
    serverEngine.setUseClientMode(false);
    Path address = directory.resolve("socket");
    clientEngine =
        HandshakeOptionChannel.engine(
            certificates.trusting(), NbdUri.parse("nbds+unix:///vol?socket=" + address));
    try (var listener = ServerSocketChannel.open(StandardProtocolFamily.UNIX)) {
      listener.bind(UnixDomainSocketAddress.of(address));
      client = ClientSocket.connect(new Endpoint.Unix(address), deadline);
      client.channel().setOption(StandardSocketOptions.SO_SNDBUF, 100_000);
      var accepted = new PeerSocket(listener.accept(), Ticker.systemTicker());
      var accepting = threads.submit(() -> TlsStream.accept(accepted, context, serverEngine));
      client.startTls(clientEngine, deadline);
      server = accepting.get();
    }
  }

  @AfterEach
  void disconnect() {
    client.abort();
    server.abort();
    threads.close();
  }

  private static ByteBuffer bytes(int count, int seed) {
    byte[] bytes = new byte[count];
    new Random(seed).nextBytes(bytes);
    return ByteBuffer.wrap(bytes);
  }

  private Future<ByteBuffer> receiveOnServer(int count) {
    return threads.submit(() -> {
      ByteBuffer into = ByteBuffer.allocate(count);
      while (into.hasRemaining()) {
        assertThat(server.read(into)).isPositive();
      }
      return into.flip();
    });
  }

  /** Reads once, and waits first unless the socket reports buffered input, as a connection does. */
  private int readWhenReady(ByteBuffer into) throws IOException {
    if (!client.mayHaveBufferedInput()) {
      client.awaitReadable(deadline, "testing");
    }
    return client.read(into);
  }

  private ByteBuffer receive(int count) throws IOException {
    ByteBuffer into = ByteBuffer.allocate(count);
    while (into.hasRemaining()) {
      assertThat(readWhenReady(into)).isNotNegative();
    }
    return into.flip();
  }

  private void send(ByteBuffer... parts) throws IOException {
    while (!client.write(parts)) {
      client.awaitWritable(deadline, "testing");
    }
  }

  /** Returns how many write system calls this thread has made. */
  private static long writeCalls() throws IOException {
    return Files.readAllLines(Path.of("/proc/thread-self/io")).stream()
        .filter(line -> line.startsWith("syscw: "))
        .mapToLong(line -> Long.parseLong(line.substring("syscw: ".length())))
        .sum();
  }

  @Test
  void manyRecordsAreSentWithOneSystemCall() throws Exception {
    ByteBuffer[] data = {bytes(100_000, 1)};
    long before = writeCalls();

    assertThat(client.write(data)).isTrue();

    assertThat(writeCalls() - before).isLessThanOrEqualTo(1);
    assertThat(receiveOnServer(100_000).get()).isEqualTo(bytes(100_000, 1));
    assertThat(clientEngine.getSession().getCipherSuite()).isEqualTo("TLS_AES_128_GCM_SHA256");
  }

  @Tag("slow")
  @Test
  void keysAreUpdatedAndRepliesAreReadWhileTheSocketIsFull() throws Exception {
    ByteBuffer data = bytes(LONG, 2);
    assertThat(client.write(new ByteBuffer[] {data})).isFalse();

    for (int round = 0; round < 3; round++) {
      serverEngine.beginHandshake();
      server.write(bytes(10, round));
      assertThat(receive(10)).isEqualTo(bytes(10, round));
    }
    clientEngine.beginHandshake();
    Future<ByteBuffer> received = receiveOnServer(LONG);
    send(data);

    assertThat(received.get()).isEqualTo(bytes(LONG, 2));
    server.write(bytes(10, 3));
    assertThat(receive(10)).isEqualTo(bytes(10, 3));
  }

  @Tag("slow")
  @Test
  void aLongReplyArrivesInPiecesOfAnySize() throws Exception {
    ByteBuffer data = bytes(LONG, 4);
    Future<?> sent =
        threads.submit(() -> {
          server.write(data.duplicate());
          return null;
        });

    var random = new Random(4);
    for (int at = 0, count; at < LONG; at += count) {
      count = Math.min(LONG - at, 1 + random.nextInt(1 << random.nextInt(20)));
      assertThat(receive(count)).isEqualTo(data.slice(at, count));
    }
    var _ = sent.get();
  }

  @Test
  void theEndOfTheStreamFollowsTheLastData() throws IOException {
    server.write(bytes(10, 5));
    server.close();
    ByteBuffer into = ByteBuffer.allocate(100);

    while (readWhenReady(into) >= 0) {}

    assertThat(into.flip()).isEqualTo(bytes(10, 5));
  }

  @Test
  void aConnectionThatEndsWithoutTheTlsAlertEndsTheStream() throws IOException {
    server.abort();
    ByteBuffer into = ByteBuffer.allocate(100);

    while (readWhenReady(into) >= 0) {}

    assertThat(into.position()).isZero();
  }

  @Test
  void closingAFullSocketDoesNotWait() throws IOException {
    assertThat(client.write(new ByteBuffer[] {bytes(LONG, 6)})).isFalse();

    client.close();

    assertThat(client.channel().isOpen()).isFalse();
  }
}

package io.mirrorctl.net;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import com.google.common.base.Ticker;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.nbd.Certificates;
import java.io.IOException;
import java.net.StandardProtocolFamily;
import java.net.UnixDomainSocketAddress;
import java.nio.ByteBuffer;
import java.nio.channels.ClosedChannelException;
import java.nio.channels.ServerSocketChannel;
import java.nio.channels.SocketChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Optional;
import java.util.Random;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLEngine;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/** Tests both ends of a TLS stream. */
@Timeout(TestTimeout.SECONDS)
class TlsTransportTest {
  @TempDir static Path shared;
  private static Certificates certificates;

  @TempDir Path directory;
  private TlsStream server;
  private TlsStream client;
  private SSLEngine clientEngine;

  @BeforeAll
  static void makeCertificates() throws Exception {
    certificates = new Certificates(shared.resolve("pki"), "localhost");
  }

  @BeforeEach
  void connect() throws Exception {
    connect("TLSv1.3");
  }

  private void connect(String version) throws Exception {
    UnixDomainSocketAddress address = UnixDomainSocketAddress.of(directory.resolve("socket"));
    PeerSocket near;
    PeerSocket far;
    try (var listener = ServerSocketChannel.open(StandardProtocolFamily.UNIX)) {
      listener.bind(address);
      far = new PeerSocket(SocketChannel.open(address), Ticker.systemTicker());
      near = new PeerSocket(listener.accept(), Ticker.systemTicker());
    }
    Files.delete(address.getPath());
    SSLContext trusting = SSLContext.getInstance(version);
    trusting.init(null, TlsContexts.trustManagers(certificates.file("ca-cert.pem")), null);
    clientEngine = trusting.createSSLEngine();
    clientEngine.setUseClientMode(true);
    CompletableFuture<TlsStream> connecting = runAsync(() -> TlsStream.connect(far, clientEngine));

    SSLContext known =
        TlsContexts.server(
            certificates.file("server-cert.pem"),
            certificates.file("server-key.pem"),
            Optional.empty());
    SSLEngine answering = known.createSSLEngine();
    answering.setUseClientMode(false);
    server = TlsStream.accept(near, known, answering);
    client = connecting.join();
  }

  @AfterEach
  void disconnect() {
    client.abort();
    server.abort();
  }

  private static <T> CompletableFuture<T> runAsync(Callable<T> task) {
    return CompletableFuture.supplyAsync(() -> {
      try {
        return task.call();
      } catch (Exception e) {
        throw new CompletionException(e);
      }
    });
  }

  private static ByteBuffer bytes(int count, int seed) {
    byte[] bytes = new byte[count];
    new Random(seed).nextBytes(bytes);
    return ByteBuffer.wrap(bytes);
  }

  private static ByteBuffer readFully(BlockingByteStream from, int count) throws IOException {
    ByteBuffer into = ByteBuffer.allocate(count);
    while (into.hasRemaining()) {
      assertThat(from.read(into)).isPositive();
    }
    return into.flip();
  }

  @Test
  void messagesThatHaveArrivedAreReadTogether() throws IOException {
    ByteBuffer sent = bytes(30_000, 1);
    for (int at = 0; at < sent.capacity(); at += 1000) {
      client.write(sent.slice(at, 1000));
    }
    ByteBuffer into = ByteBuffer.allocateDirect(64 << 10);

    assertThat(server.read(into)).isEqualTo(30_000);
    assertThat(into.flip()).isEqualTo(sent);
  }

  @Test
  void checkingForMoreDataDoesNotBlock() throws IOException {
    ByteBuffer into = ByteBuffer.allocate(100);
    assertThat(server.readNow(into)).isZero();

    client.write(bytes(10, 2));
    client.write(bytes(20, 3));
    assertThat(server.readNow(into)).isEqualTo(30);
    assertThat(server.readNow(into)).isZero();

    client.close();
    assertThat(server.readNow(into)).isZero();
    assertThat(server.read(into)).isEqualTo(-1);
  }

  @Test
  void aTls12PeerThatClosesAfterAMessageGetsNoReply() throws Exception {
    disconnect();
    connect("TLSv1.2");
    client.write(bytes(10, 7));
    client.close();
    assertThat(server.read(ByteBuffer.allocate(100))).isEqualTo(10);
    assertThatThrownBy(() -> server.write(bytes(10, 8))).isInstanceOf(ClosedChannelException.class);
  }

  @Test
  void aSmallBufferGetsTheRestOfARecordLater() throws IOException {
    ByteBuffer sent = bytes(9000, 4);
    client.write(sent.duplicate());

    ByteBuffer into = ByteBuffer.allocate(9000);
    assertThat(server.read(into.limit(100))).isEqualTo(100);
    assertThat(server.readNow(into.limit(9000))).isEqualTo(8900);
    assertThat(into.flip()).isEqualTo(sent);
  }

  @Test
  void enlargedBuffersSendALongMessageWithoutBlocking() throws IOException {
    ByteBuffer sent = bytes(100_000, 11);
    ByteBuffer[] parts = {sent.duplicate()};
    assertThat(server.writeNow(parts, 1)).isFalse();
    assertThat(parts[0].position()).isZero();

    server.enlargeBuffers(100_000);
    client.enlargeBuffers(100_000);

    assertThat(server.writeNow(parts, 1)).isTrue();
    ByteBuffer into = ByteBuffer.allocate(100_000);
    assertThat(client.read(into)).isEqualTo(100_000);
    assertThat(into.flip()).isEqualTo(sent);
  }

  @Test
  void receivedRecordsSurviveEnlargingTheBuffers() throws IOException {
    server.write(bytes(10, 12));
    server.write(bytes(20, 13));
    assertThat(readFully(client, 10)).isEqualTo(bytes(10, 12));

    client.enlargeBuffers(100_000);

    assertThat(readFully(client, 20)).isEqualTo(bytes(20, 13));
  }

  @Test
  void unsentDataIsSentBeforeLaterData() throws IOException {
    int pieces = 0;
    boolean left;
    do {
      left = server.writeNow(new ByteBuffer[] {bytes(40_000, pieces++)}, 1);
    } while (left);
    int all = pieces;
    CompletableFuture<Void> reading =
        runAsync(() -> {
          for (int i = 0; i <= all; i++) {
            assertThat(readFully(client, 40_000)).isEqualTo(bytes(40_000, i));
          }
          return null;
        });

    server.write(bytes(40_000, pieces));
    reading.join();
  }

  @Tag("slow")
  @Test
  void keysAreUpdatedWhileAWriterIsBlocked() throws IOException {
    ByteBuffer sent = bytes(5_000_000, 7);
    CompletableFuture<Void> writing =
        runAsync(() -> {
          server.write(sent.duplicate());
          return null;
        });
    assertThat(readFully(client, 1000)).isEqualTo(sent.slice(0, 1000));

    clientEngine.beginHandshake();
    client.write(bytes(10, 8));
    assertThat(readFully(server, 10)).isEqualTo(bytes(10, 8));
    assertThat(readFully(client, 4_999_000)).isEqualTo(sent.slice(1000, 4_999_000));
    writing.join();
  }

  @Tag("slow")
  @Test
  void aPeerThatRequestsKeyUpdatesWithoutReadingIsRejected() {
    assertThatThrownBy(
            () -> {
              while (true) {
                clientEngine.beginHandshake();
                client.write(bytes(1, 9));
                readFully(server, 1);
              }
            })
        .isInstanceOf(ProtocolViolation.class)
        .hasMessageContaining("new keys");
  }

  @Tag("slow")
  @Test
  void longMessagesPassInBothDirectionsConcurrently() throws IOException {
    ByteBuffer there = bytes(5_000_011, 5);
    ByteBuffer back = bytes(3_000_017, 6);
    CompletableFuture<Void> writing =
        runAsync(() -> {
          client.write(new ByteBuffer[] {there.slice(0, 11), there.slice(11, 5_000_000)}, 2);
          return null;
        });
    CompletableFuture<ByteBuffer> reading = runAsync(() -> readFully(client, 3_000_017));
    CompletableFuture<Void> answering =
        runAsync(() -> {
          server.write(back.duplicate());
          return null;
        });

    assertThat(readFully(server, 5_000_011)).isEqualTo(there);
    assertThat(reading.join()).isEqualTo(back);
    CompletableFuture.allOf(writing, answering).join();
  }
}

package io.mirrorctl.ha.link;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import com.google.common.base.Ticker;
import io.mirrorctl.ha.link.InterlinkHandshake.Hello;
import io.mirrorctl.nbd.Certificates;
import io.mirrorctl.net.BlockingByteStream;
import io.mirrorctl.net.ConnectionInputBuffer;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.net.PeerSocket;
import io.mirrorctl.net.TlsContexts;
import java.io.IOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.ServerSocket;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.nio.channels.SocketChannel;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.Random;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLException;
import javax.net.ssl.SSLServerSocket;
import javax.net.ssl.SSLSocket;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** Tests peers that connect to a head but are not the expected head or violate the protocol. */
class HostileHeadsTest {
  @TempDir static Path dir;
  private static Certificates certificates;

  private TestHead head;

  @BeforeAll
  static void makeCertificates() throws Exception {
    certificates = new Certificates(dir, "n1");
    certificates.sign("n1", "ec", "DNS:n1");
    certificates.sign("n2", "ec", "DNS:n2");
  }

  /**
   * Starts the second head, which waits for the first head. The first head does not connect
   * automatically.
   */
  @BeforeEach
  void start() throws IOException {
    head = new TestHead(2, certificates);
    head.other = Optional.of(TestHead.peer(1));
  }

  /** Verifies that the real head can still connect, and closes the heads. */
  @AfterEach
  void close() throws IOException {
    try (var first = new TestHead(1, certificates)) {
      first.setPeer(head);
      assertThat(first.connected()).isNotNull();
      assertThat(head.connected()).isNotNull();
    }
    head.close();
  }

  private SocketChannel dial() throws IOException {
    Endpoint.Tcp at = head.link.address();
    return SocketChannel.open(new InetSocketAddress(at.host(), at.port()));
  }

  /** Connects with a valid certificate, waiting until the head accepts another connection. */
  private BlockingByteStream dialWithCertificate() throws IOException {
    var tls = new InterlinkTls(TestHead.config(certificates, "n1"));
    return await()
        .pollDelay(Duration.ZERO)
        .ignoreExceptionsInstanceOf(IOException.class)
        .until(
            () -> tls.handshake(new PeerSocket(dial(), Ticker.systemTicker()), true, "n2"),
            Objects::nonNull);
  }

  private static InterlinkHandshake handshake(BlockingByteStream transport) {
    ByteBuffer memory =
        ByteBuffer.allocate(2 * InterlinkFrameHeader.MAX_BYTES).order(ByteOrder.LITTLE_ENDIAN);
    return new InterlinkHandshake(transport, new ConnectionInputBuffer(transport, memory));
  }

  /**
   * Covers the values that are the same for all heads of one release but may differ in other
   * releases.
   */
  @Tag("slow")
  @ParameterizedTest
  @CsvSource({
    "interlink, 2, 1",
    "buffers, 256 of 33554432 bytes, 128 of 33554432 bytes",
    "buffers, 256 of 33554432 bytes, 256 of 1048576 bytes"
  })
  void aDifferingSettingOfAnotherReleaseIsRejectedAndNamed(String name, String ours, String theirs)
      throws IOException {
    String own = new String(Hello.of(TestHead.peer(1), TestHead.TERMS).encode(), UTF_8);
    String line = name + "=" + ours + "\n";
    assertThat(own).contains(line);
    Hello other = Hello.decode(own.replace(line, name + "=" + theirs + "\n").getBytes(UTF_8));
    Hello expected = Hello.of(TestHead.peer(2), TestHead.TERMS);
    String why = "the heads differ in %s: here %s, there %s".formatted(name, ours, theirs);

    assertRefused(other, expected, why);

    assertThat(head.events).isEmpty();
  }

  /**
   * Asserts that the head refuses the greeting. The head closes a connection whose handshake takes
   * too long, so the attempt may be repeated.
   */
  private void assertRefused(Hello other, Hello expected, String why) {
    await()
        .untilAsserted(() -> {
          BlockingByteStream transport = dialWithCertificate();
          try {
            assertThatThrownBy(() -> handshake(transport).perform(true, other, expected))
                .hasMessage("the other head reports that " + why);
          } finally {
            transport.abort();
          }
        });
    await().untilAsserted(() -> assertThat(head.lastError()).isEqualTo(why));
  }

  /** Returns a context for an older TLS version, with the valid certificate of the first head. */
  private static SSLContext olderTls() throws IOException {
    LinkConfig files = TestHead.config(certificates, "n1");
    return TlsContexts.server(files.certificate(), files.key(), Optional.of(files.authorities()));
  }

  @Test
  void aPeerThatConnectsWithOlderTlsIsRefusedWithTheReason() throws IOException {
    Endpoint.Tcp at = head.link.address();
    try (var socket =
        (SSLSocket) olderTls().getSocketFactory().createSocket(at.host(), at.port())) {
      socket.setEnabledProtocols(new String[] {"TLSv1.2"});

      assertThatThrownBy(socket::startHandshake).hasMessageContaining("protocol_version");
    }
    await()
        .untilAsserted(
            () -> assertThat(head.lastError()).startsWith("the peer does not support TLS 1.3"));
    assertThat(head.events).isEmpty();
  }

  @Test
  void aPeerThatRespondsWithOlderTlsIsRefusedWithTheReason() throws IOException {
    InetAddress here = InetAddress.getLoopbackAddress();
    try (var serverSocket =
            (SSLServerSocket) olderTls().getServerSocketFactory().createServerSocket(0, 9, here);
        var dials = new TestHead(1, certificates)) {
      serverSocket.setEnabledProtocols(new String[] {"TLSv1.2"});
      dials.other =
          Optional.of(
              new InterlinkPeer(
                  2, "n2", 12, new Endpoint.Tcp("127.0.0.1", serverSocket.getLocalPort())));
      try (var socket = (SSLSocket) serverSocket.accept()) {
        assertThatThrownBy(socket::startHandshake).isInstanceOf(SSLException.class);
      }
      await()
          .untilAsserted(
              () -> assertThat(dials.lastError()).startsWith("the peer does not support TLS 1.3"));
      assertThat(dials.events).isEmpty();
    }
  }

  @Tag("slow")
  @Test
  void eachDifferingSettingIsRejectedAndNamed() throws IOException {
    Hello expected = Hello.of(TestHead.peer(2), TestHead.TERMS);
    Hello right = Hello.of(TestHead.peer(1), TestHead.TERMS);
    for (Record terms : InterlinkCompatibilitySettingsTest.terms().toList()) {
      Hello other = Hello.of(TestHead.peer(1), (InterlinkCompatibilitySettings) terms);
      String why = "the heads differ in " + right.firstDifference(other).orElseThrow();
      assertRefused(other, expected, why);
    }
    assertThat(head.events).isEmpty();
  }

  @Tag("slow")
  @Test
  void garbageAfterAValidCertificateIsRefused() throws IOException {
    for (int seed = 0; seed < 20; seed++) {
      byte[] garbage = new byte[new Random(seed).nextInt(2000)];
      new Random(seed).nextBytes(garbage);
      BlockingByteStream transport = dialWithCertificate();
      try {
        transport.write(ByteBuffer.wrap(garbage));
        transport.close();
      } catch (IOException e) {
        // The head has closed the connection by then.
      }
    }
    assertThat(head.events).isEmpty();
  }

  @Test
  void garbageWithoutTlsIsRefused() throws IOException {
    for (int seed = 0; seed < 50; seed++) {
      byte[] garbage = new byte[new Random(seed).nextInt(2000)];
      new Random(seed).nextBytes(garbage);
      try (SocketChannel socket = dial()) {
        socket.write(ByteBuffer.wrap(garbage));
      } catch (IOException e) {
        // The head has closed the connection by then.
      }
    }
    assertThat(head.events).isEmpty();
  }

  /** Connects and sends a head's greeting, and then sends nothing more. */
  private BlockingByteStream dialAndSayHello() throws IOException {
    BlockingByteStream transport = dialWithCertificate();
    byte[] hello = Hello.of(TestHead.peer(1), TestHead.TERMS).encode();
    ByteBuffer out =
        ByteBuffer.allocate(InterlinkFrameHeader.HEADER_BYTES + hello.length)
            .order(ByteOrder.LITTLE_ENDIAN);
    new InterlinkFrameHeader(InterlinkFrameHeader.Kind.HELLO, true, hello.length, 0).write(out);
    transport.write(out.put(hello).flip());
    return transport;
  }

  @Tag("slow")
  @Test
  void aPeerThatFallsSilentIsDisconnected() throws IOException {
    List<BlockingByteStream> halfOpen = List.of(dialWithCertificate(), dialAndSayHello());
    List<SocketChannel> silent = new ArrayList<>();
    for (int i = 0; i < 40; i++) {
      silent.add(dial());
    }
    try (var deaf = new ServerSocket(0, 1, InetAddress.getLoopbackAddress());
        var dials = new TestHead(1, certificates)) {
      var at = new Endpoint.Tcp("127.0.0.1", deaf.getLocalPort());
      dials.other = Optional.of(new InterlinkPeer(2, "n2", 12, at));
      await().until(() -> dials.lastError().equals("no answer for 5 s"));
      assertThat(dials.events).isEmpty();
    }
    for (SocketChannel socket : silent) {
      awaitEnd(socket::read);
      socket.close();
    }
    for (BlockingByteStream transport : halfOpen) {
      awaitEnd(transport::read);
      transport.abort();
    }
    assertThat(head.events).isEmpty();
  }

  private interface Stream {
    int read(ByteBuffer into) throws IOException;
  }

  /** Waits until the head has closed the connection, and discards anything that it sent before. */
  private static void awaitEnd(Stream stream) {
    ByteBuffer received = ByteBuffer.allocate(1 << 12);
    try {
      while (stream.read(received.clear()) >= 0) {}
    } catch (IOException e) {
      // The connection was reset.
    }
  }
}

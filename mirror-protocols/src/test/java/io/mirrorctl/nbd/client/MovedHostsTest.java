package io.mirrorctl.nbd.client;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.base.Ticker;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.net.MovedHosts;
import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Map;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests that clients reach a host that has moved under the URLs with its earlier address. */
class MovedHostsTest {
  private Path file;

  @BeforeEach
  void useOwnFile(@TempDir Path directory) {
    file = directory.resolve("moved-hosts.conf");
    System.setProperty(MovedHosts.PROPERTY, file.toString());
  }

  @AfterEach
  void useHostFile() {
    System.clearProperty(MovedHosts.PROPERTY);
  }

  @Test
  void aRunningClientConnectsToTheCurrentAddress() throws IOException {
    try (var server = new ServerSocket(0, 1, InetAddress.ofLiteral("127.0.0.1"))) {
      var url = new Endpoint.Tcp("127.0.0.77", server.getLocalPort());
      assertThat(ServerLocation.isThisHost(url)).isFalse();

      Files.writeString(file, MovedHosts.format(Map.of("127.0.0.77", "127.0.0.1")));

      assertThat(ServerLocation.isThisHost(url)).isTrue();
      try (var socket =
          ClientSocket.connect(url, Deadline.in(TestTimeout.AFTER, Ticker.systemTicker()))) {
        assertThat(socket.channel().getRemoteAddress()).isEqualTo(server.getLocalSocketAddress());
      }
    }
  }

  @Test
  void onlyValidLinesApply() throws IOException {
    Files.writeString(
        file,
        "\uFEFF2001:db8:0::1 = 192.0.2.9 # h1\r\n#192.0.2.2=192.0.2.8\n192.0.2.2=h2\n192.0.2.2");

    assertThat(MovedHosts.resolve("2001:db8::1"))
        .containsExactly(InetAddress.ofLiteral("192.0.2.9"));
    assertThat(MovedHosts.resolve("192.0.2.2")).containsExactly(InetAddress.ofLiteral("192.0.2.2"));
  }
}

package io.mirrorctl.nbd.client;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.InvalidDomainResolver;
import io.mirrorctl.core.env.StallTolerantClock;
import io.mirrorctl.net.Endpoint;
import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.UnknownHostException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import org.junit.jupiter.api.Test;

class ClientSocketTest {
  private static final int REMOTE = 2;
  private static final int STATE = 3;
  private static final int TIMER = 5;

  /** The state of an established connection in the kernel's tables. */
  private static final String ESTABLISHED = "01";

  /** The code of the keepalive timer in the kernel's tables. */
  private static final int KEEPALIVE = 2;

  private static final int TICKS_A_SECOND = 100;

  /** Otherwise a server whose host has lost power would appear connected for hours. */
  @Test
  void aSilentServerGetsAKeepaliveProbeWithinSeconds() throws IOException {
    try (var server = new ServerSocket(0, 1, InetAddress.getLoopbackAddress());
        var _ =
            ClientSocket.connect(
                new Endpoint.Tcp("127.0.0.1", server.getLocalPort()),
                Deadline.in(Duration.ofSeconds(10), StallTolerantClock.env().ticker()))) {
      String[] timer = timerOfConnectionTo(server.getLocalPort()).split(":", 2);
      assertThat(Integer.parseInt(timer[0], 16)).isEqualTo(KEEPALIVE);
      assertThat(Long.parseLong(timer[1], 16)).isLessThanOrEqualTo(5 * TICKS_A_SECOND);
    }
  }

  @Test
  void anUnansweredNameLookupTimesOutAtTheDeadline() {
    Deadline soon = Deadline.in(Duration.ofMillis(50), StallTolerantClock.env().ticker());

    assertThatThrownBy(
            () -> ClientSocket.connect(new Endpoint.Tcp(InvalidDomainResolver.UNANSWERED, 1), soon))
        .hasMessageEndingWith("no name server answers")
        .hasCauseInstanceOf(
            UnknownHostException.class); // This error proves nothing about the server.
  }

  /** Returns the type and the expiry time of the connection's timer. */
  private static String timerOfConnectionTo(int port) throws IOException {
    for (String table : new String[] {"tcp", "tcp6"}) {
      for (String line : Files.readAllLines(Path.of("/proc/self/net", table))) {
        String[] columns = line.strip().split(" +", -1);
        if (columns[REMOTE].endsWith(":%04X".formatted(port))
            && columns[STATE].equals(ESTABLISHED)) {
          return columns[TIMER];
        }
      }
    }
    throw new IOException("there is no connection to port " + port);
  }
}

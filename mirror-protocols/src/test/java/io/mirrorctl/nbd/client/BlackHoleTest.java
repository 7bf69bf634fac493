package io.mirrorctl.nbd.client;

import static io.mirrorctl.nbd.FencedServer.node;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatIOException;
import static org.awaitility.Awaitility.await;

import com.google.common.net.InetAddresses;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.DiskServerSessionRecovery;
import io.mirrorctl.core.block.LostSession;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.StallTolerantClock;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.nbd.FencedServer;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.net.Endpoint;
import java.io.IOException;
import java.net.ServerSocket;
import java.net.Socket;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Optional;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;

/** Tests a node's path to a disk server that passes small messages but not large ones. */
@Timeout(TestTimeout.SECONDS)
class BlackHoleTest {
  /** More than the options of a handshake need, and less than a jumbo frame. */
  private static final int PASSED_BYTES = 8000;

  private static final NbdClientConfig NODE =
      NbdClientConfig.DEFAULT.withNode(node(1, 6)).withRetryLimit(Duration.ofDays(1));

  enum Direction {
    TO_SERVER,
    TO_CLIENT
  }

  @TempDir Path directory;
  private FencedServer server;
  private ServerSocket proxy;
  private NbdUri uri;
  private volatile Optional<Direction> lossy = Optional.empty();

  @BeforeEach
  void start() throws IOException {
    server = new FencedServer(directory, new SimDisk("disk", 1 << 20)).alsoAt("127.0.0.1").start();
    proxy = new ServerSocket(0, 0, InetAddresses.forString("127.0.0.1"));
    uri = NbdUri.parse("nbd://127.0.0.1:%d/disk".formatted(proxy.getLocalPort()));
    Env.system().io().execute(this::accept);
  }

  @AfterEach
  void stop() throws IOException {
    proxy.close();
    server.close();
  }

  private void accept() {
    var target = (Endpoint.Tcp) server.remoteUri().address();
    try {
      while (true) {
        Socket client = proxy.accept();
        var upstream = new Socket(target.host(), target.port());
        Env.system().io().execute(() -> forward(client, upstream, Direction.TO_SERVER));
        Env.system().io().execute(() -> forward(upstream, client, Direction.TO_CLIENT));
      }
    } catch (IOException e) {
      // The test has ended.
    }
  }

  private void forward(Socket from, Socket to, Direction direction) {
    byte[] buffer = new byte[1000];
    try (from;
        to) {
      long total = 0;
      for (int read; (read = from.getInputStream().read(buffer)) > 0; ) {
        total += read;
        if (total <= PASSED_BYTES || !lossy.equals(Optional.of(direction))) {
          to.getOutputStream().write(buffer, 0, read);
        }
      }
    } catch (IOException e) {
      // The other direction has closed the sockets.
    }
  }

  @ParameterizedTest
  @EnumSource
  void aNodeCannotOpenTheDisk(Direction direction) throws IOException {
    lossy = Optional.of(direction);
    NbdClientConfig impatient = NODE.withTimeouts(Duration.ofSeconds(1), TestTimeout.AFTER);

    assertThatIOException()
        .isThrownBy(() -> NbdDevice.connect(uri, impatient, Env.system()).close());

    lossy = Optional.empty();
    NbdDevice.connect(uri, NODE, StallTolerantClock.env()).close();
  }

  @Test
  void aSessionThatLooksAliveCanBeClosedAndAbandoned() throws IOException {
    try (NbdDevice device = NbdDevice.connect(uri, NODE, StallTolerantClock.env())) {
      DiskServerSessionRecovery sessions = device.sessionRecovery().orElseThrow();
      lossy = Optional.of(Direction.TO_SERVER);
      assertThat(sessions.lostSession()).isEmpty();

      LostSession lost = await().until(sessions::disconnect, Optional::isPresent).orElseThrow();

      sessions.abandonWithoutProbing(lost);

      assertThatIOException().isThrownBy(() -> device.read(0, ByteBuffer.allocate(512)));
    }
  }
}

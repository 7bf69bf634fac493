package io.mirrorctl.net;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.env.Env;
import java.net.ConnectException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.nio.channels.ServerSocketChannel;
import java.nio.channels.SocketChannel;
import java.time.Duration;
import java.util.Arrays;
import org.junit.jupiter.api.Test;

class ListeningSocketTest {
  /** The close races with the accepting thread, so one round would rarely detect a fault. */
  @Test
  void thePortRefusesConnectionsAsSoonAsCloseReturns() throws Exception {
    for (int round = 0; round < 200; round++) {
      var channel = ServerSocketChannel.open();
      channel.bind(new InetSocketAddress(InetAddress.ofLiteral("127.0.0.1"), 0));
      var address = (InetSocketAddress) channel.getLocalAddress();
      var listener = ListeningSocket.of(channel, new Endpoint.Tcp("127.0.0.1", address.getPort()));
      Thread acceptor =
          Thread.ofPlatform()
              .daemon()
              .start(() -> listener.acceptAll("test", Env.system(), SocketChannel::close));
      try (listener) {
        await()
            .pollInterval(Duration.ofMillis(1))
            .atMost(TestTimeout.AFTER)
            .until(() -> isAccepting(acceptor));
      }

      assertThatThrownBy(() -> SocketChannel.open(address).close())
          .isInstanceOf(ConnectException.class);
      assertThat(acceptor.join(TestTimeout.AFTER)).isTrue();
    }
  }

  private static boolean isAccepting(Thread thread) {
    return Arrays.stream(thread.getStackTrace())
        .anyMatch(frame -> frame.isNativeMethod() && frame.getMethodName().equals("accept"));
  }
}

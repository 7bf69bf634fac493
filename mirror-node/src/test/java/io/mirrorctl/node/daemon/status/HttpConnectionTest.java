package io.mirrorctl.node.daemon.status;

import static java.nio.charset.StandardCharsets.US_ASCII;
import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.base.Ticker;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.env.Env;
import io.netty.channel.nio.NioEventLoopGroup;
import io.netty.channel.socket.nio.NioSocketChannel;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.nio.channels.ServerSocketChannel;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

@Timeout(TestTimeout.SECONDS)
class HttpConnectionTest {
  /** A response that does not fit into the buffers of a socket. */
  private static final HttpConnection.Response LARGE =
      HttpConnection.Response.text(200, "x".repeat(1 << 20));

  @Test
  void aClientThatDoesNotReadItsResponseIsEvictedAfterASecond() throws Exception {
    Env system = Env.system();
    Ticker ticker =
        new Ticker() {
          @Override
          public long read() {
            return 0;
          }
        };
    var env = new Env(ticker, system.wallClock(), system.random(), system.io(), system.timer());
    var loop = new NioEventLoopGroup(1, env.io());
    try (var listener = ServerSocketChannel.open();
        var client = new Socket()) {
      listener.bind(new InetSocketAddress(InetAddress.getLoopbackAddress(), 0));
      client.setReceiveBufferSize(4096);
      client.connect(listener.getLocalAddress());
      var channel = new NioSocketChannel(listener.accept());
      channel.config().setSendBufferSize(4096);
      var connection = new HttpConnection(channel, _ -> LARGE, env);
      var _ = loop.register(channel).sync();

      client.getOutputStream().write("GET /metrics HTTP/1.1\r\n\r\n".getBytes(US_ASCII));
      assertThat(client.getInputStream().read()).isEqualTo('H');

      assertThat(connection.isIdleAt(999)).isFalse();
      assertThat(connection.isIdleAt(1000)).isTrue();
    } finally {
      var _ = loop.shutdownGracefully(0, 0, TimeUnit.SECONDS).sync();
    }
  }
}

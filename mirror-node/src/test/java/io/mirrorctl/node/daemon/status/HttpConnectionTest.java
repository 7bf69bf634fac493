package io.mirrorctl.node.daemon.status;

import static java.nio.charset.StandardCharsets.US_ASCII;
import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.base.Ticker;
import io.mirrorctl.core.env.Env;
import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.net.Socket;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import org.junit.jupiter.api.Test;

class HttpConnectionTest {
  /** The socket of a client that sends a request but does not read the response. */
  private static final class StalledSocket extends Socket {
    final CountDownLatch sending = new CountDownLatch(1);
    private final CountDownLatch closed = new CountDownLatch(1);

    @Override
    public InputStream getInputStream() {
      return new ByteArrayInputStream("GET /metrics HTTP/1.1\r\n\r\n".getBytes(US_ASCII));
    }

    @Override
    public OutputStream getOutputStream() {
      return new OutputStream() {
        @Override
        public void write(int b) throws IOException {
          sending.countDown();
          try {
            closed.await();
          } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
          }
          throw new IOException("closed");
        }
      };
    }

    @Override
    public void close() {
      closed.countDown();
    }
  }

  @Test
  void aClientThatDoesNotReadItsResponseIsEvictedAfterASecond() throws Exception {
    var millis = new AtomicLong();
    Env system = Env.system();
    Ticker ticker =
        new Ticker() {
          @Override
          public long read() {
            return TimeUnit.MILLISECONDS.toNanos(millis.get());
          }
        };
    var socket = new StalledSocket();
    var connection =
        new HttpConnection(
            socket,
            new Env(ticker, system.wallClock(), system.random(), system.io(), system.timer()));
    Thread server =
        Thread.ofPlatform()
            .start(() -> connection.serve(_ -> HttpConnection.Response.text(200, "much")));
    socket.sending.await();

    millis.set(999);
    assertThat(connection.isWaitingForClient()).isFalse();
    millis.set(1000);
    assertThat(connection.isWaitingForClient()).isTrue();

    connection.close();
    server.join();
  }
}

import com.google.common.base.Ticker;
import io.mirrorctl.net.ConnectionInputBuffer;
import io.mirrorctl.net.PeerSocket;
import io.mirrorctl.net.TlsContexts;
import io.mirrorctl.net.TlsStream;
import java.io.IOException;
import java.lang.management.ManagementFactory;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.StandardSocketOptions;
import java.nio.ByteBuffer;
import java.nio.channels.ServerSocketChannel;
import java.nio.channels.SocketChannel;
import java.nio.file.Path;
import java.util.Optional;
import java.util.concurrent.FutureTask;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLEngine;

/**
 * Measures the least that proxy mode adds to a request of 4 KiB: two threads exchange its messages
 * through TLS, and do nothing else. Prints the processor time of both, by the number of requests
 * that share a write. Add it to the direct way of {@code heads} to get the floor of the proxy rows.
 *
 * <pre>
 * openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=bench -keyout key.pem -out cert.pem
 * java -cp mirror-cli/target/mirror-cli.jar it-tests/src/bench/BareLink.java cert.pem key.pem
 * </pre>
 */
final class BareLink {
  private static final int MESSAGE = 272;
  private static final int DATA = 4096;
  private static final int BYTES = 128 << 10;
  private static final int REQUESTS = 64_000;

  /** The first ones let Java compile. */
  private static final int[] BATCHES = {4, 4, 4, 1, 2, 4, 8, 16};

  private static final int WARM_UP = 3;

  private BareLink() {}

  public static void main(String[] args) throws Exception {
    Path certificate = Path.of(args[0]);
    SSLContext context =
        TlsContexts.server(certificate, Path.of(args[1]), Optional.of(certificate));
    try (var door = ServerSocketChannel.open()) {
      door.bind(new InetSocketAddress(InetAddress.getLoopbackAddress(), 0));
      PeerSocket near = line(SocketChannel.open(door.getLocalAddress()));
      PeerSocket far = line(door.accept());
      var master =
          new FutureTask<>(
              () -> exchange(TlsStream.accept(far, context, engine(context, false)), false));
      Thread.ofPlatform().daemon().start(master);
      long[] asking = exchange(TlsStream.connect(near, engine(context, true)), true);
      long[] answering = master.get();
      System.out.println("| requests in one write | processor, us |\n|--:|--:|");
      for (int i = WARM_UP; i < BATCHES.length; i++) {
        System.out.printf(
            "| %d | %.1f |%n", BATCHES[i], (asking[i] + answering[i]) / 1e3 / REQUESTS);
      }
    }
  }

  private static PeerSocket line(SocketChannel socket) throws IOException {
    socket.setOption(StandardSocketOptions.TCP_NODELAY, true);
    var line = new PeerSocket(socket, Ticker.systemTicker());
    line.readPatiently(true);
    return line;
  }

  private static SSLEngine engine(SSLContext context, boolean connects) {
    SSLEngine engine = context.createSSLEngine();
    engine.setUseClientMode(connects);
    return engine;
  }

  /** Returns the nanoseconds that this thread has taken for each size of batch. */
  private static long[] exchange(TlsStream link, boolean asks) throws IOException {
    link.widen(BYTES);
    var input = new ConnectionInputBuffer(link, ByteBuffer.allocate(BYTES));
    ByteBuffer out = ByteBuffer.allocate(BYTES);
    long[] spent = new long[BATCHES.length];
    for (int i = 0; i < BATCHES.length; i++) {
      int commands = BATCHES[i] * MESSAGE;
      int results = BATCHES[i] * (MESSAGE + DATA);
      long before = ManagementFactory.getThreadMXBean().getCurrentThreadCpuTime();
      for (int done = 0; done < REQUESTS; done += BATCHES[i]) {
        if (asks) {
          link.write(out.clear().limit(commands));
          input.skip(results);
        } else {
          input.skip(commands);
          link.write(out.clear().limit(results));
        }
      }
      spent[i] = ManagementFactory.getThreadMXBean().getCurrentThreadCpuTime() - before;
    }
    return spent;
  }
}

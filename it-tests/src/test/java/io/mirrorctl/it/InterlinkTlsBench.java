package io.mirrorctl.it;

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
 * A benchmark of the minimum cost that proxy mode adds to a 4 KiB request. Two threads do nothing
 * but exchange messages over TLS. The benchmark prints their combined CPU time per request for each
 * batch size. Adding this time to the direct result of the {@code heads} benchmark gives a lower
 * bound for its proxy results.
 *
 * <pre>
 * openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=bench -keyout key.pem -out cert.pem
 * java -cp mirror-cli/target/mirror-cli.jar \
 *     it-tests/src/test/java/io/mirrorctl/it/InterlinkTlsBench.java cert.pem key.pem
 * </pre>
 */
final class InterlinkTlsBench {
  private static final int MESSAGE = 272;
  private static final int DATA = 4096;
  private static final int BYTES = 128 << 10;
  private static final int REQUESTS = 64_000;

  /** The batch sizes. The first {@link #WARM_UP} entries warm up the JIT compiler. */
  private static final int[] BATCHES = {4, 4, 4, 1, 2, 4, 8, 16};

  private static final int WARM_UP = 3;

  private InterlinkTlsBench() {}

  public static void main(String[] args) throws Exception {
    Path certificate = Path.of(args[0]);
    SSLContext context =
        TlsContexts.server(certificate, Path.of(args[1]), Optional.of(certificate));
    try (var listener = ServerSocketChannel.open()) {
      listener.bind(new InetSocketAddress(InetAddress.getLoopbackAddress(), 0));
      PeerSocket client = configure(SocketChannel.open(listener.getLocalAddress()));
      PeerSocket server = configure(listener.accept());
      var master =
          new FutureTask<>(
              () -> exchange(TlsStream.accept(server, context, engine(context, false)), false));
      Thread.ofPlatform().daemon().start(master);
      long[] clientNanos = exchange(TlsStream.connect(client, engine(context, true)), true);
      long[] serverNanos = master.get();
      System.out.println("| requests per write | CPU time (us) |\n|--:|--:|");
      for (int i = WARM_UP; i < BATCHES.length; i++) {
        System.out.printf(
            "| %d | %.1f |%n", BATCHES[i], (clientNanos[i] + serverNanos[i]) / 1e3 / REQUESTS);
      }
    }
  }

  private static PeerSocket configure(SocketChannel socket) throws IOException {
    socket.setOption(StandardSocketOptions.TCP_NODELAY, true);
    var peer = new PeerSocket(socket, Ticker.systemTicker());
    peer.setWaitBeforeRead(true);
    return peer;
  }

  private static SSLEngine engine(SSLContext context, boolean isClient) {
    SSLEngine engine = context.createSSLEngine();
    engine.setUseClientMode(isClient);
    return engine;
  }

  /** Returns this thread's CPU time in nanoseconds for each batch size. */
  private static long[] exchange(TlsStream link, boolean isClient) throws IOException {
    link.enlargeBuffers(BYTES);
    var input = new ConnectionInputBuffer(link, ByteBuffer.allocate(BYTES));
    ByteBuffer out = ByteBuffer.allocate(BYTES);
    long[] spent = new long[BATCHES.length];
    for (int i = 0; i < BATCHES.length; i++) {
      int commands = BATCHES[i] * MESSAGE;
      int results = BATCHES[i] * (MESSAGE + DATA);
      long before = ManagementFactory.getThreadMXBean().getCurrentThreadCpuTime();
      for (int done = 0; done < REQUESTS; done += BATCHES[i]) {
        if (isClient) {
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

package io.mirrorctl.nbd.client;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.base.Ticker;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.nbd.Certificates;
import io.mirrorctl.nbd.NbdProtocolConstants;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.client.RequestBatchWriter.Outgoing;
import io.mirrorctl.nbd.client.RequestBatchWriter.Result;
import io.mirrorctl.net.BlockingByteStream;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.net.PeerSocket;
import io.mirrorctl.net.TlsContexts;
import io.mirrorctl.net.TlsStream;
import java.net.StandardProtocolFamily;
import java.net.UnixDomainSocketAddress;
import java.nio.ByteBuffer;
import java.nio.channels.ServerSocketChannel;
import java.nio.file.Path;
import java.util.ArrayDeque;
import java.util.Optional;
import java.util.concurrent.Executors;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLEngine;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

@Tag("slow")
@Timeout(TestTimeout.SECONDS)
class RequestBatchWriterTest {
  private static final int LENGTH = 4096;

  @TempDir Path directory;

  @Test
  void dataBufferedByTlsIsSentWithoutAFurtherRequest() throws Exception {
    var certificates = new Certificates(directory.resolve("pki"), "localhost");
    SSLContext context =
        TlsContexts.server(
            certificates.file("server-cert.pem"),
            certificates.file("server-key.pem"),
            Optional.empty());
    SSLEngine engine = context.createSSLEngine();
    engine.setUseClientMode(false);
    Path address = directory.resolve("socket");
    Deadline deadline = Deadline.in(TestTimeout.AFTER, Ticker.systemTicker());
    try (var listener = ServerSocketChannel.open(StandardProtocolFamily.UNIX);
        var threads = Executors.newVirtualThreadPerTaskExecutor()) {
      listener.bind(UnixDomainSocketAddress.of(address));
      ClientSocket socket = ClientSocket.connect(new Endpoint.Unix(address), deadline);
      var line = new PeerSocket(listener.accept(), Ticker.systemTicker());
      var accepting = threads.submit(() -> TlsStream.accept(line, context, engine));
      NbdUri uri = NbdUri.parse("nbds+unix:///vol?socket=" + address);
      socket.startTls(HandshakeOptionChannel.engine(certificates.trusting(), uri), deadline);
      BlockingByteStream server = accepting.get();

      var stream = new RequestBatchWriter();
      var requests = new ArrayDeque<Outgoing>();
      int sent = 0;
      do {
        ByteBuffer data = ByteBuffer.allocate(LENGTH);
        requests.add(new Outgoing(NbdRequest.write(0, data, false, null), sent++));
      } while (stream.send(socket, requests::poll, 2) == Result.ALL_SENT);

      var counting = threads.submit(() -> count(server));
      while (stream.send(socket, requests::poll, 2) != Result.ALL_SENT) {
        socket.awaitWritable(deadline, "sending the rest");
      }
      // Consume pending TLS messages, because unread data would reset the connection.
      socket.read(ByteBuffer.allocate(1));
      socket.abort();
      assertThat(counting.get())
          .isEqualTo(sent * (long) (NbdProtocolConstants.REQUEST_BYTES + LENGTH));
      server.abort();
    }
  }

  private static long count(BlockingByteStream from) throws Exception {
    ByteBuffer into = ByteBuffer.allocate(64 << 10);
    long all = 0;
    for (int count = 0; count >= 0; count = from.read(into.clear())) {
      all += count;
    }
    return all;
  }
}

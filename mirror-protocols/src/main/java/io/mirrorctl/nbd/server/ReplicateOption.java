package io.mirrorctl.nbd.server;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.common.base.Ascii;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.nbd.NbdProtocolConstants;
import io.mirrorctl.nbd.ReplicaService;
import io.mirrorctl.net.BlockingByteStream;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.locks.ReentrantLock;

/**
 * The server side of one option {@code OPT_REPLICATE}.
 *
 * <p>Threading: another thread executes the request, so that the server can stop without waiting
 * for a snapshot. The thread of the handshake sends the keep-alives.
 */
final class ReplicateOption {

  private static final Duration KEEP_ALIVE_INTERVAL = Duration.ofSeconds(2);

  /** A peer that reads less than this within the timeout for stalls is disconnected. */
  private static final int SLICE_BYTES = 64 << 10;

  private static final int MAX_REFUSAL_LENGTH = 1000;

  private final BlockingByteStream transport;
  private final Runnable onProgress;
  private final ReentrantLock writing = new ReentrantLock();
  private boolean hasEnded;

  /** Creates the handler, whose callback extends the deadline of the connection. */
  ReplicateOption(BlockingByteStream transport, Runnable onProgress) {
    this.transport = transport;
    this.onProgress = onProgress;
  }

  void handle(NbdServerContext server, PeerAccess access, byte[] request)
      throws IOException, InterruptedException {
    Optional<ReplicaService> service = server.exports().replicas();
    Optional<UUID> array = access.replicatedArray();
    if (service.isEmpty() || array.isEmpty()) {
      refuse("this certificate is not that of a grant");
      return;
    }
    CompletableFuture<byte[]> result =
        Await.start(
            server.env()::ioWhenPossible,
            () ->
                service
                    .get()
                    .serve(
                        array.get(),
                        request,
                        batch -> send(NbdProtocolConstants.REP_BATCH, batch)));
    while (!Await.completesWithin(result, KEEP_ALIVE_INTERVAL)) {
      send(NbdProtocolConstants.REP_BATCH, new byte[0]);
    }
    try {
      send(NbdProtocolConstants.REP_RESULT, Await.join(result));
    } catch (IOException e) {
      refuse(Ascii.truncate(String.valueOf(e.getMessage()), MAX_REFUSAL_LENGTH, "..."));
    }
  }

  private void refuse(String reason) throws IOException {
    send(NbdProtocolConstants.REP_ERR_POLICY, reason.getBytes(UTF_8));
  }

  private void send(int type, byte[] data) throws IOException {
    writing.lock();
    try {
      if (hasEnded) {
        throw new IOException("the connection of the replica has ended");
      }
      hasEnded = true; // Nothing may follow a partial reply.
      ByteBuffer reply =
          new NbdOptionReplyWriter(NbdProtocolConstants.OPT_REPLICATE).reply(type, data);
      for (int at = 0; at < reply.limit(); at += SLICE_BYTES) {
        transport.write(reply.slice(at, Math.min(SLICE_BYTES, reply.limit() - at)));
        onProgress.run();
      }
      hasEnded = type != NbdProtocolConstants.REP_BATCH;
    } finally {
      writing.unlock();
    }
  }
}

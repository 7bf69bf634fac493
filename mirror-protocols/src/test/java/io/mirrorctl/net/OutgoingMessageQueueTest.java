package io.mirrorctl.net;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import com.google.common.base.Ticker;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.AlignedBuffers;
import java.io.IOException;
import java.net.StandardProtocolFamily;
import java.net.UnixDomainSocketAddress;
import java.nio.ByteBuffer;
import java.nio.channels.ServerSocketChannel;
import java.nio.channels.SocketChannel;
import java.nio.file.Path;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

@Timeout(TestTimeout.SECONDS)
class OutgoingMessageQueueTest {
  private static final ByteBuffer UNENCODABLE = ByteBuffer.allocate(1);

  @TempDir private Path directory;

  private final AtomicInteger broken = new AtomicInteger();
  private final BlockingQueue<ByteBuffer> released = new LinkedBlockingQueue<>();
  private final BlockingQueue<Runnable> handedOver = new LinkedBlockingQueue<>();
  private volatile Runnable afterRelease = () -> {};
  private SocketChannel peer;
  private PeerSocket socket;
  private PassThroughEncoder batch;
  private OutgoingMessageQueue<ByteBuffer> outbox;

  @BeforeEach
  void connect() throws IOException {
    UnixDomainSocketAddress address = UnixDomainSocketAddress.of(directory.resolve("socket"));
    try (var listener = ServerSocketChannel.open(StandardProtocolFamily.UNIX)) {
      listener.bind(address);
      peer = SocketChannel.open(address);
      socket = new PeerSocket(listener.accept(), Ticker.systemTicker());
    }
    batch = new PassThroughEncoder();
    outbox =
        new OutgoingMessageQueue<>(
            BlockingByteStream.plain(socket),
            batch,
            handedOver::add,
            new OutgoingMessageQueue.SendListener<>() {
              @Override
              public void onSendFinished(ByteBuffer reply) {
                released.add(reply);
                afterRelease.run();
              }

              @Override
              public void onWriteProgress(long bytes) {}

              @Override
              public void onSendFailed(IOException cause) {
                broken.incrementAndGet();
              }
            });
  }

  @AfterEach
  void close() throws IOException {
    socket.abort();
    peer.close();
    batch.close();
  }

  /** An encoder that sends each reply's bytes unchanged. */
  private static final class PassThroughEncoder
      implements OutgoingMessageQueue.BatchEncoder<ByteBuffer> {
    private final GatheringWriteBuffer out = new GatheringWriteBuffer(AlignedBuffers.shared());

    @Override
    public boolean hasRoom() {
      return out.hasRoom(0, 1);
    }

    @Override
    public void add(ByteBuffer reply) {
      if (reply.capacity() == UNENCODABLE.capacity()) {
        throw new OutOfMemoryError("no memory to encode it");
      }
      out.addData(reply);
    }

    @Override
    public long bytes() {
      return out.bytes();
    }

    @Override
    public boolean writeTo(BlockingByteStream transport, boolean mayWait) throws IOException {
      return out.writeTo(transport, mayWait);
    }

    @Override
    public void clear() {
      out.clear();
    }

    @Override
    public void close() {
      out.close();
    }
  }

  private static ByteBuffer reply() {
    return ByteBuffer.allocateDirect(16);
  }

  /**
   * Other threads keep adding replies while the caller writes. The caller must still return,
   * because it has other connections to serve.
   */
  @Test
  void aNonBlockingSenderReturnsWhileRepliesKeepArriving() {
    int all = 100; // The socket buffers this many replies even if the peer does not read.
    var added = new AtomicInteger();
    afterRelease =
        () -> {
          if (added.incrementAndGet() < all) {
            outbox.add(reply());
          }
        };
    outbox.add(reply());
    outbox.sendWithoutWaiting();
    assertThat(released).hasSizeLessThan(all);
    handedOver.remove().run();
    assertThat(released).hasSize(all);
    assertThat(handedOver).isEmpty();
  }

  @Test
  void aLongReplyIsSentByAThreadThatMayBlock() throws Exception {
    ByteBuffer data = ByteBuffer.allocateDirect(8 << 20);
    outbox.add(data);
    outbox.sendWithoutWaiting();
    assertThat(data.position()).isZero();
    var writer = Thread.ofPlatform().start(handedOver.remove());
    ByteBuffer all = ByteBuffer.allocate(data.limit());
    while (all.hasRemaining()) {
      assertThat(peer.read(all)).isPositive();
    }
    writer.join();
    assertThat(released).hasSize(1);
  }

  /**
   * Encoding can fail, for example for lack of memory. A reply that is never sent would keep its
   * session open forever.
   */
  @Test
  void anEncodingFailureClosesTheConnectionWithoutLeaks() {
    outbox.send(UNENCODABLE);
    outbox.send(reply());
    outbox.add(reply());
    outbox.sendWithoutWaiting();
    await().until(() -> released.size() == 3);
    assertThat(broken).hasPositiveValue();
  }
}

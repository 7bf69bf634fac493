package io.mirrorctl.net;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.lang.reflect.Field;
import java.net.StandardProtocolFamily;
import java.net.UnixDomainSocketAddress;
import java.nio.channels.ServerSocketChannel;
import java.nio.channels.SocketChannel;
import java.nio.file.Path;
import java.time.Duration;
import java.util.concurrent.locks.ReentrantLock;
import org.awaitility.Awaitility;
import org.jspecify.annotations.Nullable;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

@Timeout(TestTimeout.SECONDS)
class RequestDispatcherTest {
  private static final String NOTICE = "notice";

  @TempDir private Path directory;

  private final Requests requests = new Requests();
  private SocketChannel peer;
  private PeerSocket socket;
  private RequestDispatcher<String, String> dispatcher;

  @BeforeEach
  void connect() throws IOException {
    UnixDomainSocketAddress address = UnixDomainSocketAddress.of(directory.resolve("socket"));
    Env env = Env.system();
    try (var listener = ServerSocketChannel.open(StandardProtocolFamily.UNIX)) {
      listener.bind(address);
      peer = SocketChannel.open(address);
      socket = new PeerSocket(listener.accept(), env.ticker());
    }
    dispatcher =
        new RequestDispatcher<>(
            "test",
            BlockingByteStream.plain(socket),
            requests,
            new DiscardingEncoder(),
            new ServerConnectionSettings(
                env,
                new ConnectionWatchdog(env),
                new ResourceUsageLimiter(1),
                32,
                Duration.ofMinutes(1)),
            () -> {});
  }

  @AfterEach
  void close() throws IOException {
    dispatcher.abandon();
    socket.abort();
    peer.close();
  }

  /**
   * Otherwise, a client with many requests in flight would be served by a single thread after each
   * ping.
   */
  @Test
  void anUnsolicitedMessageCompletesNoRequest() {
    while (!dispatcher.next().unpipelined()) {
      dispatcher.complete("answer");
    }
    dispatcher.send(NOTICE);
    assertThat(dispatcher.next().unpipelined()).as("while another request is in flight").isFalse();
  }

  @Test
  void anUnanswerableRequestEndsTheExchange() throws InterruptedException {
    requests.begin = false;
    dispatcher.serve();
    dispatcher.awaitTermination();
    assertThat(dispatcher.isAborted()).isTrue();
  }

  /**
   * A disk server admits the next writer as soon as a connection has ended, so a write that is
   * still in flight could overwrite that writer's data.
   */
  @Test
  void aDelayedCompletionDoesNotEndAConnectionThatHasALaterRequest() throws Exception {
    var _ = dispatcher.next();
    // After a wait, a completion signals under the counter's lock, which lets this test delay it.
    assertThat(dispatcher.awaitTermination(0)).isFalse();
    var lock = (ReentrantLock) field(field(dispatcher, "inFlight"), "lock");
    Thread completion;
    lock.lock();
    try {
      completion = Thread.ofPlatform().start(() -> dispatcher.onSendFinished("answer"));
      Awaitility.await().atMost(TestTimeout.AFTER).until(lock::hasQueuedThreads);
      var _ = dispatcher.next();
      dispatcher.onTerminated();
    } finally {
      lock.unlock();
    }
    completion.join();

    assertThat(dispatcher.awaitTermination(Duration.ofMillis(300).toNanos()))
        .as("ended early")
        .isFalse();
    dispatcher.onSendFinished("answer");
    assertThat(dispatcher.awaitTermination(TestTimeout.AFTER.toNanos())).isTrue();
  }

  private static Object field(Object owner, String name) throws ReflectiveOperationException {
    Field field = owner.getClass().getDeclaredField(name);
    field.setAccessible(true);
    return field.get(owner);
  }

  /** An endless stream of requests, each of which starts immediately. */
  private static final class Requests implements RequestDispatcher.Protocol<String, String> {
    private boolean begin = true;

    @Override
    public String protocolName() {
      return "test";
    }

    @Override
    public String next() {
      return "request";
    }

    @Override
    public @Nullable String tryNext() {
      return null;
    }

    @Override
    public boolean hasBufferedInput() {
      return false;
    }

    @Override
    public boolean isStalled(long now) {
      return false;
    }

    @Override
    public boolean isDisconnect(String request) {
      return false;
    }

    @Override
    public void onReceived(String request) {}

    @Override
    public void discard(String request) {}

    @Override
    public String rejectForShutdown(String request) {
      return request;
    }

    @Override
    public boolean start(String request, Batch batch) {
      return begin;
    }

    @Override
    public String executeRequest(String request) {
      throw new AssertionError("a fault of the protocol");
    }

    @Override
    public RequestDispatcher.ReplyTarget releaseReply(String reply) {
      return reply.equals(NOTICE)
          ? RequestDispatcher.ReplyTarget.NOTHING
          : RequestDispatcher.ReplyTarget.REQUEST;
    }
  }

  /** An encoder that accepts all replies and sends none. */
  private static final class DiscardingEncoder
      implements OutgoingMessageQueue.BatchEncoder<String> {
    @Override
    public boolean hasRoom() {
      return true;
    }

    @Override
    public void add(String reply) {}

    @Override
    public long bytes() {
      return 0;
    }

    @Override
    public boolean writeTo(BlockingByteStream transport, boolean mayWait) {
      return true;
    }

    @Override
    public void clear() {}

    @Override
    public void close() {}
  }
}

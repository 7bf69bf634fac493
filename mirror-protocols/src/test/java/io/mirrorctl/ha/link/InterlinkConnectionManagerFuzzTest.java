package io.mirrorctl.ha.link;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.base.Ticker;
import io.mirrorctl.core.env.DualClockTimestamp;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.fuzz.FuzzTests;
import io.mirrorctl.ha.ScsiCommandForwarder;
import io.mirrorctl.ha.link.InterlinkHandshake.Hello;
import io.mirrorctl.ha.link.PeerAccessibleBuffer.Access;
import io.mirrorctl.ha.link.PeerAccessibleBuffer.Region;
import io.mirrorctl.net.BlockingByteStream;
import io.mirrorctl.net.ConnectionInputBuffer;
import io.mirrorctl.net.PeerSocket;
import io.mirrorctl.net.ProtocolViolation;
import java.io.IOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.nio.channels.ServerSocketChannel;
import java.nio.channels.SocketChannel;
import java.time.InstantSource;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.stream.Stream;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.TestFactory;

/** Fuzzes the data that the other head sends. */
@Tag("slow")
class InterlinkConnectionManagerFuzzTest {
  private static final int LENGTH = 100;

  @TestFactory
  Stream<DynamicTest> whateverComesIsUnderstoodWholeOrRefused() {
    return FuzzTests.of(InterlinkConnectionManagerFuzzTest.class);
  }

  static void interlinkFrame(byte[] input) {
    if (input.length < InterlinkFrameHeader.HEADER_BYTES) {
      return;
    }
    ByteBuffer in = ByteBuffer.wrap(input).order(ByteOrder.LITTLE_ENDIAN);
    try {
      InterlinkFrameHeader frame = InterlinkFrameHeader.read(in);
      assertThat(frame.length())
          .isBetween(0, InterlinkFrameHeader.MAX_BYTES - InterlinkFrameHeader.HEADER_BYTES);
      ByteBuffer again =
          ByteBuffer.allocate(InterlinkFrameHeader.HEADER_BYTES).order(ByteOrder.LITTLE_ENDIAN);
      frame.write(again);
      assertThat(again.flip())
          .isEqualTo(ByteBuffer.wrap(input, 0, InterlinkFrameHeader.HEADER_BYTES));
    } catch (ProtocolViolation e) {
      assertThat(e.getMessage()).isNotBlank();
    }
  }

  static void interlinkHello(byte[] input) {
    try {
      Hello hello = Hello.decode(input);
      assertThat(hello.encode()).isEqualTo(input);
      assertThat(Hello.of(TestHead.peer(1), TestHead.TERMS).firstDifference(hello).toString())
          .doesNotContain("\n");
    } catch (ProtocolViolation e) {
      assertThat(e.getMessage()).isNotBlank();
    }
  }

  /**
   * Treats the input as everything that the other head sends on a connection. On that connection,
   * buffer 0 is lent for reading, buffer 1 is lent for writing, and a push and a pull are in
   * flight.
   */
  static void interlinkSays(byte[] input) throws Exception {
    try (ServerSocketChannel serverSocket = ServerSocketChannel.open()) {
      serverSocket.bind(new InetSocketAddress(InetAddress.getLoopbackAddress(), 0));
      try (SocketChannel there = SocketChannel.open(serverSocket.getLocalAddress())) {
        listen(serverSocket.accept(), there, input);
      }
    }
  }

  private static void listen(SocketChannel socket, SocketChannel there, byte[] input)
      throws IOException, InterruptedException {
    var ticker = Ticker.systemTicker();
    BlockingByteStream transport = BlockingByteStream.plain(new PeerSocket(socket, ticker));
    ByteBuffer memory =
        ByteBuffer.allocate(2 * InterlinkFrameHeader.MAX_BYTES).order(ByteOrder.LITTLE_ENDIAN);
    List<String> events = new CopyOnWriteArrayList<>();
    var session =
        new InterlinkSession(
            Env.system(),
            transport,
            new ConnectionInputBuffer(transport, memory),
            TestHead.peer(2),
            new RecordingListener(events),
            DualClockTimestamp.now(ticker, InstantSource.system()),
            true);
    ByteBuffer read = ByteBuffer.allocate(LENGTH);
    assertThat(session.lend(read, Access.READ)).isNotNull();
    assertThat(session.lend(ByteBuffer.allocate(LENGTH), Access.WRITE)).isNotNull();
    var place = new Region(3, 1, 0, LENGTH);
    session.push(ByteBuffer.allocate(LENGTH), place, _ -> events.add("pushed"));
    session.pull(place, ByteBuffer.allocate(LENGTH), _ -> events.add("pulled"));

    Thread reader = Thread.ofVirtual().start(session::run);
    send(there, input);
    reader.join();

    assertThat(session.reason()).isNotBlank().doesNotContain("Exception", "Error");
    assertThat(events).startsWith("up").endsWith("down").containsOnlyOnce("pushed", "pulled", "up");
    assertThat(read).isEqualTo(ByteBuffer.allocate(LENGTH));
  }

  private static void send(SocketChannel there, byte[] input) {
    try {
      there.write(ByteBuffer.wrap(input));
      there.shutdownOutput();
      ByteBuffer answers = ByteBuffer.allocate(1 << 16);
      while (there.read(answers.clear()) >= 0) {}
    } catch (IOException e) {
      // The connection was closed before all input was sent, which is allowed.
    }
  }

  /** A listener that serves no target, so all commands are refused. */
  private record RecordingListener(List<String> events, ScsiCommandForwarder proxy)
      implements InterlinkMessageListener {
    RecordingListener(List<String> events) {
      this(events, new ScsiCommandForwarder(_ -> Optional.empty(), Env.system()));
    }

    @Override
    public void onConnected(InterlinkSession link) {
      events.add("up");
      proxy.onConnected(link);
    }

    @Override
    public void onMessage(InterlinkSession link, long id, ByteBuffer message)
        throws ProtocolViolation {
      assertThat(message.remaining()).isGreaterThanOrEqualTo(InterlinkFrameHeader.MESSAGE_BYTES);
      events.add("message");
      proxy.onMessage(link, id, message);
    }

    @Override
    public void onDisconnected(InterlinkSession link, String why) {
      proxy.onDisconnected(link, why);
      events.add("down");
    }
  }
}

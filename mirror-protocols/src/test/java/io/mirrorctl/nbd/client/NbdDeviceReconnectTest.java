package io.mirrorctl.nbd.client;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatExceptionOfType;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.BlockSizes;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.DeviceFeature;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.nbd.NbdProtocolConstants;
import java.io.Closeable;
import java.io.IOException;
import java.net.StandardProtocolFamily;
import java.net.UnixDomainSocketAddress;
import java.nio.ByteBuffer;
import java.nio.channels.ServerSocketChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.Random;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.Test;

/** Tests what happens to requests when connections are lost, slow, re-established or closed. */
class NbdDeviceReconnectTest extends FakeServerSetup {
  private static final NbdClientConfig DEFAULT = NbdClientConfig.DEFAULT;

  private static NbdClientConfig retrying(long millis) {
    return DEFAULT.withRetryLimit(Duration.ofMillis(millis));
  }

  // ---- lost and re-established connections

  @Test
  void requestsInFlightAreResentTransparently() throws Exception {
    connect();
    writeDurably(3, 5);
    Gate gate = new Gate(4, _ -> true);
    server.script = gate;
    Future<Integer> reading = start(() -> read(3));
    Future<Void> writing = startWriting(1, 7);
    Future<?> flushing =
        start(() -> {
          device.flush();
          return null;
        });
    Future<?> zeroing =
        start(() -> {
          device.writeZeroes(2 * BLOCK, BLOCK, WriteOption.NONE);
          return null;
        });
    gate.awaitReached();
    server.script = (_, _) -> false;
    server.dropConnections();
    assertThat(reading.get()).isEqualTo(5);
    writing.get();
    flushing.get();
    zeroing.get();
    assertThat(device.status())
        .isEqualTo(new NbdStatus(NbdStatus.Connection.CONNECTED, "", false, 1));
    assertThat(read(1)).isEqualTo(7);
  }

  @Test
  void requestsWaitForAnUnreachableServer() throws Exception {
    connect();
    server.crash();
    awaitConnection(NbdStatus.Connection.RECONNECTING);
    Future<Void> writing = startWriting(1, 7);
    Thread.sleep(100);
    assertThat(writing.isDone()).isFalse();
    server.start();
    writing.get();
    assertThat(read(1)).isEqualTo(7);
  }

  @Test
  void beyondTheLimitRequestsFailUntilTheServerIsBack() throws Exception {
    connect(retrying(150));
    Gate gate = Gate.forOne(NbdProtocolConstants.CMD_READ);
    server.script = gate;
    Future<Integer> reading = start(() -> read(1));
    gate.awaitReached();
    server.crash();
    Future<Integer> later = start(() -> read(2));
    assertFutureFails(reading, IoFailure.GONE, "no working connection");
    assertFutureFails(later, IoFailure.GONE, "no working connection");
    assertFails(IoFailure.GONE, () -> read(1));
    assertFails(IoFailure.GONE, () -> device.flush());
    assertThat(device.status().connection()).isEqualTo(NbdStatus.Connection.GONE);
    assertThat(device.status().lastError()).contains("cannot connect");
    server.script = (_, _) -> false;
    server.start();
    awaitConnection(NbdStatus.Connection.CONNECTED);
    assertThat(read(1)).isZero();
  }

  @Test
  void withoutRetryALostConnectionFailsRequestsImmediately() throws Exception {
    connect(retrying(0));
    server.crash();
    awaitConnection(NbdStatus.Connection.GONE);
    assertFails(IoFailure.GONE, () -> read(1));
  }

  @Test
  void aRequestThatKillsEveryConnectionFailsAndTheOthersContinue() throws Exception {
    connect(retrying(300));
    AtomicInteger reads = new AtomicInteger();
    server.script =
        (request, _) -> {
          if (request.offset() == 13 * BLOCK) {
            int before = reads.get();
            // Ensure that each connection serves at least one request.
            while (reads.get() == before) {
              Thread.sleep(1);
            }
            server.dropConnections();
            return true;
          }
          return false;
        };
    AtomicBoolean over = new AtomicBoolean();
    List<Future<Void>> others = new ArrayList<>();
    for (int i = 0; i < 3; i++) {
      others.add(
          start(() -> {
            while (!over.get()) {
              try {
                read(1);
                reads.incrementAndGet();
              } catch (DeviceException e) {
                // Requests that wait together with the poison request fail with it.
                assertThat(e.failure()).isEqualTo(IoFailure.GONE);
              }
            }
            return null;
          }));
    }
    Future<Integer> poison = start(() -> read(13));
    assertFutureFails(poison, IoFailure.GONE, "no working connection");
    int before = reads.get();
    Awaitility.await().until(() -> reads.get() > before + 10);
    over.set(true);
    for (Future<Void> other : others) {
      other.get();
    }
  }

  @Test
  void requestsAlsoWaitForAServerThatShutsDownCleanly() throws Exception {
    connect();
    AtomicInteger refusals = new AtomicInteger();
    server.script =
        (request, out) -> {
          if (refusals.getAndIncrement() < 3) {
            out.error(request, NbdProtocolConstants.ESHUTDOWN, "going down");
            return true;
          }
          return false;
        };
    write(1, 7);
    assertThat(read(1)).isEqualTo(7);
    assertThat(device.status().reconnects()).isEqualTo(3);
    assertThat(server.disconnects()).isEqualTo(3);
  }

  @Test
  void anInvalidReplyDropsTheConnectionAndTheRequestIsResent() throws Exception {
    connect();
    writeDurably(1, 7);
    AtomicInteger lies = new AtomicInteger();
    server.script =
        (request, out) -> {
          if (request.command() == NbdProtocolConstants.CMD_READ && lies.getAndIncrement() < 2) {
            out.chunk(request, true, NbdProtocolConstants.REPLY_TYPE_NONE, new byte[0]);
            return true;
          }
          return false;
        };
    assertThat(read(1)).isEqualTo(7);
    assertThat(device.status().reconnects()).isEqualTo(2);
  }

  @Test
  void aPartialReplyIsDiscardedWithItsConnection() throws Exception {
    connect();
    device.write(0, ByteBuffer.allocate(2 * BLOCK).put(0, (byte) 1), WriteOption.ONLY_DURABLE);
    AtomicInteger asked = new AtomicInteger();
    server.script =
        (request, out) -> {
          if (asked.getAndIncrement() % 2 != 0) {
            return false;
          }
          // Send the first chunk of the correct reply, followed by an error chunk that is not final
          // either.
          byte[] honest = out.correctReply(server, request);
          int first =
              NbdProtocolConstants.STRUCTURED_REPLY_BYTES + ByteBuffer.wrap(honest).getInt(16);
          out.raw(ByteBuffer.wrap(honest.clone(), 0, first).putShort(4, (short) 0).array(), first);
          byte[] error = ByteBuffer.allocate(6).putInt(NbdProtocolConstants.EIO).array();
          out.chunk(request, false, NbdProtocolConstants.REPLY_TYPE_ERROR, error);
          server.dropConnections();
          return true;
        };
    ByteBuffer into = ByteBuffer.allocate(2 * BLOCK);
    device.read(0, into);
    assertThat(into.get(0)).isEqualTo((byte) 1);
    assertThat(device.extents(0, 2 * BLOCK)).hasSize(1);
    assertThat(device.status().reconnects()).isEqualTo(2);
  }

  @Test
  void aReplyToAWriteThatIsNotFullySentIsRejected() throws Exception {
    connect(retrying(100));
    server.close();
    try (var _ = new EagerServer(dir, server)) {
      Awaitility.await().until(() -> device.status().reconnects() > 0);
      ByteBuffer large = ByteBuffer.allocateDirect(4 << 20);
      assertThatExceptionOfType(DeviceException.class)
          .isThrownBy(() -> device.write(0, large, WriteOption.NONE))
          .withMessageContaining("that has not been fully sent");
    }
  }

  /**
   * A server that negotiates like the fake server, but acknowledges each write as soon as it has
   * received the header.
   */
  private static final class EagerServer implements Closeable {
    private final ServerSocketChannel listener;

    private EagerServer(Path dir, FakeServer like) throws IOException {
      Path socket = dir.resolve("fake.sock");
      Files.deleteIfExists(socket);
      listener =
          ServerSocketChannel.open(StandardProtocolFamily.UNIX)
              .bind(UnixDomainSocketAddress.of(socket));
      Thread.ofPlatform().daemon().start(() -> serve(like));
    }

    private void serve(FakeServer like) {
      while (true) {
        try (var connection = listener.accept()) {
          like.greetAndAnswerEagerly(connection);
        } catch (IOException e) {
          if (!listener.isOpen()) {
            return;
          }
        }
      }
    }

    @Override
    public void close() throws IOException {
      listener.close();
    }
  }

  // ---- unresponsive and slow servers

  @Test
  void aServerThatNeverAnswersTimesOut() throws Exception {
    connect(retrying(100).withTimeouts(Duration.ofSeconds(5), Duration.ofMillis(150)));
    // Wait long enough for the reader thread to go idle.
    Thread.sleep(150);
    server.script = (_, _) -> true;
    assertFails(IoFailure.TIMEOUT, () -> read(1));
    server.script = (_, _) -> false;
    // A busy machine may occasionally cause a timeout.
    Awaitility.await().ignoreExceptions().until(() -> read(1) == 0);
  }

  @Test
  void aServerThatFallsSilentWithUnflushedWritesIsALoss() throws Exception {
    connect(DEFAULT.withTimeouts(Duration.ofSeconds(5), Duration.ofMillis(100)));
    write(1, 7);
    server.script = (_, _) -> true;
    assertFails(IoFailure.VOLATILE_LOSS, () -> read(1));
  }

  @Test
  void aSlowServerIsNotSentMoreThanAWindowAtATime() throws Exception {
    connect();
    AtomicInteger running = new AtomicInteger();
    AtomicInteger most = new AtomicInteger();
    server.script =
        (_, _) -> {
          most.accumulateAndGet(running.incrementAndGet(), Math::max);
          Thread.sleep(30);
          running.decrementAndGet();
          return false;
        };
    List<Future<Integer>> reads = new ArrayList<>();
    for (int i = 0; i < 600; i++) {
      long block = i;
      reads.add(start(() -> read(block)));
    }
    for (Future<Integer> read : reads) {
      assertThat(read.get()).isZero();
    }
    assertThat(most.get()).as("at a time").isBetween(2, InFlightRequestTable.SLOTS);
    assertThat(device.status().reconnects()).isZero();
  }

  // ---- exports that have changed after a reconnect

  @Test
  void anExportThatReturnsWithAnotherSizeIsRejected() throws Exception {
    connect();
    server.crash();
    server.size = SIZE / 2;
    server.start();
    awaitConnection(NbdStatus.Connection.GONE);
    assertThatExceptionOfType(DeviceException.class)
        .isThrownBy(() -> read(1))
        .withMessageContaining("now has %d bytes instead of %d".formatted(SIZE / 2, SIZE))
        .satisfies(e -> assertThat(e.failure()).isEqualTo(IoFailure.GONE));
    server.size = SIZE;
    awaitConnection(NbdStatus.Connection.CONNECTED);
    assertThat(read(1)).isZero();
  }

  @Test
  void anExportThatReturnsWithFewerFeaturesIsRejected() throws Exception {
    int flags = FakeServer.ALL_FLAGS | NbdProtocolConstants.FLAG_CAN_MULTI_CONN;
    int[] without = {
      NbdProtocolConstants.FLAG_SEND_FUA,
      NbdProtocolConstants.FLAG_SEND_TRIM,
      NbdProtocolConstants.FLAG_SEND_WRITE_ZEROES,
      NbdProtocolConstants.FLAG_SEND_FAST_ZERO,
      NbdProtocolConstants.FLAG_CAN_MULTI_CONN
    };
    BlockSizes usual = new BlockSizes(512, 4096, 1 << 20);
    NegotiatedExport before = export(flags, usual, true);
    assertThat(before.incompatibilityWith(before)).isEmpty();
    for (int flag : without) {
      NegotiatedExport now = export(flags & ~flag, usual, true);
      assertThat(before.incompatibilityWith(now)).isPresent();
      assertThat(now.incompatibilityWith(before)).isEmpty();
    }
    assertThat(
            before.incompatibilityWith(
                export(flags | NbdProtocolConstants.FLAG_READ_ONLY, usual, true)))
        .hasValueSatisfying(why -> assertThat(why).contains("read-only"));
    for (BlockSizes sizes :
        List.of(new BlockSizes(4096, 4096, 1 << 20), new BlockSizes(512, 4096, 1 << 19))) {
      assertThat(before.incompatibilityWith(export(flags, sizes, true)))
          .hasValueSatisfying(why -> assertThat(why).contains("requests of"));
    }
    assertThat(before.incompatibilityWith(export(flags, usual, false)))
        .hasValueSatisfying(why -> assertThat(why).contains("base:allocation"));
  }

  /**
   * Creates an export.
   *
   * @param chunks whether the server supports structured replies and block status requests
   */
  private static NegotiatedExport export(int flags, BlockSizes sizes, boolean chunks) {
    OptionalInt context = chunks ? OptionalInt.of(1) : OptionalInt.empty();
    return new NegotiatedExport(SIZE, flags, sizes, chunks, context, "", Optional.empty(), false);
  }

  @Test
  void requestsThatWaitFailWhenTheExportComesBackWithoutAFeature() throws Exception {
    connect();
    Gate gate = Gate.forOne(NbdProtocolConstants.CMD_READ);
    server.script = gate;
    Future<Integer> reading = start(() -> read(1));
    gate.awaitReached();
    server.flags = FakeServer.ALL_FLAGS & ~NbdProtocolConstants.FLAG_SEND_FUA;
    server.dropConnections();
    assertFutureFails(reading, IoFailure.GONE, "no longer offers durable writes (FUA)");
  }

  // ---- several connections

  @Test
  void severalConnectionsAreUsedWhereTheServerAllowsThem() throws Exception {
    server.flags = FakeServer.ALL_FLAGS | NbdProtocolConstants.FLAG_CAN_MULTI_CONN;
    connect(DEFAULT.withConnections(3));
    assertThat(device.features()).contains(DeviceFeature.SHARED_FLUSH);
    assertThat(server.accepted()).isEqualTo(3);
    device.close();
    server.flags = FakeServer.ALL_FLAGS;
    connect(DEFAULT.withConnections(3));
    assertThat(device.features()).doesNotContain(DeviceFeature.SHARED_FLUSH);
    assertThat(server.accepted()).isEqualTo(4);
  }

  @Test
  void aServerThatAllowsFewerConnectionsIsAccepted() throws Exception {
    server.flags = FakeServer.ALL_FLAGS | NbdProtocolConstants.FLAG_CAN_MULTI_CONN;
    server.maxConnections = 2;
    connect(DEFAULT.withConnections(4));
    write(1, 7);
    assertThat(read(1)).isEqualTo(7);
    assertThat(server.accepted()).isEqualTo(2);
  }

  @Test
  void theLossOfOneConnectionIsTheLossOfAll() throws Exception {
    server.flags = FakeServer.ALL_FLAGS | NbdProtocolConstants.FLAG_CAN_MULTI_CONN;
    connect(DEFAULT.withConnections(3).withTimeouts(Duration.ofSeconds(10), Duration.ofHours(1)));
    Gate gate = new Gate(6, _ -> true);
    server.script = gate;
    List<Future<Integer>> reads = new ArrayList<>();
    for (int i = 0; i < 6; i++) {
      reads.add(start(() -> read(1)));
    }
    gate.awaitReached();
    server.script = (_, _) -> false;
    server.dropOneConnection();
    for (Future<Integer> read : reads) {
      assertThat(read.get(TestTimeout.SECONDS, TimeUnit.SECONDS)).isZero();
    }
    assertThat(server.accepted()).isEqualTo(6);
    assertThat(device.status().reconnects()).isEqualTo(1);
  }

  @Test
  void aFlushOnOneConnectionCoversTheWritesOfAll() throws Exception {
    server.flags = FakeServer.ALL_FLAGS | NbdProtocolConstants.FLAG_CAN_MULTI_CONN;
    connect(DEFAULT.withConnections(3));
    List<Future<Void>> writes = new ArrayList<>();
    for (int block = 0; block < 30; block++) {
      writes.add(startWriting(block, 9));
    }
    for (Future<Void> write : writes) {
      write.get();
    }
    device.flush();
    server.crashAndRestart(new Random(1));
    for (int block = 0; block < 30; block++) {
      assertThat(read(block)).isEqualTo(9);
    }
  }
}

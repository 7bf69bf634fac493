package io.mirrorctl.ha.link;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import com.google.common.util.concurrent.Uninterruptibles;
import io.mirrorctl.dlm.zookeeper.TcpProxy;
import io.mirrorctl.ha.link.PeerAccessibleBuffer.Access;
import io.mirrorctl.ha.link.PeerAccessibleBuffer.Region;
import io.mirrorctl.nbd.Certificates;
import io.mirrorctl.net.Endpoint;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Optional;
import java.util.Queue;
import java.util.Random;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.IntStream;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests two heads that connect to each other. */
class InterlinkConnectionManagerTest {
  @TempDir static Path dir;
  private static Certificates certificates;

  private TestHead first;
  private TestHead second;
  private TcpProxy wire;

  @BeforeAll
  static void makeCertificates() throws Exception {
    certificates = new Certificates(dir, "n1");
    certificates.sign("n1", "ec", "DNS:n1");
    certificates.sign("n2", "ec", "DNS:n2");
  }

  @BeforeEach
  void start() throws IOException {
    first = new TestHead(1, certificates);
    second = new TestHead(2, certificates);
    wire = new TcpProxy(second.link.address().toString());
    second.setPeer(first);
    first.setPeer(second, (Endpoint.Tcp) Endpoint.parse(wire.connectString()));
  }

  @AfterEach
  void close() throws IOException {
    first.close();
    second.close();
    wire.close();
  }

  /**
   * Keeps the link from timing out. Pings queue behind earlier data, which can take seconds on a
   * busy machine.
   */
  private void keepConnected() {
    for (TestHead head : List.of(first, second)) {
      InterlinkSession _ = head.connected();
      head.stopClock();
    }
  }

  private static byte[] bytes(int length) {
    byte[] bytes = new byte[length];
    new Random(length).nextBytes(bytes);
    return bytes;
  }

  @Test
  void messagesArriveInOrderWhileDataIsInFlight() {
    keepConnected();
    InterlinkSession there = second.connected();
    InterlinkSession here = first.connected();
    ByteBuffer destination = ByteBuffer.allocateDirect(1 << 20);
    PeerAccessibleBuffer loan = there.lend(destination, Access.WRITE);
    byte[] data = bytes(1 << 20);
    var ended = new ConcurrentLinkedQueue<InterlinkRequestResult>();

    assertThat(here.push(ByteBuffer.wrap(data), loan.region(), ended::add))
        .isEqualTo(InterlinkRequestResult.WAIT);
    for (int i = 0; i < 500; i++) {
      byte content = (byte) i;
      assertThat(here.send(i, message -> message.put(content)))
          .isEqualTo(InterlinkRequestResult.SUCCESS);
    }

    await().until(() -> second.events.size() == 501 && !ended.isEmpty());
    assertThat(second.events.subList(1, 501))
        .isEqualTo(
            IntStream.range(0, 500).mapToObj(i -> "message %d %d".formatted(i, (byte) i)).toList());
    assertThat(ended).containsExactly(InterlinkRequestResult.SUCCESS);
    assertThat(destination).isEqualTo(ByteBuffer.wrap(data));
  }

  @Test
  void anotherThreadKeepsReadingWhileOneIsBlockedByItsWork() {
    keepConnected();
    var disk = new CountDownLatch(1);
    second.work = () -> Uninterruptibles.awaitUninterruptibly(disk);
    InterlinkSession here = first.connected();
    for (int i = 1; i <= 3; i++) {
      int number = i;
      assertThat(here.send(i, message -> message.put((byte) number)))
          .isEqualTo(InterlinkRequestResult.SUCCESS);
      await().until(() -> second.receivedCount(number) == 1);
    }

    disk.countDown();
    assertThat(here.send(4, message -> message.put((byte) 4)))
        .isEqualTo(InterlinkRequestResult.SUCCESS);
    await().until(() -> second.receivedCount(4) == 1);
    assertThat(second.events).hasSize(5).doesNotContain("down");
  }

  /** A second report would close the next connection. */
  @Test
  void theDisconnectIsReportedOnceWhenAReplacedReaderFails() throws IOException {
    var disk = new CountDownLatch(1);
    var isHeld = new AtomicBoolean();
    second.work =
        () -> {
          if (!isHeld.getAndSet(true)) {
            Uninterruptibles.awaitUninterruptibly(disk);
            throw new IllegalStateException("as the test wants it");
          }
        };
    InterlinkSession here = first.connected();
    assertThat(here.send(1, _ -> {})).isEqualTo(InterlinkRequestResult.SUCCESS);
    await().untilTrue(isHeld);
    assertThat(here.send(2, _ -> {})).isEqualTo(InterlinkRequestResult.SUCCESS);
    await().until(() -> second.receivedCount(0) == 2); // Another thread has read the message.

    disk.countDown();
    await().until(() -> second.events.contains("down"));
    second.close();

    assertThat(Collections.frequency(second.events, "down"))
        .isEqualTo(Collections.frequency(second.events, "up"));
  }

  /**
   * If each blocked writer also blocked a reader, the other head would receive nothing for a while.
   */
  @Tag("slow")
  @Test
  void aDiskThatBlocksEveryWriteBlocksOnlyOneReaderThread() {
    keepConnected();
    var disk = new CountDownLatch(1);
    var held = new AtomicInteger();
    second.work =
        () -> {
          held.incrementAndGet();
          Uninterruptibles.awaitUninterruptibly(disk);
        };
    InterlinkSession here = first.connected();
    ByteBuffer data = ByteBuffer.allocate(InterlinkFrameHeader.MAX_PIECE_BYTES);
    for (int i = 1; i <= 10; i++) {
      int sent = i;
      assertThat(here.sendInline(i, message -> message.put((byte) 7), data, () -> {}))
          .isEqualTo(InterlinkRequestResult.SUCCESS);
      await().until(() -> held.get() == sent);
    }

    disk.countDown();
    assertThat(second.events).hasSize(11).doesNotContain("down");
    assertThat(second.readers.subList(1, 10)).containsOnly(second.readers.get(1));
  }

  @Tag("slow")
  @Test
  void dataOfEachLengthArePushedAndPulledWhole() {
    keepConnected();
    InterlinkSession there = second.connected();
    InterlinkSession here = first.connected();
    for (int length : new int[] {1, 511, 65_535, 65_536, 65_537, 3 * 65_536 + 9}) {
      byte[] data = bytes(length);
      ByteBuffer destination = ByteBuffer.allocate(length + 10).position(3);
      var ended = new ConcurrentLinkedQueue<InterlinkRequestResult>();
      PeerAccessibleBuffer source = there.lend(ByteBuffer.wrap(data), Access.READ);

      here.pull(source.region(), destination.slice(3, length), ended::add);
      await().until(() -> !ended.isEmpty());
      assertThat(destination.slice(3, length)).isEqualTo(ByteBuffer.wrap(data));
      assertThat(destination.get(2) + destination.get(length + 3)).isZero();

      ByteBuffer back = ByteBuffer.allocate(length + 10);
      PeerAccessibleBuffer target = there.lend(back, Access.WRITE);
      here.push(ByteBuffer.wrap(data), target.region().part(5, length), ended::add);
      await().until(() -> ended.size() == 2);
      assertThat(back.slice(5, length)).isEqualTo(ByteBuffer.wrap(data));
      assertThat(back.getInt(0) + back.getInt(length + 6)).isZero();
      assertThat(ended).containsOnly(InterlinkRequestResult.SUCCESS);
      source.revoke();
      target.revoke();
    }
  }

  @Test
  void aRevokedBufferIsNotAccessed() {
    keepConnected();
    InterlinkSession there = second.connected();
    InterlinkSession here = first.connected();
    ByteBuffer destination = ByteBuffer.allocate(1000);
    PeerAccessibleBuffer read = there.lend(destination, Access.READ);
    PeerAccessibleBuffer written = there.lend(destination, Access.WRITE);
    read.revoke();
    written.revoke();
    ByteBuffer next = ByteBuffer.allocate(1000); // This buffer may get the same number.
    List<PeerAccessibleBuffer> others = new ArrayList<>();
    for (int i = 0; i < InterlinkSession.MAX_BUFFERS; i++) {
      others.add(there.lend(next, Access.WRITE));
    }
    var ended = new ConcurrentLinkedQueue<InterlinkRequestResult>();

    here.push(ByteBuffer.wrap(bytes(1000)), written.region(), ended::add);
    here.pull(read.region(), ByteBuffer.allocate(1000), ended::add);

    await().until(() -> ended.size() == 2);
    assertThat(ended).containsOnly(InterlinkRequestResult.ERROR);
    assertThat(destination).isEqualTo(ByteBuffer.allocate(1000));
    assertThat(next).isEqualTo(ByteBuffer.allocate(1000));
    assertThat(there.lend(destination, Access.READ)).isNull();
    assertThat(there.push(destination, written.region(), ended::add))
        .isEqualTo(InterlinkRequestResult.BUSY);
    others.forEach(PeerAccessibleBuffer::revoke);
  }

  @Test
  void anInvalidMessageIsNotSent() {
    InterlinkSession here = first.connected();
    var place = new Region(0, 1, 0, 100);

    assertThat(here.push(ByteBuffer.allocate(99), place, _ -> {}))
        .isEqualTo(InterlinkRequestResult.INVALID);
    assertThat(here.pull(new Region(0, 1, 0, 0), ByteBuffer.allocate(0), _ -> {}))
        .isEqualTo(InterlinkRequestResult.INVALID);
  }

  @Tag("slow")
  @Test
  void aHeadThatAccessesABufferWithoutPermissionIsDisconnected() {
    var ended = new ConcurrentLinkedQueue<InterlinkRequestResult>();
    PeerAccessibleBuffer loan = second.connected().lend(ByteBuffer.allocate(100), Access.READ);
    Region lent = loan.region();

    for (Region wrong :
        List.of(
            lent, // This buffer was lent for reading, not for writing.
            new Region(lent.buffer(), lent.generation() + 1, 0, 100),
            new Region(InterlinkSession.MAX_BUFFERS, 1, 0, 100),
            new Region(-1, 1, 0, 100))) {
      InterlinkSession before = first.connected();
      before.push(ByteBuffer.allocate(100), wrong, ended::add);
      await().until(() -> !before.equals(first.session));
      lent = second.connected().lend(ByteBuffer.allocate(100), Access.READ).region();
    }

    assertThat(ended).hasSize(4).containsOnly(InterlinkRequestResult.DISCONNECTED);
  }

  @Tag("slow")
  @Test
  void pendingTransfersCompleteOnceBeforeABrokenLinkIsDown() {
    InterlinkSession there = second.connected();
    InterlinkSession here = first.connected();
    ByteBuffer source = ByteBuffer.allocate(8 << 20);
    Queue<InterlinkRequestResult> ended = new ConcurrentLinkedQueue<>();
    List<Integer> endedAtDown = new ArrayList<>();
    int begun = 0;
    for (int i = 0; i < 50; i++) {
      PeerAccessibleBuffer loan = there.lend(source, Access.READ);
      InterlinkRequestResult answer =
          here.pull(
              loan.region(),
              ByteBuffer.allocate(8 << 20),
              how -> {
                ended.add(how);
                endedAtDown.add(first.events.indexOf("down"));
              });
      begun += answer == InterlinkRequestResult.WAIT ? 1 : 0;
    }

    wire.cut();

    await().until(() -> first.events.contains("down"));
    assertThat(ended).hasSize(begun).contains(InterlinkRequestResult.DISCONNECTED);
    assertThat(endedAtDown).containsOnly(-1);
    assertThat(here.send(1, _ -> {})).isEqualTo(InterlinkRequestResult.DISCONNECTED);
    assertThat(here.push(ByteBuffer.allocate(1), new Region(0, 1, 0, 1), ended::add))
        .isEqualTo(InterlinkRequestResult.DISCONNECTED);
    assertThat(ended).hasSize(begun);
    wire.restore();
    assertThat(first.connected()).isNotEqualTo(here);
  }

  @Test
  void anUnresponsiveLinkGoesDownAndReconnects() {
    InterlinkSession before = first.connected();
    PeerAccessibleBuffer loan =
        second.connected().lend(ByteBuffer.allocate(32 << 20), Access.WRITE);
    Queue<InterlinkRequestResult> ended = new ConcurrentLinkedQueue<>();

    wire.hold(); // More data is in flight than the sockets can buffer.
    before.push(ByteBuffer.allocate(32 << 20), loan.region(), ended::add);
    await().until(() -> first.events.contains("down") && second.events.contains("down"));
    assertThat(ended).containsExactly(InterlinkRequestResult.DISCONNECTED);
    await().untilAsserted(() -> assertThat(first.lastError()).startsWith("no answer for "));
    wire.restore();

    assertThat(first.connected()).isNotEqualTo(before);
    await().untilAsserted(() -> assertThat(second.events).endsWith("up"));
    assertThat(second.link.status().up()).isTrue();
  }

  @Test
  void ageIsMeasuredFromTheLastPingThatThePeerReceived() {
    InterlinkSession there = second.connected();
    InterlinkSession here = first.connected();
    long before = System.nanoTime();
    long known = there.lastReceivedPing();

    await().until(() -> there.lastReceivedPing() > known + 1);
    long mark = there.lastReceivedPing();

    assertThat(here.nanosSince(mark)).isBetween(0L, System.nanoTime() - before);
    assertThat(here.nanosSince(known)).isGreaterThan(here.nanosSince(mark));
    assertThat(here.nanosSince(mark + 100)).isEqualTo(Long.MAX_VALUE);
    assertThat(here.nanosSince(-1)).isEqualTo(Long.MAX_VALUE);
  }

  @Test
  void aLeavingHeadNotifiesItsPeer() throws IOException {
    assertThat(second.connected()).isNotNull();
    assertThat(first.connected()).isNotNull();

    first.link.close();

    await()
        .untilAsserted(
            () -> assertThat(second.lastError()).isEqualTo("the other head closed the connection"));
    assertThat(first.events).containsExactly("up", "down");
    await().untilAsserted(() -> assertThat(second.events).containsExactly("up", "down"));
  }

  @Test
  void aLinkClosesWhenTheExpectedPeerChanges() {
    assertThat(first.connected()).isNotNull();
    first.other = Optional.of(TestHead.peer(3));
    await().until(() -> first.events.contains("down") && second.events.contains("down"));
  }
}

package io.mirrorctl.ha.link;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.dlm.zookeeper.TcpProxy;
import io.mirrorctl.ha.link.PeerAccessibleBuffer.Access;
import io.mirrorctl.nbd.Certificates;
import io.mirrorctl.net.Endpoint;
import java.io.IOException;
import java.lang.ref.WeakReference;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import org.awaitility.core.ConditionFactory;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/**
 * Verifies that a link that fails repeatedly, with commands and data in flight, leaks no resources.
 */
@Tag("slow")
class InterlinkFlapsTest {
  private static final int LENGTH = 1 << 20;

  /**
   * The number of descriptors that the JVM opens once and keeps, including those for the virtual
   * threads of the test's wire.
   */
  private static final int JVM_DESCRIPTORS = 8;

  /**
   * The number of threads of a head that is not connected: one each for monitoring, accepting
   * connections and connecting.
   */
  private static final int IDLE_THREADS = 3;

  private static final ConditionFactory SOON =
      await().pollDelay(Duration.ZERO).pollInterval(Duration.ofMillis(5));

  @TempDir Path dir;

  @Test
  void tenLinkFailuresLeakNothing() throws Exception {
    flap(10);
  }

  @Tag("nightly")
  @Test
  void aThousandLinkFailuresLeakNothing() throws Exception {
    flap(1000);
  }

  private void flap(int times) throws Exception {
    var certificates = new Certificates(dir, "n1");
    certificates.sign("n1", "ec", "DNS:n1");
    certificates.sign("n2", "ec", "DNS:n2");
    fillPool();
    long idle = AlignedBuffers.shared().idleBytes();
    long before = sockets();
    List<WeakReference<InterlinkSession>> sessions = new ArrayList<>();
    try (var commands = new ProxyLoadGenerator(dir);
        var first = new TestHead(1, certificates, commands.first);
        var second = new TestHead(2, certificates, commands.second);
        var wire = new TcpProxy(second.link.address().toString())) {
      wire.cut();
      second.setPeer(first);
      first.setPeer(second, (Endpoint.Tcp) Endpoint.parse(wire.connectString()));
      commands.start();
      for (int i = 0; i < times; i++) {
        wire.restore();
        SOON.until(() -> first.session != null && second.session != null);
        int good = commands.succeeded();
        SOON.until(() -> commands.succeeded() > good + 10);
        flap(first, second, wire, sessions);
        assertThat(first.events).startsWith("up").endsWith("down");
        first.events.clear();
        second.events.clear();
      }
      assertThat(first.link.status().connections()).isGreaterThanOrEqualTo(times);
      assertThat(commands.failed()).isGreaterThan(times);
      commands.end();
      assertThat(commands.faults()).isEmpty();
      SOON.untilAsserted(() -> {
        assertThat(first.threads.getActiveCount()).isEqualTo(IDLE_THREADS);
        assertThat(second.threads.getActiveCount()).isEqualTo(IDLE_THREADS);
      });
      SOON.pollInterval(Duration.ofSeconds(1))
          .untilAsserted(() -> {
            // A collection is the only way to verify that nothing references the sessions' buffers.
            System.gc();
            assertThat(sessions).allMatch(session -> session.refersTo(null));
          });
    }
    SOON.untilAsserted(() -> assertThat(sockets()).isLessThanOrEqualTo(before + JVM_DESCRIPTORS));
    // Earlier tests may still release some of these resources.
    SOON.untilAsserted(
        () -> assertThat(AlignedBuffers.shared().idleBytes()).isGreaterThanOrEqualTo(idle));
  }

  /**
   * Fills the pool with more buffers than are used at a time, so that every leaked buffer is
   * noticed.
   */
  private static void fillPool() {
    List<ByteBuffer> all = new ArrayList<>();
    for (int bytes = AlignedBuffers.ALIGNMENT; bytes <= 128 << 10; bytes *= 2) {
      for (int i = 0; i < 50; i++) {
        all.add(AlignedBuffers.shared().acquire(bytes));
      }
    }
    all.forEach(AlignedBuffers.shared()::release);
  }

  private static void flap(
      TestHead first,
      TestHead second,
      TcpProxy wire,
      List<WeakReference<InterlinkSession>> sessions) {
    Queue<InterlinkRequestResult> ended = new ConcurrentLinkedQueue<>();
    InterlinkSession here = first.connected();
    InterlinkSession there = second.connected();
    sessions.add(new WeakReference<>(here));
    sessions.add(new WeakReference<>(there));
    PeerAccessibleBuffer full = there.lend(ByteBuffer.allocate(LENGTH), Access.READ);
    PeerAccessibleBuffer empty = there.lend(ByteBuffer.allocate(LENGTH), Access.WRITE);
    int begun = 0;
    for (int i = 0; i < 10; i++) {
      begun += countIfStarted(here.pull(full.region(), ByteBuffer.allocate(LENGTH), ended::add));
      begun += countIfStarted(here.push(ByteBuffer.allocate(LENGTH), empty.region(), ended::add));
    }

    wire.cut();
    SOON.until(() -> isDown(first) && isDown(second));

    assertThat(ended).hasSize(begun);
  }

  /** Returns whether the link is down and that has also been reported. */
  private static boolean isDown(TestHead head) {
    return head.session == null && head.events.getLast().equals("down");
  }

  private static int countIfStarted(InterlinkRequestResult answer) {
    return answer == InterlinkRequestResult.WAIT ? 1 : 0;
  }

  private static long sockets() throws IOException {
    try (var files = Files.list(Path.of("/proc/self/fd"))) {
      return files.filter(InterlinkFlapsTest::isSocket).count();
    }
  }

  private static boolean isSocket(Path file) {
    try {
      String target = Files.readSymbolicLink(file).toString();
      // An "[event" descriptor belongs to a selector.
      return target.startsWith("socket:") || target.contains("[event");
    } catch (IOException e) {
      return false; // The descriptor was closed in the meantime.
    }
  }
}

package io.mirrorctl.core.resync;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import com.google.common.base.Ticker;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.ClusterPort.Permit;
import io.mirrorctl.core.array.ClusterPort.Window;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.SplittableRandom;
import java.util.TreeSet;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** Tests resync windows. A chunk has 8 sectors, and a window spans at most 64. */
@Timeout(value = TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class ResyncWindowAnnouncerTest {
  private static final int CHUNK = 8;
  private static final long SPAN = 64;

  /** A stub for the other nodes. */
  private static final class StubPeers implements Permit {
    private final Semaphore replyPermits = new Semaphore(1_000_000);
    private final List<List<Window>> announcements = new CopyOnWriteArrayList<>();
    private volatile List<Window> acknowledged = List.of();
    private volatile boolean unreachable;

    @Override
    public void announce(List<Window> windows) throws IOException {
      assertThat(windows).hasSizeLessThanOrEqualTo(2);
      if (windows.size() == 2) {
        assertThat(windows.getFirst().range().overlaps(windows.getLast().range())).isFalse();
        assertThat(acknowledged).contains(windows.getFirst());
      }
      announcements.add(windows);
      replyPermits.acquireUninterruptibly();
      if (unreachable) {
        throw new IOException("nobody hears");
      }
      acknowledged = windows;
    }

    @Override
    public long windowSectors() {
      return SPAN;
    }

    @Override
    public boolean isWanted() {
      return false;
    }

    @Override
    public void close() {}
  }

  private final TreeSet<Integer> dirty = new TreeSet<>();
  private final AtomicLong clock = new AtomicLong();
  private final StubPeers peers = new StubPeers();
  private final ResyncWindowAnnouncer windows =
      new ResyncWindowAnnouncer.Clustered(peers, this::nextDirtyRange, () -> 0, env());

  private Env env() {
    Env system = Env.system();
    var ticker =
        new Ticker() {
          @Override
          public long read() {
            return clock.get();
          }
        };
    return new Env(ticker, system.wallClock(), system.random(), system.io(), system.timer());
  }

  private Optional<SectorRange> nextDirtyRange(long from, long sectors) {
    if (dirty.contains((int) (from / CHUNK))) {
      return Optional.of(new SectorRange(from, (from / CHUNK + 1) * CHUNK));
    }
    Integer next = dirty.higher((int) (from / CHUNK));
    return Optional.ofNullable(next).map(ResyncWindowAnnouncerTest::chunk);
  }

  private static SectorRange chunk(int number) {
    return SectorRange.ofLength((long) number * CHUNK, CHUNK);
  }

  private static Window window(int... chunks) {
    List<SectorRange> parts = new ArrayList<>();
    for (int number : chunks) {
      parts.add(chunk(number));
    }
    return new Window(parts);
  }

  private void enter(int number) throws IOException {
    assertThat(windows.enter(List.of(chunk(number)))).containsExactly(chunk(number));
  }

  private void awaitAnnouncement(List<Window> list) {
    await().atMost(TestTimeout.AFTER).until(() -> peers.announcements.getLast().equals(list));
  }

  private void dirty(int... chunks) {
    for (int number : chunks) {
      dirty.add(number);
    }
  }

  @Test
  void theNextWindowIsAnnouncedWhileTheCurrentOneIsCopied() throws Exception {
    dirty(1, 3, 20, 22, 40);
    enter(1);
    assertThat(peers.announcements.getFirst()).containsExactly(window(1, 3));
    awaitAnnouncement(List.of(window(1, 3), window(20, 22)));
    enter(3);
    assertThat(peers.announcements).hasSize(2);
    enter(20);
    awaitAnnouncement(List.of(window(20, 22), window(40)));
    enter(22);
    enter(40);
    awaitAnnouncement(
        List.of(window(40))); // The copied range is released, although no window follows it.
    windows.leave();
    assertThat(peers.announcements).hasSize(5).last().isEqualTo(List.of());
    windows.leave();
    assertThat(peers.announcements).hasSize(5);
  }

  @Test
  void nothingIsCopiedInAWindowBeforeAllHaveAnswered() throws Exception {
    dirty(1, 20);
    peers.replyPermits.drainPermits();
    var first = enterAsync(1);
    assertThatThrownBy(() -> first.get(50, TimeUnit.MILLISECONDS)).isNotNull();
    peers.replyPermits.release();
    first.get(TestTimeout.SECONDS, TimeUnit.SECONDS);
    awaitAnnouncement(List.of(window(1), window(20)));
    enter(1);
    var second = enterAsync(20);
    assertThatThrownBy(() -> second.get(50, TimeUnit.MILLISECONDS)).isNotNull();
    peers.replyPermits.release(1_000);
    second.get(TestTimeout.SECONDS, TimeUnit.SECONDS);
    windows.leave();
  }

  private CompletableFuture<Void> enterAsync(int number) {
    return CompletableFuture.runAsync(() -> {
      try {
        enter(number);
      } catch (IOException e) {
        throw new AssertionError(e);
      }
    });
  }

  @Test
  void aChunkThatBecameDirtyInsideAWindowIsAnnouncedBeforeItIsCopied() throws Exception {
    dirty(1, 3, 20);
    enter(1);
    awaitAnnouncement(List.of(window(1, 3), window(20)));
    dirty(2);
    enter(2);
    assertThat(peers.acknowledged.getFirst())
        .isEqualTo(new Window(List.of(new SectorRange(16, 32))));
    windows.leave();
  }

  @Test
  void aFailedAdvanceAnnouncementIsReportedWhenNeededAndHasNoEffect() throws Exception {
    dirty(1, 20);
    peers.replyPermits.drainPermits();
    peers.replyPermits.release();
    enter(1);
    peers.unreachable = true;
    peers.replyPermits.release(1_000);
    assertThatThrownBy(() -> enter(20)).isInstanceOf(IOException.class).hasMessage("nobody hears");
    assertThatThrownBy(() -> enter(20)).isInstanceOf(IOException.class).hasMessage("nobody hears");
    peers.unreachable = false;
    enter(20);
    assertThat(peers.acknowledged).containsExactly(window(20));
    windows.leave();
    assertThat(peers.acknowledged).isEmpty();
  }

  @Test
  void aWindowThatTakesTooLongIsClosedAndTheRestIsAnnouncedAgain() throws Exception {
    dirty(1, 3, 5);
    enter(1);
    clock.addAndGet(ResyncWindowSizer.MAX_WRITE_DELAY_NANOS + 1);
    enter(3);
    assertThat(peers.acknowledged).containsExactly(window(3, 5));
    windows.leave();
  }

  @Test
  void noWindowIsOpenDuringAThrottlingPause() throws Exception {
    dirty(1, 3, 20);
    enter(1);
    long second = TimeUnit.SECONDS.toNanos(1);
    assertThat(windows.prepareToPause(second, 2L * CHUNK)).as("chunk 3 is in the window").isZero();
    enter(3);
    assertThat(windows.prepareToPause(TimeUnit.MILLISECONDS.toNanos(1), 4L * CHUNK)).isZero();
    assertThat(peers.acknowledged).isNotEmpty();
    assertThat(windows.prepareToPause(second, 4L * CHUNK)).isEqualTo(second);
    assertThat(peers.acknowledged).isEmpty();
    int before = peers.announcements.size();
    enter(20);
    assertThat(peers.announcements).hasSize(before + 1);
    windows.leave();
  }

  @Test
  void onlyRangesThatAllNodesHaveAcknowledgedAreCopied() throws Exception {
    long seed = System.nanoTime();
    var random = new SplittableRandom(seed);
    for (int run = 0; run < 200; run++) {
      dirty.clear();
      for (int n = random.nextInt(40); n > 0; n--) {
        dirty(random.nextInt(100));
      }
      for (int chunk = 0; chunk < 100; chunk++) {
        if (random.nextInt(10) == 0) {
          dirty(random.nextInt(100));
        }
        if (random.nextInt(10) == 0) {
          clock.addAndGet(random.nextLong(2 * ResyncWindowSizer.MAX_WRITE_DELAY_NANOS));
        }
        if (dirty.contains(chunk)) {
          enter(chunk);
          SectorRange copied = chunk(chunk);
          assertThat(peers.acknowledged)
              .as("seed %d, run %d, chunk %d", seed, run, chunk)
              .anyMatch(window -> window.holds(copied));
        }
        if (random.nextInt(20) == 0) {
          windows.leave();
          assertThat(peers.acknowledged).isEmpty();
        }
      }
      windows.leave();
      assertThat(peers.acknowledged).as("seed %d", seed).isEmpty();
    }
  }
}

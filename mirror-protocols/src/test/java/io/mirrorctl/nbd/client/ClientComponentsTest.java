package io.mirrorctl.nbd.client;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatExceptionOfType;
import static org.assertj.core.api.Assertions.assertThatIllegalArgumentException;

import com.google.common.base.Ticker;
import io.mirrorctl.core.block.BlockDevice.Extent;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.net.ProtocolViolation;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Random;
import java.util.concurrent.atomic.AtomicLong;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;

/** Unit tests of the client's small components. */
class ClientComponentsTest {
  @Test
  void writesAreUnflushedUntilAFlushThatStartedLaterHasSucceeded() {
    var writes = new UnflushedWrites();
    assertThat(writes.exist()).isFalse();
    long early = writes.beforeFlush();
    writes.onWriteAcknowledged();
    long middle = writes.beforeFlush();
    writes.onFlushed(early);
    assertThat(writes.exist()).isTrue();
    writes.onWriteAcknowledged();
    writes.onFlushed(middle);
    assertThat(writes.exist()).isTrue();
    writes.onFlushed(writes.beforeFlush());
    assertThat(writes.exist()).isFalse();
    writes.onFlushed(middle);
    assertThat(writes.exist()).isFalse();
    writes.onWriteAcknowledged();
    writes.forget();
    assertThat(writes.exist()).isFalse();
  }

  @Tag("slow")
  @Test
  void coverageAgreesWithOneFlagForEachByte() throws Exception {
    for (int seed = 0; seed < 2000; seed++) {
      Random random = new Random(seed);
      int length = 1 + random.nextInt(40);
      var coverage = new ReadReplyChunkTracker(length);
      boolean[] seen = new boolean[length];
      int missing = length;
      for (int i = 0; i < 30; i++) {
        int start = random.nextInt(length + 2) - 1;
        int size = random.nextInt(6);
        boolean fits = start >= 0 && size > 0 && start + size <= length;
        for (int at = start; fits && at < start + size; at++) {
          fits = !seen[at];
        }
        if (!fits) {
          assertThatExceptionOfType(ProtocolViolation.class)
              .as("seed %s", seed)
              .isThrownBy(() -> coverage.add(start, size));
          continue;
        }
        coverage.add(start, size);
        for (int at = start; at < start + size; at++) {
          seen[at] = true;
        }
        missing -= size;
        assertThat(coverage.isComplete()).as("seed %s", seed).isEqualTo(missing == 0);
      }
    }
  }

  @Test
  void extentsAreRoundedToBlocksConservatively() {
    for (int seed = 0; seed < 2000; seed++) {
      Random random = new Random(seed);
      List<Extent> extents = new ArrayList<>();
      List<boolean[]> bytes = new ArrayList<>();
      for (int i = 0; i < 1 + random.nextInt(6); i++) {
        var extent = new Extent(1 + random.nextInt(40), random.nextBoolean(), random.nextBoolean());
        extents.add(extent);
        for (int at = 0; at < extent.length(); at++) {
          bytes.add(new boolean[] {extent.hole(), extent.zero()});
        }
      }
      List<Extent> rounded = ExtentBlockAligner.toBlocks(extents, 16);
      int at = 0;
      for (Extent extent : rounded) {
        assertThat(extent.length() % 16).isZero();
        for (int block = 0; block < extent.length() / 16; block++, at += 16) {
          boolean hole = at + 16 <= bytes.size();
          boolean zero = hole;
          for (int i = at; i < Math.min(at + 16, bytes.size()); i++) {
            hole &= bytes.get(i)[0];
            zero &= bytes.get(i)[1];
          }
          assertThat(extent.hole()).as("seed %s", seed).isEqualTo(hole);
          assertThat(extent.zero()).as("seed %s", seed).isEqualTo(zero);
        }
      }
      assertThat(at).isEqualTo(Math.max(16, bytes.size() / 16 * 16));
    }
  }

  @Test
  void aSlotIsFoundByItsOwnCookieOnly() throws Exception {
    var slots = new InFlightRequestTable();
    NbdRequest flush = NbdRequest.flush();
    long first = slots.add(flush, 10);
    assertThat(slots.find(first)).isSameAs(flush);
    slots.remove(first);
    assertThatExceptionOfType(ProtocolViolation.class).isThrownBy(() -> slots.find(first));
    long second = slots.add(flush, 20);
    assertThat(second).isNotEqualTo(first);
    assertThatExceptionOfType(ProtocolViolation.class).isThrownBy(() -> slots.find(first));
    assertThatExceptionOfType(ProtocolViolation.class).isThrownBy(() -> slots.find(-1));
    assertThat(slots.waitingSince(99)).isEqualTo(20);
  }

  @Test
  void theTimeoutOfARequestRestartsOnlyWhenAnEarlierOneIsAnswered() {
    var slots = new InFlightRequestTable();
    long earlier = slots.add(NbdRequest.flush(), 10);
    long _ = slots.add(NbdRequest.flush(), 11);
    long later = slots.add(NbdRequest.flush(), 12);
    assertThat(slots.waitingSince(20)).isEqualTo(10);
    slots.remove(earlier);
    assertThat(slots.waitingSince(30)).isEqualTo(30);
    slots.remove(later);
    assertThat(slots.waitingSince(40)).isEqualTo(30);
  }

  @Test
  void slotsAreLimitedInNumberAndInBytesButOneAlwaysFits() {
    var slots = new InFlightRequestTable();
    var order = new ArrayList<NbdRequest>();
    for (int i = 0; i < InFlightRequestTable.SLOTS; i++) {
      NbdRequest flush = NbdRequest.flush();
      assertThat(slots.hasRoomFor(flush)).isTrue();
      slots.add(flush, i);
      order.add(flush);
    }
    assertThat(slots.hasRoomFor(NbdRequest.flush())).isFalse();
    assertThat(slots.removeAll()).isEqualTo(order);
    assertThat(slots.isEmpty()).isTrue();
    NbdRequest large = NbdRequest.read(0, ByteBuffer.allocate(48 << 20));
    assertThat(slots.hasRoomFor(large)).isTrue();
    long cookie = slots.add(large, 0);
    assertThat(slots.hasRoomFor(large)).isFalse();
    assertThat(slots.hasRoomFor(NbdRequest.read(0, ByteBuffer.allocate(16 << 20)))).isTrue();
    slots.remove(cookie);
    assertThat(slots.hasRoomFor(large)).isTrue();
  }

  @Test
  void theBackoffGrowsAndIsResetByAGoodConnection() {
    var backoff = new ReconnectDelay(new Random(1));
    assertThat(backoff.nextDelayNanos()).isZero();
    long most = 0;
    for (int i = 0; i < 100; i++) {
      backoff.onAttemptFailed();
      long pause = backoff.nextDelayNanos();
      assertThat(pause).isBetween(10_000_000L, 2_000_000_000L);
      most = Math.max(most, pause);
    }
    assertThat(most).isGreaterThan(1_000_000_000L);
    backoff.onConnectionEnded(Duration.ofMillis(5).toNanos(), true);
    assertThat(backoff.nextDelayNanos()).isBetween(10_000_000L, 20_000_000L);
    backoff.onConnectionEnded(Duration.ofMillis(5).toNanos(), false);
    assertThat(backoff.nextDelayNanos()).isBetween(20_000_000L, 40_000_000L);
    backoff.onConnectionEnded(Duration.ofSeconds(5).toNanos(), false);
    assertThat(backoff.nextDelayNanos()).isZero();
  }

  private final AtomicLong now = new AtomicLong();

  /** Returns an outage with a limit of 10 s, on a clock that does not advance automatically. */
  private ServerOutageState outage() {
    var ticker =
        new Ticker() {
          @Override
          public long read() {
            return now.get();
          }
        };
    return new ServerOutageState(ticker, Duration.ofSeconds(10));
  }

  private void advanceSeconds(int seconds) {
    now.addAndGet(Duration.ofSeconds(seconds).toNanos());
  }

  private final IOException lost = new IOException("lost");
  private final IOException silent = new DeviceException(IoFailure.TIMEOUT, "silent");

  @Test
  void anOutageContinuesAcrossUnusableSessions() {
    ServerOutageState outage = outage();
    outage.onSessionEnded(true, List.of(), lost);
    advanceSeconds(6);
    assertThat(outage.expireIfDue()).isFalse();
    outage.onConnected();
    advanceSeconds(3);
    outage.onSessionEnded(false, List.of(), silent);
    assertThat(outage.expireIfDue()).isFalse();
    advanceSeconds(1);
    assertThat(outage.expireIfDue()).isTrue();
    assertThat(outage.expireIfDue()).as("twice").isFalse();
    assertThat(outage.failure().kind()).isEqualTo(IoFailure.TIMEOUT);
    assertThat(outage.failure().text()).isEqualTo("no working connection for 10.0 s: silent");
    outage.onConnected();
    assertThat(outage.failure()).isNull();
    outage.onSessionEnded(true, List.of(), lost);
    assertThat(outage.expireIfDue()).isFalse();
    advanceSeconds(10);
    assertThat(outage.expireIfDue()).isTrue();
    assertThat(outage.failure().kind()).isEqualTo(IoFailure.GONE);
  }

  @Test
  void anOutageThatWasNoticedEarlyLastsThatMuchLonger() {
    ServerOutageState outage = outage();
    outage.onSessionEnded(true, List.of(), silent);
    outage.extend(Duration.ofSeconds(28));
    advanceSeconds(37);
    assertThat(outage.expireIfDue()).isFalse();
    advanceSeconds(1);
    assertThat(outage.expireIfDue()).isTrue();
    assertThat(outage.failure().text()).isEqualTo("no working connection for 38.0 s: silent");
    outage.onConnected();
    outage.onSessionEnded(true, List.of(), lost);
    advanceSeconds(10);
    assertThat(outage.expireIfDue()).as("the next outage").isTrue();
  }

  @Test
  void aRequestThatBreaksEverySessionWaitsNoLongerThanOthers() {
    ServerOutageState outage = outage();
    NbdRequest poison = NbdRequest.flush();
    for (int i = 0; i < 5; i++) {
      outage.onSessionEnded(true, List.of(poison, NbdRequest.flush()), lost);
      assertThat(outage.expireIfDue()).isFalse();
      outage.onConnected();
      advanceSeconds(2);
    }
    outage.onSessionEnded(true, List.of(poison), lost);
    assertThat(outage.expireIfDue()).isTrue();
  }

  @Test
  void anAbortedAttemptDoesNotHideTheActualError() {
    ServerOutageState outage = outage();
    outage.onSessionEnded(true, List.of(), lost);
    var refused = new IOException("refused");
    assertThat(outage.onAttemptFailed(refused, true)).isTrue();
    assertThat(outage.onAttemptFailed(refused, true)).isFalse();
    outage.onAttemptFailed(silent, false);
    assertThat(outage.describe()).isEqualTo("refused");
    outage.onAttemptFailed(silent, true);
    assertThat(outage.describe()).isEqualTo("silent");
  }

  @Test
  void invalidSettingsAreRejected() {
    NbdClientConfig valid = NbdClientConfig.DEFAULT;
    Duration second = Duration.ofSeconds(1);
    assertThatIllegalArgumentException().isThrownBy(() -> valid.withConnections(0));
    assertThatIllegalArgumentException().isThrownBy(() -> valid.withConnections(17));
    assertThatIllegalArgumentException()
        .isThrownBy(() -> valid.withTimeouts(Duration.ZERO, second));
    assertThatIllegalArgumentException()
        .isThrownBy(() -> valid.withTimeouts(second, Duration.ofNanos(1)));
    assertThatIllegalArgumentException()
        .isThrownBy(() -> valid.withTimeouts(second, Duration.ofDays(400_000)));
    assertThatIllegalArgumentException()
        .isThrownBy(() -> valid.withRetryLimit(Duration.ofSeconds(-1)));
    assertThat(valid.withRetryLimit(Duration.ZERO).retryLimit()).isZero();
  }
}

package io.mirrorctl.cluster.simulation;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.SplittableRandom;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.Stream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;

class SectorLinearizabilityCheckerTest {
  private enum Kind {
    READ,
    WRITE,
    DURABLE_WRITE,
    FLUSH,
    POWER_CUT
  }

  /**
   * A request with the times at which it started and completed. The completion time is 0 if the
   * request received no response.
   */
  private record Request(Kind kind, int version, int begin, int end) {
    boolean startsAfter(Request other) {
      return other.end != 0 && other.end < begin;
    }

    boolean isWrite() {
      return kind == Kind.WRITE || kind == Kind.DURABLE_WRITE;
    }

    /**
     * Returns the versions that a disk's cache may hold after this request, with the current
     * content last. The result is empty if the request cannot come next.
     *
     * @param cache all versions that a power failure could have left before this request
     */
    List<List<Integer>> after(List<Integer> cache) {
      int content = cache.getLast();
      return switch (kind) {
        case READ -> version == content ? List.of(cache) : List.of();
        case WRITE -> List.of(Stream.concat(cache.stream(), Stream.of(version)).toList());
        case DURABLE_WRITE -> List.of(List.of(version));
        case FLUSH -> List.of(List.of(content));
        case POWER_CUT -> cache.stream().map(List::of).toList();
      };
    }

    /** Returns whether the other request can still take effect after this one has. */
    boolean canPrecede(Request other) {
      return !other.equals(this) && (kind != Kind.POWER_CUT || other.begin > begin);
    }
  }

  /** Returns whether the requests have a valid order, by trying all orders. */
  private static boolean hasOrder(List<Request> left, List<Integer> cache) {
    return left.stream().allMatch(request -> request.end == 0)
        || left.stream()
            .filter(next -> left.stream().noneMatch(next::startsAfter))
            .anyMatch(next -> {
              List<Request> rest = left.stream().filter(next::canPrecede).toList();
              return next.after(cache).stream().anyMatch(after -> hasOrder(rest, after));
            });
  }

  /** Concurrent requests from several clients, recorded both as a history and individually. */
  private static final class Run {
    private final SplittableRandom random;
    private final SectorLinearizabilityChecker history = new SectorLinearizabilityChecker(0);
    private final Map<Request, Long> open = new LinkedHashMap<>();
    private final List<Request> done = new ArrayList<>();
    private int now;
    private int written;

    Run(long seed) {
      random = new SplittableRandom(seed);
    }

    /** Returns whether the history accepts all requests. */
    boolean isAccepted(boolean losesPower) {
      int clients = 2 + random.nextInt(2);
      try {
        for (int step = 0; step < 14; step++) {
          now++;
          if (losesPower && random.nextInt(8) == 0) {
            cutPower();
          } else if (open.size() < clients && (open.isEmpty() || random.nextBoolean())) {
            begin(losesPower);
          } else {
            end(List.copyOf(open.keySet()).get(random.nextInt(open.size())));
          }
        }
        history.check();
        return true;
      } catch (AssertionError e) {
        return false;
      }
    }

    private void begin(boolean losesPower) {
      Kind kind = written == 0 || random.nextInt(3) == 0 ? Kind.WRITE : Kind.READ;
      if (losesPower && random.nextInt(3) == 0) {
        kind = kind == Kind.WRITE ? Kind.DURABLE_WRITE : Kind.FLUSH;
      }
      boolean isWrite = kind == Kind.WRITE || kind == Kind.DURABLE_WRITE;
      if (isWrite) {
        written = history.beginWrite();
      }
      open.put(new Request(kind, written, now, 0), isWrite ? 0 : history.begin());
    }

    private void end(Request request) {
      long begin = open.remove(request);
      int version = request.kind == Kind.READ ? random.nextInt(written + 1) : request.version;
      done.add(new Request(request.kind, version, request.begin, now));
      switch (request.kind) {
        case READ -> history.onRead(begin, version);
        case FLUSH -> history.onFlushed(begin);
        default -> history.onWritten(version, request.kind == Kind.DURABLE_WRITE);
      }
    }

    private void cutPower() {
      done.addAll(unanswered());
      open.clear();
      done.add(new Request(Kind.POWER_CUT, 0, now, now));
      history.onPowerCut();
    }

    /** Returns the writes that may have taken effect. None of them was acknowledged as durable. */
    private List<Request> unanswered() {
      return open.keySet().stream()
          .filter(Request::isWrite)
          .map(write -> new Request(Kind.WRITE, write.version, write.begin, 0))
          .toList();
    }

    boolean hasOrder() {
      List<Request> all = new ArrayList<>(done);
      all.addAll(unanswered());
      return SectorLinearizabilityCheckerTest.hasOrder(all, List.of(0));
    }
  }

  @Tag("slow")
  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void theHistoryFindsAnOrderIfAndOnlyIfOneExists(boolean losesPower) {
    int[] count = new int[2];
    for (int seed = 0; seed < 30_000; seed++) {
      var run = new Run(seed);
      boolean accepted = run.isAccepted(losesPower);
      assertThat(accepted).as("seed %d: %s", seed, run.done).isEqualTo(run.hasOrder());
      count[accepted ? 1 : 0]++;
    }
    assertThat(count[0]).isGreaterThan(1000);
    assertThat(count[1]).isGreaterThan(1000);
  }

  @Test
  void eachVersionIsUpdatedAtMostOnce() {
    var history = new SectorLinearizabilityChecker(0);
    int first = history.beginWrite();
    int second = history.beginWrite();
    history.onUpdated(0, first, false);
    history.onUpdated(first, second, false);
    int lost = history.beginWrite();
    assertThatThrownBy(() -> history.onUpdated(first, lost, false))
        .hasMessageContaining("two updates were based on version 1");
  }

  @Test
  void anUpdateMayBeMadeAgainWhereAPowerCutHasUndoneIt() {
    var history = new SectorLinearizabilityChecker(0);
    history.onUpdated(0, history.beginWrite(), false);
    history.onPowerCut();
    history.onUpdated(0, history.beginWrite(), true);
    history.onPowerCut();
    int last = history.beginWrite();
    assertThatThrownBy(() -> history.onUpdated(0, last, false))
        .hasMessageContaining("version 0 reappeared after a power cut");
  }

  /** The first version preceded the second, which remained until the third was written. */
  @Test
  void dataOverwrittenLongBeforeADurableWriteDoesNotReappear() {
    var history = new SectorLinearizabilityChecker(0);
    int first = history.beginWrite();
    int second = history.beginWrite();
    history.onWritten(second, false);
    int third = history.beginWrite();
    history.onWritten(first, false);
    history.onRead(history.begin(), second);
    history.onWritten(third, true);
    history.onPowerCut();
    assertThatThrownBy(() -> history.onRead(history.begin(), first))
        .hasMessageContaining("version 1 reappeared after a power cut");
  }

  /** W is an acknowledged write, w an unacknowledged one, L a loss, and a digit a read. */
  @ParameterizedTest
  @CsvSource({
    "w11L0, true",
    "w1L01, true", // The write reaches the surviving member late.
    "w110, false",
    "Lw110, false",
    "W11L0, false",
    "wL10, false",
    "w1L10, false",
    "w10L0, false",
    "w1WL12, false",
    "w1LW1, false"
  })
  void onlyAnUnacknowledgedWriteDisappearsAndOnlyWithAMember(String events, boolean allowed) {
    var losses = new AtomicInteger();
    var history = new SectorLinearizabilityChecker(7, losses::get);
    for (int i = 0; i < events.length(); i++) {
      switch (events.charAt(i)) {
        case 'W' -> history.onWritten(history.beginWrite(), false);
        case 'w' -> history.beginWrite();
        case 'L' -> losses.incrementAndGet();
        default -> history.onRead(history.begin(), events.charAt(i) - '0');
      }
    }

    if (allowed) {
      history.check();
    } else {
      assertThatThrownBy(history::check).isInstanceOf(AssertionError.class);
    }
  }
}

package io.mirrorctl.core.bitmap;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import com.google.common.base.Ticker;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapGeometry;
import io.mirrorctl.core.schedule.DeterministicScheduler;
import io.mirrorctl.core.schedule.Patch;
import io.mirrorctl.core.schedule.Program;
import io.mirrorctl.core.schedule.ScheduleExplorer;
import java.time.InstantSource;
import java.util.List;
import java.util.OptionalLong;
import java.util.Random;
import java.util.concurrent.Executor;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;

/** Tests the write-intent bitmap under every schedule of two writers and the sweep. */
@Tag("slow")
class BitmapInterleavingsTest {
  private static final SectorRange FIRST = new SectorRange(0, 8);
  private static final SectorRange BOTH = new SectorRange(0, 16);

  /**
   * A program in which previously written chunks are written again while their bits are being
   * cleared. A writer that covers only some of the chunks waits only if necessary.
   */
  static class WritersAndSweep implements Program, BitmapStorage {
    int onDisk;
    int unflushed;
    Executor io = Runnable::run;

    WriteIntentBitmap bitmap(int chunks) {
      var geometry = new BitmapGeometry(chunks * 8L, 4096);
      var env =
          new Env(
              Ticker.systemTicker(),
              InstantSource.system(),
              new Random(1),
              task -> io.execute(task),
              null);
      return new WriteIntentBitmap(geometry, FakeSlotStorage.headerOf(geometry), this, env);
    }

    @Override
    public void start(DeterministicScheduler threads) throws Exception {
      WriteIntentBitmap bitmap = bitmap(2);
      write(bitmap, BOTH, 3);
      bitmap.sweep();
      io = threads;
      threads.start("writer", () -> write(bitmap, FIRST, 1));
      threads.start("another writer", () -> write(bitmap, BOTH, 3));
      threads.start("sweep", bitmap::sweep);
      threads.atEnd(() -> assertThat(onDisk).as("bits of what was written last").isEqualTo(3));
    }

    void write(WriteIntentBitmap bitmap, SectorRange range, int bits) throws Exception {
      boolean started = !range.equals(BOTH) && bitmap.tryStartWrite(range);
      if (!started) {
        bitmap.startWrite(range);
      }
      assertThat(onDisk & bits).as("durable bits when a write begins").isEqualTo(bits);
      DeterministicScheduler.point();
      unflushed |= bits;
      assertThat(onDisk & bits).as("durable bits when a write ends").isEqualTo(bits);
      bitmap.endWrite(range, true);
    }

    @Override
    public void writePages(List<BitmapPage> pages) {
      DeterministicScheduler.point();
      int now = pages.getFirst().image().get(BitmapGeometry.HEADER_BYTES);
      assertThat(onDisk & ~now & unflushed).as("cleared bits of unflushed writes").isZero();
      onDisk = now;
    }

    @Override
    public void flushMembers() {
      unflushed = 0;
    }

    @Override
    public OptionalLong clearableAtEvents() {
      return OptionalLong.of(1);
    }
  }

  /**
   * A program in which one client writes sequentially, so that bits are set ahead in a region that
   * another client also writes.
   */
  static final class SequentialWriterAndSweep extends WritersAndSweep {
    @Override
    public void start(DeterministicScheduler threads) throws Exception {
      WriteIntentBitmap bitmap = bitmap(5);
      write(bitmap, 0);
      write(bitmap, 1);
      assertThat(onDisk).as("bits after two writes in sequence").isEqualTo(7);
      io = threads;
      threads.start("sequence", () -> write(bitmap, 2));
      threads.start("another writer", () -> write(bitmap, 3));
      threads.start("sweep", bitmap::sweep);
      threads.atEnd(
          () -> assertThat(onDisk & unflushed).as("bits of what was written").isEqualTo(unflushed));
    }

    private void write(WriteIntentBitmap bitmap, int chunk) throws Exception {
      write(bitmap, SectorRange.ofLength(chunk * 8L, 8), 1 << chunk);
    }
  }

  /** A program in which one of the writers has no thread that waits for its bits. */
  static final class AsyncWriteAndSweep extends WritersAndSweep {
    private int ended;
    private int durableAtBeginning = 3;
    private int durableAtEnd = 3;

    @Override
    public void start(DeterministicScheduler threads) throws Exception {
      WriteIntentBitmap bitmap = bitmap(2);
      write(bitmap, FIRST, 1);
      bitmap.sweep();
      io = threads;
      threads.start("first write", () -> begin(bitmap));
      threads.start("sweep", bitmap::sweep);
      threads.atEnd(() -> {
        assertThat(ended).as("writes that have ended").isEqualTo(1);
        assertThat(durableAtBeginning).as("durable bits when a write begins").isEqualTo(3);
        assertThat(durableAtEnd).as("durable bits when a write ends").isEqualTo(3);
        assertThat(onDisk).as("bits of what was written last").isEqualTo(3);
      });
    }

    private void begin(WriteIntentBitmap bitmap) throws Exception {
      Batch batch = Batch.withoutFiles();
      var write =
          new WriteAwaitingBitmap() {
            @Override
            public void onMarked(Batch next) {
              durableAtBeginning = onDisk;
              unflushed |= 3;
              DeterministicScheduler.point();
              durableAtEnd = onDisk;
              bitmap.endWrite(BOTH, true);
              ended++;
            }

            @Override
            public void onMarkFailed() {
              throw new AssertionError("no page fails here");
            }
          };
      if (bitmap.tryStartWriteAsync(BOTH, batch, write)) {
        batch.submit();
      } else {
        write(bitmap, BOTH, 3);
        ended++;
      }
    }
  }

  @Test
  void bitsAreDurableForAWriteThatNoThreadWaitsFor() {
    assertThat(ScheduleExplorer.of(AsyncWriteAndSweep.class).explore(1)).isGreaterThan(200);
  }

  @Test
  void aFirstWriteThatStartsConcurrentlyWithItsBitIsFound() {
    var bug =
        Patch.of(
            BitmapWaitQueue.class,
            "waiting.add(new WaitingWrite(durable, write));",
            "ready.add(write::onMarked);");
    assertThatThrownBy(() -> ScheduleExplorer.of(AsyncWriteAndSweep.class, bug).explore(1))
        .hasStackTraceContaining("durable bits when a write begins");
  }

  @Test
  void bitsAreDurableWhereTheyAreSetAhead() {
    assertThat(ScheduleExplorer.of(SequentialWriterAndSweep.class).explore(1)).isGreaterThan(1_000);
  }

  @Test
  void aBitTreatedAsDurableBeforeItsPageIsWrittenIsDetected() {
    var early =
        Patch.of(
            BitmapSlotBits.class,
            "setStableWord(stableWords, word, stableWords[word] & bits[word]);",
            "setStableWord(stableWords, word, bits[word]);");
    assertThatThrownBy(() -> ScheduleExplorer.of(SequentialWriterAndSweep.class, early).explore(1))
        .hasStackTraceContaining("durable bits when a write begins");
  }

  @Test
  void theBitsOfAWriteAreDurableFromItsBeginningToItsEnd() {
    assertThat(ScheduleExplorer.of(WritersAndSweep.class).explore(1)).isGreaterThan(3_000);
  }

  @Test
  @Tag("nightly")
  void bitsAreDurableWithMorePreemptions() {
    assertThat(ScheduleExplorer.of(WritersAndSweep.class).explore(2)).isGreaterThan(90_000);
  }

  @Test
  void aWriterThatDoesNotRecheckTheBitsIsFound() {
    var bug =
        Patch.of(
            ChunkWriteTracker.class, "counted && slot.bits().areStable(first, last)", "counted");
    assertThatThrownBy(() -> ScheduleExplorer.of(WritersAndSweep.class, bug).explore(1))
        .hasStackTraceContaining("durable bits when a write begins");
  }

  @Test
  void aBitThatIsClearedWhileAWriterEntersIsFound() {
    var notAtomic =
        Patch.of(
            ChunkCounterPage.class,
            "    return compareAndSet(index, 1, 0);",
            "    reset(index);\n    return true;");
    assertThatThrownBy(() -> ScheduleExplorer.of(WritersAndSweep.class, notAtomic).explore(1))
        .hasStackTraceContaining("cleared bits of unflushed writes");
  }
}

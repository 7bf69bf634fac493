package io.mirrorctl.core.bitmap;

import static org.assertj.core.api.Assertions.assertThat;

import com.sun.management.ThreadMXBean;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapGeometry;
import java.io.IOException;
import java.lang.management.ManagementFactory;
import java.util.List;
import java.util.OptionalLong;
import java.util.Random;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Tests the bitmap cost of a request to a 15 TiB array, for various chunk sizes. */
class BitmapCostTest {
  private static final long MIB = 1 << 20;
  private static final long SECTORS = 15 * MIB * MIB / SectorRange.SECTOR_BYTES;
  private static final int WRITES = 20_000;
  private static final ThreadMXBean THREADS = (ThreadMXBean) ManagementFactory.getThreadMXBean();

  private static final class CountingStorage implements BitmapStorage {
    private int writes;
    private int pages;

    @Override
    public void writePages(List<BitmapPage> batch) {
      writes++;
      pages += batch.size();
    }

    @Override
    public void flushMembers() {}

    @Override
    public OptionalLong clearableAtEvents() {
      return OptionalLong.of(1);
    }
  }

  private final CountingStorage storage = new CountingStorage();

  private WriteIntentBitmap bitmap(long chunkMib) {
    var geometry = new BitmapGeometry(SECTORS, chunkMib * MIB);
    Env real = Env.system();
    var env = new Env(real.ticker(), real.wallClock(), real.random(), Runnable::run, real.timer());
    return new WriteIntentBitmap(geometry, FakeSlotStorage.headerOf(geometry), storage, env);
  }

  private static void write(WriteIntentBitmap bitmap, long sector) throws IOException {
    SectorRange range = SectorRange.ofLength(sector, 8);
    bitmap.startWrite(range);
    bitmap.endWrite(range, true);
  }

  private static long allocated() {
    return THREADS.getCurrentThreadAllocatedBytes();
  }

  @ParameterizedTest
  @ValueSource(longs = {1, 4, 16, 64})
  void aFirstWriteCostsOnePageWriteAndLaterWritesCostNone(long chunkMib) throws IOException {
    WriteIntentBitmap bitmap = bitmap(chunkMib);
    long[] startSectors = new Random(1).longs(50, 0, SECTORS / 8).map(block -> block * 8).toArray();
    for (long startSector : startSectors) {
      write(bitmap, startSector);
    }
    assertThat(storage.writes).isEqualTo(startSectors.length);
    assertThat(storage.pages).isEqualTo(startSectors.length);
    assertThat(bitmap.pagesWritten()).isEqualTo(startSectors.length);

    SectorRange range = SectorRange.ofLength(startSectors[0], 8);
    long before = allocated();
    for (int i = 0; i < WRITES; i++) {
      bitmap.startWrite(range);
      bitmap.endWrite(range, true);
      boolean started = bitmap.tryStartWrite(range);
      bitmap.endWrite(range, started);
    }
    assertThat(allocated() - before).as("bytes for all writes").isLessThan(256L * WRITES);
    assertThat(storage.writes).isEqualTo(startSectors.length);
  }

  @ParameterizedTest
  @ValueSource(longs = {1, 4, 16, 64})
  void theCostOfASweepDependsOnTheWritesAndNotOnTheArraySize(long chunkMib) throws IOException {
    WriteIntentBitmap bitmap = bitmap(chunkMib);
    write(bitmap, SECTORS / 2);
    bitmap.sweep();
    storage.writes = 0;
    storage.pages = 0;
    bitmap.sweep();
    assertThat(bitmap.dirtyChunks()).isZero();
    assertThat(storage.pages).as("the header, and the page that has the bit").isEqualTo(2);
    long before = allocated();
    bitmap.sweep();
    assertThat(allocated() - before).as("bytes for a sweep of nothing").isLessThan(10_000);
    assertThat(storage.pages).isEqualTo(2);
  }
}

package io.mirrorctl.core.bitmap;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapGeometry;
import java.io.IOException;
import java.lang.management.ManagementFactory;
import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.List;
import java.util.OptionalLong;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** Tests the bitmap of a 15 TiB array with 1 MiB chunks. */
@Timeout(TestTimeout.SECONDS)
class LargeBitmapTest {
  private static final long MIB = 1 << 20;
  private static final BitmapGeometry GEOMETRY = new BitmapGeometry(15 * MIB * MIB / 512, MIB);

  private static final class CountingStorage implements BitmapStorage {
    int writes;
    int pages;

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
  private final byte[] bits = new byte[(int) GEOMETRY.bitmapBytes()];
  private final long initialHeapBytes = heapBytes();

  private WriteIntentBitmap loadBitmap() {
    var bitmap =
        new WriteIntentBitmap(GEOMETRY, FakeSlotStorage.headerOf(GEOMETRY), storage, Env.system());
    bitmap.load(ByteBuffer.wrap(bits));
    return bitmap;
  }

  /**
   * Returns the heap usage. The serial collector leaves some dead objects in place, except in every
   * fourth collection.
   */
  private static long heapBytes() {
    long least = Long.MAX_VALUE;
    for (int i = 0; i < 4; i++) {
      System.gc();
      least = Math.min(least, ManagementFactory.getMemoryMXBean().getHeapMemoryUsage().getUsed());
    }
    return least;
  }

  @Test
  void aCleanBitmapTakesLessThan8MiB() throws IOException {
    WriteIntentBitmap bitmap = loadBitmap();
    assertThat(heapBytes() - initialHeapBytes).isLessThan(8 * MIB);
    assertThat(bitmap.dirtyChunks()).isZero();
    assertThat(bitmap.nextNeeded(0)).isEmpty();
  }

  @Tag("slow")
  @Test
  void aBitmapThatIsAllDirtyTakesLessThan48MiBAndNextToNothingWhenItIsCleanAgain()
      throws IOException {
    Arrays.fill(bits, (byte) -1);
    WriteIntentBitmap bitmap = loadBitmap();
    assertThat(heapBytes() - initialHeapBytes).isLessThan(48 * MIB);
    assertThat(bitmap.dirtyChunks()).isEqualTo(15 * MIB);
    assertThat(bitmap.neededChunks()).isEqualTo(15 * MIB);

    bitmap.rewriteAll();
    assertThat(storage.writes).isEqualTo(1);
    assertThat(storage.pages).isEqualTo((int) GEOMETRY.pages());
    for (long chunk = 0; chunk < GEOMETRY.chunks(); chunk++) {
      bitmap.startSync(chunk);
      bitmap.endSync(chunk, true);
    }
    bitmap.flushClean();
    assertThat(bitmap.dirtyChunks()).isZero();
    assertThat(heapBytes() - initialHeapBytes).isLessThan(8 * MIB);
    assertThat(storage.writes).isEqualTo(3);
  }
}

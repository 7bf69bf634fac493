package io.mirrorctl.core.pool;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.collect.ImmutableList;
import com.google.common.collect.Iterables;
import io.mirrorctl.core.block.MappedExtent;
import java.util.Arrays;
import java.util.BitSet;
import java.util.List;
import java.util.NavigableMap;
import java.util.SplittableRandom;
import java.util.TreeMap;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;

class ImageChangesTest {
  /** The block size of the file system, which is smaller than that of a manifest. */
  private static final int UNIT = 1024;

  private record Storage(
      NavigableMap<Long, MappedExtent> monday, NavigableMap<Long, MappedExtent> tuesday)
      implements PoolStorage {
    @Override
    public String name() {
      return "pool";
    }

    @Override
    public PoolContents contents() {
      throw new UnsupportedOperationException();
    }

    @Override
    public List<MappedExtent> map(String file, long offset) {
      var byEnd = file.equals(ImageRig.MONDAY.imageFileName()) ? monday : tuesday;
      return ImmutableList.copyOf(Iterables.limit(byEnd.tailMap(offset, false).values(), 100));
    }
  }

  /**
   * Returns random extents by their ends. A unit's state is 0 for a hole, 1 or 2 for one of two
   * shared places, and 3 for storage that is not shared.
   */
  private static NavigableMap<Long, MappedExtent> file(int seed, int[] states, int units) {
    var random = new SplittableRandom(seed);
    NavigableMap<Long, MappedExtent> byEnd = new TreeMap<>();
    for (int at = 0, end; at < units; at = end) {
      end = Math.min(units, at + random.nextInt(1, 12));
      int state = random.nextBoolean() ? 1 : random.nextInt(4);
      Arrays.fill(states, at, end, state);
      if (state > 0) {
        var extent =
            new MappedExtent(
                (long) at * UNIT,
                ((long) at + state) * UNIT,
                ((long) end - at) * UNIT,
                state == 3 ? 0 : MappedExtent.SHARED);
        byEnd.put(extent.end(), extent);
      }
    }
    return byEnd;
  }

  @Test
  void thePagesListExactlyTheBlocksThatAreNeitherSharedNorHoles() throws PoolException {
    int[] one = new int[400_000];
    int[] other = new int[one.length];
    var storage = new Storage(file(1, one, one.length - 100), file(2, other, other.length));
    var wrong = new BitSet();
    IntStream.range(0, one.length)
        .filter(unit -> one[unit] != other[unit] || one[unit] == 3)
        .forEach(unit -> wrong.set(unit / 4));

    int pages = 0;
    for (long offset = 0; offset != ImageChanges.END; pages++) {
      ImageChanges page = ImageChanges.find(storage, ImageRig.MONDAY, ImageRig.TUESDAY, offset);
      page.ranges()
          .forEach(range -> wrong.flip((int) (range.start() / 8), (int) (range.end() / 8)));
      offset = page.end();
    }

    assertThat(wrong.nextSetBit(0)).as("the first wrong block").isNegative();
    assertThat(pages).isGreaterThan(1);
  }
}

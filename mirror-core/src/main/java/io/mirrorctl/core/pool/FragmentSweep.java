package io.mirrorctl.core.pool;

import static io.mirrorctl.core.pool.DefragmentationRules.REGION_BYTES;
import static java.util.stream.Collectors.groupingBy;
import static java.util.stream.Collectors.toList;

import io.mirrorctl.core.block.FileDevice;
import io.mirrorctl.core.block.MappedExtent;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.pool.DefragmentationRules.Verdict;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.List;
import java.util.OptionalLong;
import java.util.TreeMap;
import java.util.stream.Stream;

/**
 * The repeated search for fragmented regions in one open member. A <em>sweep</em> reads the extent
 * map once. The first one follows the opening, and later ones follow changes.
 *
 * <p>Threading: one thread at a time.
 */
final class FragmentSweep {
  private static final Duration MIN_PAUSE = Duration.ofSeconds(5);
  private static final Duration PAUSE_AFTER_FAILURE = Duration.ofMinutes(10);

  /** Mapping takes at most 2% of the time. */
  private static final int PAUSE_FACTOR = 50;

  /** An unchanged member is swept less often, to see whether the pool has gained room. */
  private static final int UNCHANGED_PAUSE_FACTOR = 10;

  private final FileDevice file;
  private final Env env;
  private final Deque<Long> found = new ArrayDeque<>();
  private long next = Long.MAX_VALUE;
  private long changesAtStart = -1;
  private boolean hasPostponed;
  private long mappingMillis;
  private long endMillis;
  private long retryMillis = Long.MIN_VALUE;

  FragmentSweep(FileDevice file, Env env) {
    this.file = file;
    this.env = env;
    this.endMillis = env.millis();
  }

  FileDevice file() {
    return file;
  }

  /** Returns whether {@link #nextRegion} has something to do. This method does not block. */
  boolean isDue() {
    long pause = Math.max(MIN_PAUSE.toMillis(), PAUSE_FACTOR * mappingMillis);
    long idle = env.millis() - endMillis;
    return env.millis() >= retryMillis
        && (isRunning()
            || (idle >= pause && file.changes() != changesAtStart)
            || (idle >= UNCHANGED_PAUSE_FACTOR * pause && hasPostponed));
  }

  private boolean isRunning() {
    return next < file.sizeBytes() || !found.isEmpty();
  }

  /** Returns the offset of a region to rewrite, if one more page of the map reveals any. */
  OptionalLong nextRegion(DefragmentationRules rules) throws IOException {
    if (!isRunning()) {
      next = 0;
      changesAtStart = file.changes();
      hasPostponed = false;
      mappingMillis = 0;
    }
    if (found.isEmpty()) {
      mapPage(rules);
    }
    endMillis = env.millis();
    return found.isEmpty() ? OptionalLong.empty() : OptionalLong.of(found.remove());
  }

  private void mapPage(DefragmentationRules rules) throws IOException {
    long start = env.millis();
    List<MappedExtent> page = file.map(next, file.sizeBytes() - next);
    mappingMillis += env.millis() - start;
    // The page can end within a region, which the next page then shows as a whole.
    long last = page.isEmpty() ? next : regionOf(page.getLast().end() - 1);
    long end = page.isEmpty() ? Long.MAX_VALUE : Math.max(last, next + REGION_BYTES);
    page.stream()
        .filter(MappedExtent::isWritten)
        .flatMap(FragmentSweep::edgesOf)
        .filter(extent -> extent.offset() < end)
        .collect(groupingBy(extent -> regionOf(extent.offset()), TreeMap::new, toList()))
        .forEach((region, extents) -> {
          Verdict verdict = rules.judge(extents);
          hasPostponed |= verdict == Verdict.POSTPONE;
          if (verdict == Verdict.REWRITE) {
            found.add(region);
          }
        });
    next = end < file.sizeBytes() ? end : Long.MAX_VALUE;
  }

  /** Returns the parts of an extent in its first and last region. The others have no jump. */
  private static Stream<MappedExtent> edgesOf(MappedExtent extent) {
    long first = regionOf(extent.offset());
    long last = regionOf(extent.end() - 1);
    return first == last
        ? Stream.of(extent)
        : Stream.of(extent.until(first + REGION_BYTES), extent.from(last));
  }

  private static long regionOf(long offset) {
    return offset - offset % REGION_BYTES;
  }

  /** Notes that a region which was found needs another sweep. */
  void onPostponed() {
    hasPostponed = true;
  }

  /** Pauses the sweep, which then continues behind the region that has failed. */
  void onFailure() {
    hasPostponed = true;
    retryMillis = env.millis() + PAUSE_AFTER_FAILURE.toMillis();
  }
}

package io.mirrorctl.core.array;

import com.google.common.collect.ImmutableMap;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.ChecksumArea;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.concurrent.TimeUnit;

/**
 * Counts the blocks that did not match their checksums since the array was assembled, and reports
 * them: one event a minute for each kind and disk.
 *
 * <p>Threading: any thread.
 */
final class WrongData {
  private static final long QUIET_NANOS = TimeUnit.MINUTES.toNanos(1);

  private final ArrayParts parts;
  private final Map<String, Long> byDisk = new TreeMap<>();
  private final Map<List<Object>, Long> lastReported = new HashMap<>();
  private long unresolved;

  WrongData(ArrayParts parts) {
    this.parts = parts;
  }

  /** A disk held wrong data there, and another one the right ones. */
  void found(String disk, SectorRange range, boolean isCorrected) {
    synchronized (this) {
      byDisk.merge(disk, blocks(range), Long::sum);
    }
    if (isCorrected) {
      report(new ArrayEvent.WrongDataCorrected(disk, range), disk);
    }
  }

  /** No disk matches there. */
  void unresolved(SectorRange range, boolean disksDiffer) {
    synchronized (this) {
      unresolved += blocks(range);
    }
    report(
        disksDiffer ? new ArrayEvent.WrongData(range) : new ArrayEvent.ChecksumMismatch(range), "");
  }

  private static long blocks(SectorRange range) {
    return range.lengthBytes() / ChecksumArea.BLOCK_BYTES;
  }

  private void report(ArrayEvent event, String disk) {
    List<Object> kind = List.of(event.getClass(), disk);
    long now = parts.env().ticker().read();
    synchronized (this) {
      if (now - lastReported.getOrDefault(kind, now - QUIET_NANOS) < QUIET_NANOS) {
        return;
      }
      lastReported.put(kind, now);
    }
    parts.happened(event);
  }

  synchronized ImmutableMap<String, Long> byDisk() {
    return ImmutableMap.copyOf(byDisk);
  }

  synchronized long unresolved() {
    return unresolved;
  }
}

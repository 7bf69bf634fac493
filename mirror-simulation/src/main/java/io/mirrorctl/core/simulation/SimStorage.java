package io.mirrorctl.core.simulation;

import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.random.RandomGenerator;
import java.util.stream.Stream;

/**
 * The content of a simulated disk. This class stores the current data of each sector, which is what
 * a read returns. For each unflushed sector, it also stores older versions that a power cut may
 * restore. This class is not thread-safe; {@link SimDisk} guards it.
 */
final class SimStorage {
  static final int PAGE = 65536;
  private static final byte[] ZERO_PAGE = new byte[PAGE];

  /**
   * The maximum number of older versions retained for a sector that is rewritten repeatedly without
   * a flush.
   */
  private static final int MAX_VERSIONS = 4;

  private final int sectorBytes;

  /** The current content, by page number. An absent page is a hole. */
  private final Map<Long, byte[]> pages = new HashMap<>();

  /**
   * The older versions of every sector that changed since the last flush, with the durable version
   * first.
   */
  private final Map<Long, List<byte[]>> olderVersions = new HashMap<>();

  /**
   * The sectors that a failed flush did not persist. Later flushes also skip the sectors in this
   * set.
   */
  private final Set<Long> failedFlushSectors = new HashSet<>();

  /**
   * Creates empty storage.
   *
   * @param sectorBytes the number of bytes that are written atomically; must divide the page size
   */
  SimStorage(int sectorBytes) {
    this.sectorBytes = sectorBytes;
  }

  void read(long offset, byte[] into) {
    for (int done = 0; done < into.length; ) {
      int inPage = (int) ((offset + done) % PAGE);
      int length = Math.min(into.length - done, PAGE - inPage);
      byte[] page = pages.getOrDefault((offset + done) / PAGE, ZERO_PAGE);
      System.arraycopy(page, inPage, into, done, length);
      done += length;
    }
  }

  void write(long offset, byte[] data) {
    for (int done = 0; done < data.length; done += sectorBytes) {
      writeSector(
          (offset + done) / sectorBytes, Arrays.copyOfRange(data, done, done + sectorBytes));
    }
  }

  /**
   * Makes the range read as zeroes. Whole pages become holes unless {@code keepAllocated} is set.
   */
  void zero(long offset, long length, boolean keepAllocated) {
    long end = offset + length;
    if (keepAllocated) {
      for (long at = offset; at < end; at += sectorBytes) {
        writeSector(at / sectorBytes, new byte[sectorBytes]);
      }
      return;
    }
    for (long number : pagesFrom(offset / PAGE).filter(page -> page * PAGE < end).toList()) {
      long from = Math.max(offset, number * PAGE);
      long to = Math.min(end, (number + 1) * PAGE);
      write(from, new byte[(int) (to - from)]);
      if (to - from == PAGE) {
        pages.remove(number);
      }
    }
  }

  /** Returns the end of the hole or data extent at {@code offset}, but at most {@code limit}. */
  long endOfExtent(long offset, long limit) {
    long number = offset / PAGE;
    if (isHole(offset)) {
      return pagesFrom(number).findFirst().map(data -> Math.min(limit, data * PAGE)).orElse(limit);
    }
    while (number * PAGE < limit && pages.containsKey(number)) {
      number++;
    }
    return Math.min(limit, number * PAGE);
  }

  private Stream<Long> pagesFrom(long firstPage) {
    return pages.keySet().stream().filter(number -> number >= firstPage).sorted();
  }

  boolean isHole(long offset) {
    return !pages.containsKey(offset / PAGE);
  }

  /** Makes all written data durable, except for the sectors that a failed flush did not persist. */
  void flush() {
    olderVersions.keySet().retainAll(failedFlushSectors);
  }

  /** Returns the sectors that a failed flush did not persist, in ascending order. */
  List<Long> failedFlushSectors() {
    return failedFlushSectors.stream().sorted().toList();
  }

  void onFlushFailed() {
    failedFlushSectors.addAll(olderVersions.keySet());
  }

  /** Makes the given sectors durable. */
  void makeDurable(long offset, long length) {
    for (long s = offset / sectorBytes; s < (offset + length) / sectorBytes; s++) {
      olderVersions.remove(s);
      failedFlushSectors.remove(s);
    }
  }

  int unflushedSectors() {
    return olderVersions.size();
  }

  /**
   * Simulates a power cut, in which each unflushed sector may revert to an older version. The
   * probability of reverting is chosen at random for each power cut. The probability can be 1 (all
   * unflushed sectors revert) or 0 (no sector reverts).
   */
  void powerCut(RandomGenerator random) {
    double loss =
        switch (random.nextInt(4)) {
          case 0 -> 1;
          case 1 -> 0;
          default -> random.nextDouble();
        };
    // The order is fixed, so that the seed determines the result.
    for (long s : olderVersions.keySet().stream().sorted().toList()) {
      if (random.nextDouble() < loss) {
        List<byte[]> versions = olderVersions.get(s);
        put(s, versions.get(random.nextInt(versions.size())));
      }
    }
    olderVersions.clear();
    failedFlushSectors.clear();
  }

  /** Returns a copy of the current content, by page number. */
  Map<Long, byte[]> copy() {
    Map<Long, byte[]> copy = new HashMap<>();
    pages.forEach((number, page) -> copy.put(number, page.clone()));
    return copy;
  }

  /** Durably replaces the whole content with a copy taken earlier. */
  void restore(Map<Long, byte[]> copy) {
    pages.clear();
    copy.forEach((number, page) -> pages.put(number, page.clone()));
    olderVersions.clear();
    failedFlushSectors.clear();
  }

  /**
   * Changes content while bypassing the cache. The change is durable immediately, and no older
   * version is retained.
   */
  void corrupt(long offset, byte[] data) {
    write(offset, data);
    makeDurable(offset, data.length);
  }

  private void writeSector(long number, byte[] data) {
    byte[] before = new byte[sectorBytes];
    read(number * sectorBytes, before);
    List<byte[]> versions = olderVersions.computeIfAbsent(number, _ -> new ArrayList<>(1));
    if (versions.size() == MAX_VERSIONS) {
      versions.remove(1);
    }
    versions.add(before);
    failedFlushSectors.remove(number);
    put(number, data);
  }

  private void put(long number, byte[] data) {
    long offset = number * sectorBytes;
    byte[] page = pages.computeIfAbsent(offset / PAGE, _ -> new byte[PAGE]);
    System.arraycopy(data, 0, page, (int) (offset % PAGE), sectorBytes);
  }
}

package io.mirrorctl.core.array;

import com.google.common.collect.Lists;
import java.io.IOException;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.stream.IntStream;

/**
 * Enumerates all disk states that a power cut can leave during a {@link DiskLog}. Each sector that
 * was written since a disk's last flush, or is in flight, may independently hold any of its
 * versions. Within a step, each disk is interrupted at its own point.
 *
 * <p>Only the cuts during a flush or a durable write, and the cut at the end, are examined. Any
 * state that an earlier cut can leave can also be left by the next of these.
 */
public final class CrashPoints {

  /** Receives each outcome of each crash point. */
  @FunctionalInterface
  public interface OutcomeChecker {
    /**
     * Checks one outcome. {@code promised} is what the array had guaranteed to its clients at that
     * moment.
     */
    void check(List<DiskImage> disks, int[] promised) throws IOException;
  }

  /**
   * A disk with its cache. For each sector it lists the possible contents after a power cut, newest
   * last.
   */
  private static final class Cache {
    private final TreeMap<Long, List<DiskImage.Content>> sectors = new TreeMap<>();

    Cache copy() {
      Cache copy = new Cache();
      copy.sectors.putAll(sectors); // The lists are never modified.
      return copy;
    }

    void flush() {
      sectors.replaceAll((_, versions) -> List.of(versions.getLast()));
    }

    void write(DiskLog.Entry entry, boolean durable) {
      long sector = entry.sector();
      for (DiskImage.Content content : entry.contents()) {
        List<DiskImage.Content> versions = new ArrayList<>(4);
        if (!durable) {
          versions.addAll(sectors.getOrDefault(sector, List.of(DiskImage.Content.ZERO)));
          versions.remove(content);
        }
        versions.add(content);
        sectors.put(sector, List.copyOf(versions));
        sector++;
      }
    }

    void end(DiskLog.Entry entry) {
      if (entry.isFlush()) {
        flush();
      } else {
        write(entry, entry.durable());
      }
    }
  }

  private final List<Cache> caches = new ArrayList<>();
  private final OutcomeChecker checker;
  private long cuts;

  /**
   * Creates the enumerator.
   *
   * @param disks the disks before the first log entry
   */
  public CrashPoints(List<DiskImage> disks, OutcomeChecker checker) {
    this.checker = checker;
    for (DiskImage disk : disks) {
      Cache cache = new Cache();
      disk.sectors().forEach((sector, content) -> cache.sectors.put(sector, List.of(content)));
      caches.add(cache);
    }
  }

  public long cuts() {
    return cuts;
  }

  /**
   * Replays the log and checks the possible outcomes from the given step on.
   *
   * @param promised what is guaranteed once the whole log has completed
   */
  public void check(List<DiskLog.Entry> log, int fromStep, int[] promised) throws IOException {
    for (Map.Entry<Integer, List<DiskLog.Entry>> step : steps(log).entrySet()) {
      if (step.getKey() >= fromStep) {
        checkStep(step.getValue());
      }
      replay(step.getValue());
    }
    checkCut(caches, promised);
  }

  /**
   * Checks the possible outcomes when two nodes were writing concurrently and each is interrupted
   * at its own point.
   *
   * @param one the operations of the first node, without a flush
   * @param other the operations of the second node, without a flush
   */
  void checkConcurrent(List<DiskLog.Entry> one, List<DiskLog.Entry> other, int[] promised)
      throws IOException {
    for (List<Cache> cut : cuts(caches, one)) {
      for (List<Cache> both : cuts(cut, other)) {
        checkCut(both, promised);
      }
    }
  }

  /** Returns every state that the log may have reached, including its end. */
  private static List<List<Cache>> cuts(List<Cache> before, List<DiskLog.Entry> log) {
    List<List<Cache>> cuts = new ArrayList<>();
    List<Cache> now = before;
    for (List<DiskLog.Entry> step : steps(log).values()) {
      List<List<Cache>> points = points(now, step);
      cuts.addAll(Lists.cartesianProduct(points));
      now = points.stream().map(List::getLast).toList();
    }
    cuts.add(now);
    return cuts;
  }

  private static Map<Integer, List<DiskLog.Entry>> steps(List<DiskLog.Entry> log) {
    Map<Integer, List<DiskLog.Entry>> steps = new TreeMap<>();
    log.forEach(entry -> steps.computeIfAbsent(entry.step(), _ -> new ArrayList<>()).add(entry));
    return steps;
  }

  /** Returns the possible states of each disk within the step. */
  private static List<List<Cache>> points(List<Cache> before, List<DiskLog.Entry> step) {
    return IntStream.range(0, before.size())
        .mapToObj(
            disk -> points(before.get(disk), step.stream().filter(e -> e.disk() == disk).toList()))
        .toList();
  }

  /** Replays the log without checking outcomes. */
  void replay(List<DiskLog.Entry> log) {
    log.forEach(entry -> caches.get(entry.disk()).end(entry));
  }

  /**
   * Checks every combination of the disks' positions in the step, except that in which all have
   * finished.
   */
  private void checkStep(List<DiskLog.Entry> step) throws IOException {
    List<List<Cache>> points = points(caches, step);
    for (List<Cache> cut : Lists.cartesianProduct(points)) {
      boolean atEnd =
          IntStream.range(0, cut.size())
              .allMatch(disk -> cut.get(disk) == points.get(disk).getLast());
      if (!atEnd) {
        checkCut(cut, step.getFirst().promised().toArray());
      }
    }
  }

  /**
   * Returns the disk's state while each entry that makes data durable is in flight, and after all
   * entries have completed.
   */
  private static List<Cache> points(Cache before, List<DiskLog.Entry> entries) {
    List<Cache> points = new ArrayList<>();
    Cache now = before.copy();
    for (DiskLog.Entry entry : entries) {
      if (entry.durable()) {
        Cache cut = now.copy();
        if (!entry.isFlush()) {
          cut.write(entry, false);
        }
        points.add(cut);
      }
      now.end(entry);
    }
    points.add(now);
    return points;
  }

  private record Choice(int disk, long sector, List<DiskImage.Content> contents) {}

  private void checkCut(List<Cache> cut, int[] promised) throws IOException {
    cuts++;
    List<Choice> choices = new ArrayList<>();
    List<DiskImage> disks = new ArrayList<>();
    for (int disk = 0; disk < cut.size(); disk++) {
      Map<Long, DiskImage.Content> settled = new HashMap<>();
      for (Map.Entry<Long, List<DiskImage.Content>> sector : cut.get(disk).sectors.entrySet()) {
        settled.put(sector.getKey(), sector.getValue().getLast());
        if (sector.getValue().size() > 1) {
          choices.add(new Choice(disk, sector.getKey(), sector.getValue()));
        }
      }
      disks.add(new DiskImage(settled));
    }
    for (List<DiskImage.Content> chosen :
        Lists.cartesianProduct(choices.stream().map(Choice::contents).toList())) {
      List<DiskImage> left = new ArrayList<>(disks);
      for (int i = 0; i < chosen.size(); i++) {
        Choice choice = choices.get(i);
        left.set(choice.disk(), left.get(choice.disk()).with(choice.sector(), chosen.get(i)));
      }
      checker.check(left, promised);
    }
  }
}

package io.mirrorctl.dlm.simulation;

import io.mirrorctl.core.env.Invariant;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Set;

/**
 * What clients have seen of a sector that all of them write at the same time, and whether their
 * requests could have taken effect one after the other, each between its begin and its answer.
 *
 * <p>As no two writes are the same, this follows from when each was first and last seen: P. B.
 * Gibbons and E. Korach, Testing Shared Memories, SIAM Journal on Computing 26 (1997), section 4.
 *
 * <p>A power cut may undo writes, but none that was durable, and none that such a one has replaced
 * comes back. What is left then is as if it had been written durably at that moment.
 */
final class SectorHistory {
  private static final long NEVER = Long.MAX_VALUE;

  /** A write, and when it was seen since the last power cut. */
  private static final class Version {
    private final long begin;
    private long firstEnd = NEVER;
    private long lastBegin;
    private boolean durable;

    /** Whether no power cut can have left it. */
    private boolean gone;

    private Version(long begin) {
      this.begin = begin;
      lastBegin = begin;
    }

    /** Whether it was there for some time without doubt. */
    private boolean stayed() {
      return firstEnd < lastBegin;
    }

    private void seen(long begin, long end) {
      firstEnd = Math.min(firstEnd, end);
      lastBegin = Math.max(lastBegin, begin);
    }

    /** Whether the other one came after it without doubt. */
    private boolean isBefore(Version other) {
      return firstEnd < other.lastBegin;
    }
  }

  private final int sector;
  private List<Version> versions = new ArrayList<>();

  /** The versions of which updates were made since the last power cut. */
  private final Set<Integer> replaced = new HashSet<>();

  private long now;
  private long lastCut;

  /**
   * @param sector for what is said of it; it holds version 0
   */
  SectorHistory(int sector) {
    this.sector = sector;
    written(write(), true);
  }

  int sector() {
    return sector;
  }

  /** A request begins now. */
  long begin() {
    return ++now;
  }

  /** A write begins now; returns its version, the next one. */
  int write() {
    versions.add(new Version(begin()));
    return versions.size() - 1;
  }

  /**
   * The write has been answered. One that never is may have taken effect, or may yet.
   *
   * @param durable whether it was to be
   */
  void written(int version, boolean durable) {
    Version written = versions.get(version);
    read(written.begin, version);
    written.durable |= durable && written.begin > lastCut;
  }

  /** A write has been answered that was made of what it found, an earlier version. */
  void updated(int before, int version, boolean durable) {
    long begin = versions.get(version).begin;
    read(begin, before);
    written(version, durable);
    Invariant.check(
        begin < lastCut || replaced.add(before),
        "sector %d: two updates were made of version %d, and one of them is lost",
        sector,
        before);
  }

  /** A read that began then has been answered with this version. */
  void read(long begin, int version) {
    if (begin < lastCut) {
      return; // nobody knows whether the answer came before the power went
    }
    Version found = versions.get(version);
    Invariant.check(
        !found.gone,
        "sector %d: version %d is there after a power cut, and one that replaced it was durable",
        sector,
        version);
    found.seen(begin, ++now);
  }

  /** A flush that began then has been answered. */
  void flushed(long begin) {
    if (begin > lastCut) {
      versions.stream()
          .filter(version -> version.firstEnd < begin)
          .forEach(version -> version.durable = true);
    }
  }

  /** The power goes. Nothing that is under way takes effect any more. */
  void powerCut() {
    check();
    List<Version> durable = versions.stream().filter(version -> version.durable).toList();
    lastCut = ++now;
    replaced.clear();
    versions =
        new ArrayList<>(versions.stream().map(version -> afterCut(version, durable)).toList());
  }

  private Version afterCut(Version version, List<Version> durable) {
    var left = new Version(version.begin);
    left.seen(lastCut, lastCut);
    left.durable = true;
    left.gone = version.gone || durable.stream().anyMatch(later -> isReplaced(version, later));
    return left;
  }

  /** Whether the other one came after it, or after one that did. */
  private boolean isReplaced(Version version, Version later) {
    return version != later
        && (version.isBefore(later)
            || versions.stream().anyMatch(one -> version.isBefore(one) && one.isBefore(later)));
  }

  /** Looks for an order of all requests since the last power cut. */
  void check() {
    for (int a = 0; a < versions.size(); a++) {
      Version one = versions.get(a);
      for (int b = 0; one.stayed() && b < versions.size(); b++) {
        Version other = versions.get(b);
        boolean isWithin = other.lastBegin > one.firstEnd && other.firstEnd < one.lastBegin;
        Invariant.check(
            a == b || !isWithin,
            "sector %d: version %d was there when version %d came, and again afterwards",
            sector,
            a,
            b);
      }
    }
  }
}

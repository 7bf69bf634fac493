package io.mirrorctl.core.array.internal.io;

import io.mirrorctl.core.array.ReadPolicy;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.membership.MemberSet;
import java.util.Comparator;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.Predicate;

/**
 * The implementations of {@link ReadPolicy}, each of which selects the in-sync member that serves a
 * read.
 */
public enum ReadBalancingStrategy {
  LOCAL {
    @Override
    public Optional<MirrorLeg> choose(
        MemberSet set, long unit, boolean identical, Predicate<MirrorLeg> usable) {
      return identical ? byHash(set, unit, usable) : byLowestRole(set, usable);
    }
  },
  BALANCED {
    @Override
    public Optional<MirrorLeg> choose(
        MemberSet set, long unit, boolean identical, Predicate<MirrorLeg> usable) {
      return identical
          ? byHash(set, ROUND_ROBIN_COUNTER.incrementAndGet(), usable)
          : byLowestRole(set, usable);
    }
  },
  CLUSTERED {
    @Override
    public Optional<MirrorLeg> choose(
        MemberSet set, long unit, boolean identical, Predicate<MirrorLeg> usable) {
      return byHash(set, unit, usable);
    }

    @Override
    boolean needsIdenticalCheck() {
      return false;
    }
  };

  /**
   * The granularity of read balancing. All reads within one unit of this size go to the same
   * member.
   */
  public static final int UNIT_BYTES = 1 << 20;

  private static final AtomicLong ROUND_ROBIN_COUNTER = new AtomicLong();

  /** Returns the implementation of a policy. */
  public static ReadBalancingStrategy of(ReadPolicy policy) {
    return switch (policy) {
      case LOCAL -> LOCAL;
      case BALANCED -> BALANCED;
      case CLUSTERED -> CLUSTERED;
    };
  }

  /**
   * Returns the member to read from, or an empty result if no in-sync member is usable.
   *
   * @param unit the offset of the read divided by {@link #UNIT_BYTES}
   * @param identical whether the in-sync members hold the same data in the range to be read
   * @param usable a filter that excludes members, for example those that have just failed to read
   *     the range
   */
  public abstract Optional<MirrorLeg> choose(
      MemberSet set, long unit, boolean identical, Predicate<MirrorLeg> usable);

  /**
   * Returns true if this policy needs to know whether the members hold the same data. If this
   * method returns false, the caller need not compute the {@code identical} argument of {@code
   * choose}.
   */
  boolean needsIdenticalCheck() {
    return true;
  }

  private static Optional<MirrorLeg> byLowestRole(MemberSet set, Predicate<MirrorLeg> usable) {
    return set.inSync().stream()
        .filter(usable)
        .min(
            Comparator.comparing((MirrorLeg leg) -> leg.member().isWriteMostly())
                .thenComparingInt(MirrorLeg::role));
  }

  private static Optional<MirrorLeg> byHash(MemberSet set, long unit, Predicate<MirrorLeg> usable) {
    MirrorLeg best = null;
    for (MirrorLeg leg : set.inSync()) {
      if (usable.test(leg) && (best == null || ranksHigher(leg, best, unit))) {
        best = leg;
      }
    }
    return Optional.ofNullable(best);
  }

  private static boolean ranksHigher(MirrorLeg leg, MirrorLeg best, long unit) {
    if (leg.member().isWriteMostly() != best.member().isWriteMostly()) {
      return best.member().isWriteMostly();
    }
    int byHash =
        Long.compareUnsigned(hash(leg.member().uuid(), unit), hash(best.member().uuid(), unit));
    return byHash != 0 ? byHash > 0 : leg.member().uuid().compareTo(best.member().uuid()) > 0;
  }

  /**
   * Computes the hash that decides which member serves the reads of a region. Each region is {@code
   * UNIT_BYTES} long. All nodes must use the same hash function. If you change the hash function,
   * also change the version number in the parameters that nodes present when they join the cluster.
   */
  public static long hash(UUID uuid, long unit) {
    return mix(
        mix(uuid.getMostSignificantBits() ^ mix(uuid.getLeastSignificantBits())) ^ mix(unit));
  }

  private static long mix(long value) {
    long z = value + 0x9E3779B97F4A7C15L;
    z = (z ^ (z >>> 30)) * 0xBF58476D1CE4E5B9L;
    z = (z ^ (z >>> 27)) * 0x94D049BB133111EBL;
    return z ^ (z >>> 31);
  }
}

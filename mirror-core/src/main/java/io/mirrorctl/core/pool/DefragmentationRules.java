package io.mirrorctl.core.pool;

import static java.util.stream.Collectors.toSet;

import io.mirrorctl.core.block.MappedExtent;
import java.util.List;
import java.util.Set;
import java.util.function.ToLongFunction;

/**
 * Decides which regions of its members a pool rewrites; see docs/protocols/fragmentation.md. A
 * snapshot keeps the old blocks of a rewritten region, so a pool tolerates more fragments as its
 * spare room shrinks.
 *
 * @param promisedBytes what the pool would have promised after the next snapshot of each volume
 *     that has one
 * @param usedBytes the storage in use
 */
record DefragmentationRules(PoolSpace space, boolean rotating, long promisedBytes, long usedBytes) {
  /** The unit that is examined and rewritten. */
  static final int REGION_BYTES = 1 << 20;

  private static final int ROTATING_JUMPS = 8;
  private static final int SOLID_JUMPS = 32;

  /** While a pool has used at most this share of its room, it rewrites regions with these jumps. */
  private record Tier(double share, int jumps) {}

  private static final List<Tier> TIERS =
      List.of(new Tier(0.6, ROTATING_JUMPS), new Tier(0.75, SOLID_JUMPS), new Tier(0.9, 64));

  /** What becomes of a region. */
  enum Verdict {
    KEEP,
    REWRITE,
    /** The region is fragmented, but the pool has no room to spare for it. */
    POSTPONE
  }

  static DefragmentationRules of(
      PoolStatus status, ToLongFunction<PoolFile> exclusiveBytes, boolean rotating) {
    Set<String> volumesWithImages =
        status.images().stream().map(image -> image.id().volume()).collect(toSet());
    // The next images will keep every block. Unlike the charges, this figure is never outdated.
    long promised = status.space().memberBytes();
    for (PoolFile file : status.files()) {
      promised += file.sizeBytes();
      promised -=
          volumesWithImages.contains(file.name().volume()) ? 0 : exclusiveBytes.applyAsLong(file);
    }
    PoolSpace space = status.space();
    return new DefragmentationRules(
        space, rotating, Math.max(promised, space.promisedBytes()), space.usedBytes());
  }

  /** Returns the rules that apply once the given extents have been rewritten. */
  DefragmentationRules after(List<MappedExtent> region) {
    long retained =
        region.stream().filter(MappedExtent::isShared).mapToLong(MappedExtent::length).sum();
    return new DefragmentationRules(
        space, rotating, promisedBytes + retained, usedBytes + retained);
  }

  /** Judges the written extents of one region. */
  Verdict judge(List<MappedExtent> region) {
    int jumps = MappedExtent.jumps(region);
    // A rewrite cannot remove the extents that holes cause.
    if (jumps < (rotating ? ROTATING_JUMPS : SOLID_JUMPS) || 2 * jumps < region.size()) {
      return Verdict.KEEP;
    }
    DefragmentationRules next = after(region);
    double share = next.shareOfRoom();
    // The warning snapshot-space expects a later snapshot to add as much as the next one.
    boolean fitsTwice = 2 * next.promisedBytes - space.promisedBytes() <= space.promiseLimitBytes();
    boolean isAffordable =
        region.stream().noneMatch(MappedExtent::isShared)
            || (fitsTwice
                && TIERS.stream().anyMatch(tier -> share <= tier.share() && jumps >= tier.jumps()));
    return isAffordable && !space.isFull() ? Verdict.REWRITE : Verdict.POSTPONE;
  }

  private double shareOfRoom() {
    return Math.max(
        (double) promisedBytes / space.promiseLimitBytes(),
        usedBytes / (space.capacityBytes() * PoolSpace.WARNING_SHARE));
  }
}

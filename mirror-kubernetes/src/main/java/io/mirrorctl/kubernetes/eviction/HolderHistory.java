package io.mirrorctl.kubernetes.eviction;

import com.google.common.base.Ticker;
import io.mirrorctl.nbd.failover.PodHolder;
import java.time.Duration;
import java.util.HashMap;
import java.util.HashSet;
import java.util.Map;
import java.util.OptionalLong;
import java.util.Set;
import java.util.UUID;
import java.util.stream.Collectors;

/**
 * What a driver has seen of the leases. After all hosts have restarted, every holder is silent
 * until its kubelet has staged again, so a new driver judges only holders that it has seen alive. A
 * node may need minutes to start all volumes, so each volume has a grace period of its own.
 *
 * <p>Threading: not thread-safe.
 */
final class HolderHistory {
  /** The time after which a driver judges a holder that it has not seen renew. */
  static final Duration STARTUP_GRACE = Duration.ofMinutes(2);

  private final Ticker clock;
  private final Set<UUID> renewed = new HashSet<>();
  private final Map<UUID, Long> firstSeenNanos = new HashMap<>();
  private Map<UUID, PodHolder> latest = Map.of();
  private OptionalLong startNanos = OptionalLong.empty();

  HolderHistory(Ticker clock) {
    this.clock = clock;
  }

  void observe(Map<UUID, PodHolder> holders) {
    if (startNanos.isEmpty()) {
      startNanos = OptionalLong.of(clock.read());
    }
    holders.forEach((volume, holder) -> {
      firstSeenNanos.putIfAbsent(volume, clock.read());
      if (latest.getOrDefault(volume, holder).renewals() != holder.renewals()) {
        renewed.add(volume);
      }
    });
    renewed.retainAll(holders.keySet());
    firstSeenNanos.keySet().retainAll(holders.keySet());
    latest = holders;
  }

  /**
   * Returns whether a volume may be the reason for an eviction. If the node reports no holder, the
   * volume may not have started yet, so it counts only against a host that is not ready.
   */
  boolean mayJudge(UUID volume, boolean isHostReady) {
    return latest.containsKey(volume)
        ? mayJudgeHolder(volume)
        : !isHostReady && startNanos.stream().anyMatch(this::hasGraceEnded);
  }

  private boolean mayJudgeHolder(UUID volume) {
    Long firstSeen = firstSeenNanos.get(volume);
    return renewed.contains(volume) || (firstSeen != null && hasGraceEnded(firstSeen));
  }

  private boolean hasGraceEnded(long sinceNanos) {
    return clock.read() - sinceNanos >= STARTUP_GRACE.toNanos();
  }

  /** Returns the holders that have lost a volume which this driver may judge. */
  Map<UUID, PodHolder> lost() {
    return latest.entrySet().stream()
        .filter(entry ->
            entry.getValue().state() != PodHolder.State.HELD && mayJudgeHolder(entry.getKey()))
        .collect(Collectors.toMap(Map.Entry::getKey, Map.Entry::getValue));
  }
}

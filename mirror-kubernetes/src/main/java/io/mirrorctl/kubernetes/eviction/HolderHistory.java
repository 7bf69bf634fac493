package io.mirrorctl.kubernetes.eviction;

import com.google.common.base.Ticker;
import io.mirrorctl.nbd.failover.PodHolder;
import java.time.Duration;
import java.util.HashSet;
import java.util.Map;
import java.util.OptionalLong;
import java.util.Set;
import java.util.UUID;
import java.util.stream.Collectors;

/**
 * What a driver has seen of the leases. After all hosts have restarted, every holder is silent
 * until its kubelet has staged again, so a new driver judges only holders that it has seen alive.
 *
 * <p>Threading: not thread-safe.
 */
final class HolderHistory {
  /** The time after which a driver judges all holders. */
  static final Duration STARTUP_GRACE = Duration.ofMinutes(2);

  private final Ticker clock;
  private final Set<UUID> renewed = new HashSet<>();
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
      if (latest.getOrDefault(volume, holder).renewals() != holder.renewals()) {
        renewed.add(volume);
      }
    });
    renewed.retainAll(holders.keySet());
    latest = holders;
  }

  boolean mayJudge(UUID volume) {
    return renewed.contains(volume)
        || startNanos.stream().anyMatch(start -> clock.read() - start >= STARTUP_GRACE.toNanos());
  }

  /** Returns the holders that have lost a volume which this driver may judge. */
  Map<UUID, PodHolder> lost() {
    return latest.entrySet().stream()
        .filter(
            entry -> entry.getValue().state() != PodHolder.State.HELD && mayJudge(entry.getKey()))
        .collect(Collectors.toMap(Map.Entry::getKey, Map.Entry::getValue));
  }
}

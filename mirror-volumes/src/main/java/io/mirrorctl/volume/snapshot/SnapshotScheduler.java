package io.mirrorctl.volume.snapshot;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.env.Backoff;
import io.mirrorctl.volume.VolumeReconciler;
import io.mirrorctl.volume.state.BackgroundSteps;
import io.mirrorctl.volume.state.ScheduleRecord;
import io.mirrorctl.volume.state.SnapshotInfo;
import io.mirrorctl.volume.state.SnapshotListener;
import io.mirrorctl.volume.state.SnapshotPolicy;
import io.mirrorctl.volume.state.SnapshotRecord;
import io.mirrorctl.volume.state.VolumeContext;
import io.mirrorctl.volume.state.VolumeFile;
import io.mirrorctl.volume.state.VolumeRecord;
import io.mirrorctl.volume.state.WorkState;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Collections;
import java.util.Comparator;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.Collectors;

/**
 * Takes and prunes the scheduled snapshots of the volumes that this node maintains; see
 * docs/protocols/schedules.md. It stores nothing, so another node can take over at any time.
 *
 * <p>Threading: {@link #requestSteps} runs in the passes of the {@link VolumeReconciler}. Any
 * thread may call the other methods.
 */
public final class SnapshotScheduler {
  private static final System.Logger LOG = System.getLogger(SnapshotScheduler.class.getName());

  /** The limit for each new snapshot, because a restored store can revive a shorter policy. */
  private static final int MAX_DELETIONS = 4;

  /** Even a failed attempt can pause the volume's I/O and clone its members. */
  private static final Backoff RETRY = new Backoff(Duration.ofSeconds(5), Duration.ofMinutes(5));

  /** How far another node's clock may be ahead before its snapshots count as misdated. */
  private static final Duration MAX_CLOCK_SKEW = Duration.ofMinutes(5);

  /** The last failed attempt at a snapshot that is still due. */
  private record Failure(String name, String reason, long millis, Duration delay) {}

  private final VolumeContext context;
  private final Snapshots snapshots;
  private final Map<UUID, Failure> failures = new ConcurrentHashMap<>();
  private volatile Set<UUID> misdated = Set.of();
  private volatile SnapshotListener listener = new SnapshotListener() {};

  public SnapshotScheduler(VolumeContext context, Snapshots snapshots) {
    this.context = context;
    this.snapshots = snapshots;
  }

  void setListener(SnapshotListener next) {
    listener = next;
  }

  /** Returns why this node has failed to take the snapshot that is due. */
  Optional<String> failure(UUID array) {
    return Optional.ofNullable(failures.get(array)).map(Failure::reason);
  }

  /** Returns the rules of a volume at this moment. */
  ScheduleRules rulesNow(VolumeRecord volume, SnapshotPolicy policy, List<SnapshotInfo> all) {
    return ScheduleRules.of(volume, policy, all, misdated, context.env().wallClock().instant());
  }

  /** Returns the snapshots of a replica's series that a policy no longer keeps. */
  public List<SnapshotRecord> expired(UUID series, SnapshotPolicy policy, List<SnapshotInfo> all) {
    return new ScheduleRules(series, policy, all, misdated, context.env().wallClock().instant())
        .expired();
  }

  private void findMisdated(List<SnapshotInfo> all) {
    Instant limit = context.env().wallClock().instant().plus(MAX_CLOCK_SKEW);
    misdated =
        all.stream()
            .map(SnapshotInfo::record)
            .filter(one -> one.time().isAfter(limit) || misdated.contains(one.uuid()))
            .map(SnapshotRecord::uuid)
            .collect(Collectors.toUnmodifiableSet());
  }

  /**
   * Starts the snapshots that are due. All volumes are due at the same time, but a pool takes one
   * snapshot at a time, so they wait here instead of competing for the lock of the records.
   */
  void requestSteps(BackgroundSteps steps, List<SnapshotInfo> all) {
    findMisdated(all);
    Set<UUID> busyPools = new HashSet<>();
    List<VolumeRecord> due = new ArrayList<>();
    for (VolumeRecord volume : context.records().cached().all()) {
      if (steps.isRunning(key(volume))) {
        busyPools.addAll(poolsOf(volume));
      } else if (rules(volume, context.records().schedules(), all)
          .filter(ScheduleRules::isDue)
          .isPresent()) {
        due.add(volume);
      } else {
        failures.remove(volume.uuid());
      }
    }
    due.sort(Comparator.comparingLong(this::retryMillis));
    for (VolumeRecord volume : due) {
      if (retryMillis(volume) <= context.env().millis()
          && Collections.disjoint(busyPools, poolsOf(volume))) {
        busyPools.addAll(poolsOf(volume));
        steps.request(key(volume), volume.name(), () -> run(volume));
      }
    }
  }

  private static String key(VolumeRecord volume) {
    return "schedule " + volume.uuid();
  }

  private static List<UUID> poolsOf(VolumeRecord volume) {
    return volume.memberFiles().stream().map(VolumeFile::pool).toList();
  }

  private long retryMillis(VolumeRecord volume) {
    Failure last = failures.get(volume.uuid());
    return last == null ? Long.MIN_VALUE : last.millis() + last.delay().toMillis();
  }

  /** Returns the rules of a volume, if this node may apply them now. */
  private Optional<ScheduleRules> rules(
      VolumeRecord volume, Map<UUID, ScheduleRecord> schedules, List<SnapshotInfo> all) {
    UUID array = volume.uuid();
    return Optional.ofNullable(schedules.get(array))
        .map(ScheduleRecord::policy)
        .filter(policy -> !policy.isOff() && volume.state() == VolumeRecord.State.READY)
        .filter(_ -> context.isMaintainer(array) && isComplete(array))
        .map(policy -> rulesNow(volume, policy, all));
  }

  /**
   * An interrupted rollback needs its snapshots, and leaves no data that is worth a new one. A
   * demoted volume does not change.
   */
  private boolean isComplete(UUID array) {
    return context
        .host()
        .running(array)
        .filter(running -> !running.array().incomplete().refusesClients())
        .isPresent();
  }

  private Optional<ScheduleRules> latestRules(VolumeRecord volume) throws IOException {
    List<SnapshotInfo> all = snapshots.refresh();
    return rules(volume, context.records().locked(_ -> context.records().readSchedules()), all);
  }

  private boolean run(VolumeRecord volume) throws IOException {
    Optional<String> name =
        latestRules(volume).filter(ScheduleRules::isDue).map(ScheduleRules::nextName);
    if (name.isEmpty() || !take(volume, name.get())) {
      return false;
    }
    prune(volume);
    return true;
  }

  private boolean take(VolumeRecord volume, String name) {
    try {
      listener.onTaken(snapshots.createScheduled(volume.uuid(), volume.name(), name));
      failures.remove(volume.uuid());
      return true;
    } catch (IOException e) {
      Failure last = failures.get(volume.uuid());
      failures.put(
          volume.uuid(),
          new Failure(
              name,
              String.valueOf(e.getMessage()),
              context.env().millis(),
              RETRY.after(last == null ? Duration.ZERO : last.delay())));
      if (last == null || !last.name().equals(name)) {
        listener.onFailed(volume.name(), name, e);
      }
      return false;
    }
  }

  /** Decides again before each deletion, because the policy and the pools can change meanwhile. */
  private void prune(VolumeRecord volume) throws IOException {
    Set<UUID> tried = new HashSet<>();
    int deleted = 0;
    while (deleted < MAX_DELETIONS) {
      Optional<SnapshotRecord> next =
          latestRules(volume).stream()
              .flatMap(rules -> rules.expired().stream())
              .filter(one -> !tried.contains(one.uuid()))
              .findFirst();
      if (next.isEmpty()) {
        return;
      }
      tried.add(next.get().uuid());
      if (delete(next.get())) {
        deleted++;
      }
    }
  }

  /** Returns false if the deletion is refused, as it is for an open snapshot. */
  private boolean delete(SnapshotRecord snapshot) throws IOException {
    try {
      listener.onDeleted(
          snapshots.delete(snapshot.volume(), snapshot.uuid().toString(), false).record());
      return true;
    } catch (ArrayException e) {
      if (WorkState.of(e).isPresent()) {
        throw e;
      }
      LOG.log(Level.INFO, "an expired snapshot is kept until the next one: {0}", e.getMessage());
      return false;
    }
  }
}

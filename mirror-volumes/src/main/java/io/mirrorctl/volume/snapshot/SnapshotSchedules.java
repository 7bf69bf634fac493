package io.mirrorctl.volume.snapshot;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.pool.SnapshotId;
import io.mirrorctl.volume.state.ReplicaIds;
import io.mirrorctl.volume.state.Replication;
import io.mirrorctl.volume.state.RunningVolume;
import io.mirrorctl.volume.state.ScheduleRecord;
import io.mirrorctl.volume.state.SnapshotInfo;
import io.mirrorctl.volume.state.SnapshotListener;
import io.mirrorctl.volume.state.SnapshotPolicy;
import io.mirrorctl.volume.state.SnapshotRecord;
import io.mirrorctl.volume.state.VolumeContext;
import io.mirrorctl.volume.state.VolumeFile;
import io.mirrorctl.volume.state.VolumeLimits;
import io.mirrorctl.volume.state.VolumeRecord;
import io.mirrorctl.volume.state.VolumeRecords;
import io.mirrorctl.volume.state.VolumeReport;
import java.io.IOException;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.stream.Stream;

/**
 * Sets and reports the schedules that the {@link SnapshotScheduler} applies.
 *
 * <p>Threading: any thread. The methods that throw {@link IOException} block.
 */
public final class SnapshotSchedules {

  /**
   * How long a snapshot may be due, including the time that it waits for those of other volumes.
   */
  static final Duration MAX_DELAY = Duration.ofHours(1);

  /** How long a snapshot may be due while no schedule makes progress. */
  private static final Duration MAX_IDLE_DELAY = Duration.ofMinutes(1);

  /**
   * What this node knows about the schedule of a volume.
   *
   * @param policy the policy, or empty if the volume has scheduled snapshots but no readable record
   * @param due when the next snapshot is or was due, if any is
   * @param missed whether that snapshot has failed or is overdue
   * @param failure why that snapshot has not been taken, if this node has tried to take it
   */
  public record Status(
      String volume,
      Optional<SnapshotPolicy> policy,
      Optional<Instant> due,
      boolean missed,
      Optional<String> failure) {}

  private final VolumeContext context;
  private final Snapshots snapshots;
  private final SnapshotScheduler scheduler;

  public SnapshotSchedules(
      VolumeContext context, Snapshots snapshots, SnapshotScheduler scheduler) {
    this.context = context;
    this.snapshots = snapshots;
    this.scheduler = scheduler;
  }

  /** Sets the listener for the snapshots that this node takes and deletes automatically. */
  public void setListener(SnapshotListener listener) {
    scheduler.setListener(listener);
  }

  /**
   * The outcome of {@link #set}.
   *
   * @param expired the existing snapshots that the policy does not keep
   */
  public record Change(Status status, List<SnapshotRecord> expired) {}

  /** Sets the policy of a volume. This method itself neither takes nor deletes a snapshot. */
  public Change set(String name, SnapshotPolicy policy, boolean dryRun) throws IOException {
    List<SnapshotInfo> all = snapshots.refresh();
    return context
        .records()
        .locked(current -> {
          VolumeRecord volume = current.ready(name);
          Map<UUID, ScheduleRecord> stored = context.records().readSchedules();
          Optional<ScheduleRecord> before = Optional.ofNullable(stored.get(volume.uuid()));
          Instant now = context.env().wallClock().instant();
          List<SnapshotRecord> expired = List.of();
          if (!policy.isOff()) {
            ScheduleRules rules = scheduler.rulesNow(volume, policy, all);
            checkLimit(volume, policy, current, stored, context.records().readReplication());
            // A schedule that is stuck must remain adjustable.
            if (before.filter(old -> !old.policy().isOff()).isEmpty()) {
              checkFirstSnapshot(volume, rules.nextName());
            }
            expired = rules.expired();
          }
          // Repeating the command must not hide a missed schedule.
          ScheduleRecord next =
              before
                  .filter(old -> old.policy().equals(policy))
                  .orElseGet(() -> new ScheduleRecord(policy.toString(), now.toEpochMilli()));
          if (!dryRun) {
            context.records().setSchedule(volume.uuid(), Optional.of(next));
          }
          return new Change(status(volume, next, all), expired);
        });
  }

  private static void checkLimit(
      VolumeRecord volume,
      SnapshotPolicy policy,
      VolumeRecords.View current,
      Map<UUID, ScheduleRecord> stored,
      Replication replication)
      throws ArrayException {
    int others =
        replication.maxSnapshots()
            + current.all().stream()
                .filter(one -> one.exists() && !one.uuid().equals(volume.uuid()))
                .flatMap(one -> Stream.ofNullable(stored.get(one.uuid())))
                .mapToInt(one -> one.policy().maxSnapshots())
                .sum();
    if (others + policy.maxSnapshots() > VolumeLimits.MAX_SCHEDULED) {
      throw ArrayException.failed(
          "the policy %s needs up to %d snapshots, and those of the other volumes need %d, but only %d of the %d snapshots can be scheduled ones; choose smaller numbers"
              .formatted(
                  policy,
                  policy.maxSnapshots(),
                  others,
                  VolumeLimits.MAX_SCHEDULED,
                  VolumeLimits.MAX_SNAPSHOTS));
    }
  }

  /** Refuses a schedule whose first snapshot would fail until an operator intervenes. */
  private void checkFirstSnapshot(VolumeRecord volume, String name) throws ArrayException {
    var id = new SnapshotId(volume.name(), name, volume.uuid());
    SnapshotRules.checkWritable(id, volume);
    Optional<RunningVolume> running = context.host().running(volume.uuid());
    if (running.isPresent()) {
      SnapshotRules.checkContent(id, running.get().array());
    }
    for (VolumeFile file : volume.memberFiles()) {
      Optional<VolumeReport.PoolState> pool =
          context.pools().cached().find(file.pool()).filter(one -> one.status().isPresent());
      if (pool.isPresent()) {
        SnapshotRules.checkPool(id, pool.get());
        SnapshotRules.checkSpace(id, pool.get(), file);
      }
    }
  }

  /** Reads the records and the pools again, and then works like {@link #list}. */
  public List<Status> refresh() throws IOException {
    List<SnapshotInfo> all = snapshots.refresh();
    var _ = context.records().current();
    return list(all);
  }

  /**
   * Returns the schedules in the order of their volumes, without any I/O.
   *
   * @param all the result of {@link Snapshots#list}
   */
  public List<Status> list(List<SnapshotInfo> all) {
    List<Status> found = new ArrayList<>();
    for (VolumeRecord volume : context.records().cached().all()) {
      if (!volume.exists()) {
        continue;
      }
      ScheduleRecord record = context.records().schedules().get(volume.uuid());
      if (record != null) {
        found.add(status(volume, record, all));
      } else if (all.stream()
          .anyMatch(one ->
              ScheduleRules.isOwn(one, volume.uuid()) && !ReplicaIds.isReceived(one.record()))) {
        found.add(
            new Status(volume.name(), Optional.empty(), Optional.empty(), false, Optional.empty()));
      }
    }
    return found;
  }

  private Status status(VolumeRecord volume, ScheduleRecord record, List<SnapshotInfo> all) {
    SnapshotPolicy policy = record.policy();
    if (policy.isOff() || context.isDemoted(volume.uuid())) {
      return new Status(
          volume.name(), Optional.of(policy), Optional.empty(), false, Optional.empty());
    }
    ScheduleRules rules = scheduler.rulesNow(volume, policy, all);
    Instant due = rules.dueTime(Instant.ofEpochMilli(record.sinceMillis()));
    Optional<String> failure = scheduler.failure(volume.uuid());
    return new Status(
        volume.name(),
        Optional.of(policy),
        Optional.of(due),
        failure.isPresent() || isOverdue(due, all, rules.now()),
        failure);
  }

  /** Detects the obstacles that this node cannot observe, such as a failure on another node. */
  private static boolean isOverdue(Instant due, List<SnapshotInfo> all, Instant now) {
    if (now.isBefore(due.plus(MAX_IDLE_DELAY))) {
      return false;
    }
    return !now.isBefore(due.plus(MAX_DELAY))
        || all.stream().noneMatch(one -> showsProgress(one.record(), now));
  }

  private static boolean showsProgress(SnapshotRecord snapshot, Instant now) {
    return SnapshotId.isScheduled(snapshot.uuid())
        && switch (snapshot.state()) {
          case CREATING -> true;
          case READY -> Duration.between(snapshot.time(), now).abs().compareTo(MAX_IDLE_DELAY) < 0;
          case DELETED -> false;
        };
  }
}

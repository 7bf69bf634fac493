package io.mirrorctl.core.array.internal.management;

import com.google.common.collect.ImmutableSet;
import io.mirrorctl.core.array.internal.membership.MemberSet;
import io.mirrorctl.core.array.internal.membership.SpareAssigner;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.SuperblockFeature;
import io.mirrorctl.core.readd.DiskFailureHistory;
import io.mirrorctl.core.readd.DiskFailureRecord;
import io.mirrorctl.core.readd.DiskId;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;

/**
 * The policy that keeps a role vacant for a member that will probably return soon. The re-add of
 * that member copies only the changed chunks, so it usually restores the redundancy sooner than the
 * full rebuild of a spare would.
 *
 * <p>Each node measures the time from when it first sees the failure, and the first node whose time
 * has expired activates the spare. Nodes of earlier releases do not wait.
 */
final class SpareHoldPolicy implements SpareAssigner.Policy {
  private static final System.Logger LOG = System.getLogger(SpareHoldPolicy.class.getName());

  /** The time that a server which has announced its shutdown gets for a reboot. */
  private static final Duration PLANNED_ABSENCE = Duration.ofMinutes(10);

  private static final Duration UNPLANNED_ABSENCE = Duration.ofSeconds(30);

  private record Absence(DiskId disk, long events) {}

  private final String array;
  private final DiskFailureRecordUpdater recordUpdater;
  private final Env env;
  private final long startMillis;
  private Map<Absence, Long> firstSeenMillis = Map.of();

  SpareHoldPolicy(String array, DiskFailureRecordUpdater recordUpdater, Env env) {
    this.array = array;
    this.recordUpdater = recordUpdater;
    this.env = env;
    this.startMillis = env.millis();
  }

  @Override
  public Set<Integer> heldRoles(MemberSet set) {
    if (recordUpdater.isRecordingStart()
        && env.millis() - startMillis < UNPLANNED_ABSENCE.toMillis()) {
      return Set.copyOf(set.vacantRoles());
    }
    DiskFailureRecord record;
    try {
      record = recordUpdater.recordBaselines(set);
    } catch (IOException e) {
      return Set.of(); // Without the record, no disk is re-added either.
    }
    if (!set.superblock().has(SuperblockFeature.BITMAP_OFFSET)) {
      return Set.of();
    }
    Map<Absence, Long> before = firstSeenMillis;
    firstSeenMillis = new HashMap<>();
    Set<Integer> held = new HashSet<>();
    for (DiskFailureHistory entry : record.disks()) {
      Duration limit = limitFor(entry);
      if (limit.isZero()
          || set.find(entry.disk().uuid()).filter(leg -> !leg.isFaulty()).isPresent()) {
        continue;
      }
      var absence = new Absence(entry.disk(), entry.failure().before());
      long since = before.getOrDefault(absence, env.millis());
      firstSeenMillis.put(absence, since);
      if (!before.containsKey(absence)) {
        LOG.log(
            Level.INFO,
            "{0}: a spare replaces {1} unless that disk returns within {2,number,#} s",
            array,
            entry.disk().name(),
            limit.toSeconds());
      }
      if (env.millis() - since < limit.toMillis()) {
        roleFor(entry.disk(), set, held).ifPresent(held::add);
      }
    }
    return ImmutableSet.copyOf(held);
  }

  private static Duration limitFor(DiskFailureHistory entry) {
    if (entry.spare() || entry.refused()) {
      return Duration.ZERO;
    }
    return switch (entry.cause()) {
      case SHUTDOWN -> PLANNED_ABSENCE;
      case UNREACHABLE -> UNPLANNED_ABSENCE;
      default -> Duration.ZERO;
    };
  }

  /** Returns the disk's former role if it is free. If that role is unknown, any free one serves. */
  private static Optional<Integer> roleFor(DiskId disk, MemberSet set, Set<Integer> held) {
    List<Integer> free = set.vacantRoles().stream().filter(role -> !held.contains(role)).toList();
    return set.has(disk.uuid())
        ? set.find(disk.uuid()).map(leg -> leg.member().superblock().role()).filter(free::contains)
        : free.stream().findFirst();
  }
}

package io.mirrorctl.node.daemon.commands;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ArrayStatus;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.readd.DiskFailureCause;
import io.mirrorctl.core.readd.ReAddStatus;
import io.mirrorctl.core.readd.UnusedDisk;
import io.mirrorctl.node.daemon.arrays.RunningArray;
import io.mirrorctl.node.daemon.health.NodeHealthMonitor;
import java.time.Duration;
import java.util.List;

/**
 * Decides how long a client may wait for a degraded array in which nothing is being rebuilt.
 *
 * <p>Threading: the thread of one request.
 */
final class MissingDiskWait {
  /** The time in which the re-add loop notices a change, and in which a rebuild begins. */
  private static final Duration DECISION_TIME = Duration.ofSeconds(3);

  private final RunningArray array;
  private final Env env;
  private long startMillis;
  private long decidedMillis;

  /** The disks that will be re-added automatically, if they make the array complete. */
  private List<UnusedDisk> returning = List.of();

  MissingDiskWait(RunningArray array, Env env) {
    this.array = array;
    this.env = env;
    restart();
  }

  /** Notes that the array is making progress. */
  void restart() {
    startMillis = env.millis();
    decidedMillis = startMillis;
  }

  /**
   * Throws an exception if the wait must end. A disk that has vanished without notice may never
   * return, so only a client with a timeout waits for it.
   */
  void check(boolean hasTimeout) throws ArrayException {
    List<UnusedDisk> unused = array.mirror().reAdd().unusedDisks();
    ArrayStatus status = array.status();
    long lacking =
        status.raidDisks()
            - status.members().stream()
                .filter(one -> one.state() instanceof MemberState.InSync)
                .count();
    boolean undecided = unused.size() < lacking && array.mirror().reAdd().isActive();
    if (lacking <= 0 || (undecided && env.millis() - decidedMillis < DECISION_TIME.toMillis())) {
      return;
    }
    decidedMillis = env.millis();
    List<UnusedDisk> automatic =
        unused.stream().filter(disk -> disk.state() != ReAddStatus.State.MANUAL).toList();
    returning = automatic.size() < lacking ? List.of() : automatic;
    boolean expected =
        returning.stream()
            .allMatch(disk ->
                disk.cause() == DiskFailureCause.SHUTDOWN
                    || disk.state() == ReAddStatus.State.RETURNING);
    boolean overdue =
        decidedMillis - startMillis >= NodeHealthMonitor.PLANNED_WORK_LIMIT.toMillis();
    if (returning.isEmpty() || (!hasTimeout && (!expected || overdue))) {
      throw ArrayException.failed(
          "%s is degraded and no rebuild is in progress; %s%s"
              .formatted(
                  array.name(),
                  outlook(),
                  returning.isEmpty() ? "" : "; to wait for that, add --timeout"));
    }
  }

  private String outlook() {
    if (!returning.isEmpty()) {
      return "a disk is missing, and " + returning.getFirst().explanation();
    }
    return array.isVolume()
        ? "mirrorctl status shows how its copy is restored"
        : "add a disk, or re-add one if mirrorctl status advises that";
  }
}

package io.mirrorctl.node.daemon.arrays;

import io.mirrorctl.node.daemon.ArraySummary;
import io.mirrorctl.node.daemon.disks.ReassemblyParameters;
import java.util.List;
import java.util.Optional;
import java.util.OptionalLong;

/**
 * An array that has gone offline. The array restarts when the node rejoins its cluster or when the
 * array's disks respond again.
 *
 * @param lastSummary the array's last summary
 * @param shared whether the array is shared with other nodes
 * @param pathLost whether the array went offline because its disks were unreachable, rather than
 *     because the node lost its cluster membership
 * @param sinceMillis the time at which the array went offline, on the environment's clock
 */
public record OfflineArray(
    ReassemblyParameters reassembly,
    ArraySummary lastSummary,
    String reason,
    boolean shared,
    boolean pathLost,
    long sinceMillis) {
  /**
   * How long the restart waits for the array's spares, because a disk may come up later than its
   * node.
   */
  private static final long SPARE_WAIT_MILLIS = 120_000;

  static OfflineArray of(RunningArray array, String reason, boolean pathLost, long nowMillis) {
    return new OfflineArray(
        array.reassemblyParameters(),
        ArrayStatusReportBuilder.summary(array, List.of(), Optional.empty()),
        reason,
        array.shared().isPresent(),
        pathLost,
        nowMillis);
  }

  String name() {
    return reassembly.request().array();
  }

  /** Returns the summary that {@code status} shows. */
  public ArraySummary summary() {
    return lastSummary.unavailable(cause().state());
  }

  NotRunningArray toNotRunningArray(long nowMillis) {
    return new NotRunningArray(name(), reason, cause(), OptionalLong.of(nowMillis - sinceMillis));
  }

  private NotRunningArray.Cause cause() {
    return pathLost ? NotRunningArray.Cause.PATH_LOST : NotRunningArray.Cause.HALTED;
  }

  String describe() {
    return pathLost
        ? "%s is offline on this node until its disks respond again (run assemble to retry now): %s"
            .formatted(name(), reason)
        : "%s is offline on this node until the node rejoins its cluster: %s"
            .formatted(name(), reason);
  }

  /**
   * Returns a copy that shows the array as waiting for its disks. The copy is used when the node
   * has rejoined its cluster but the array's disks are still unavailable.
   */
  OfflineArray waitingForDisks(String why) {
    return new OfflineArray(reassembly, lastSummary, why, shared, true, sinceMillis);
  }

  /** Returns the parameters for reassembling the array at the given time. */
  ReassemblyParameters reassembly(long nowMillis) {
    return nowMillis - sinceMillis < SPARE_WAIT_MILLIS ? reassembly : reassembly.withoutSpares();
  }
}

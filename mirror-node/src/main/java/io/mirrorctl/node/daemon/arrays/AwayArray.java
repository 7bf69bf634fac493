package io.mirrorctl.node.daemon.arrays;

import io.mirrorctl.node.daemon.ArraySummary;
import io.mirrorctl.node.daemon.disks.Reassembly;
import java.util.List;
import java.util.Optional;
import java.util.OptionalLong;

/**
 * An array that was in use and comes back: when the node is in its cluster again, or when its disks
 * answer again.
 *
 * @param last as it was
 * @param shared with other nodes
 * @param pathLost given up for its disks, not by the end of the node's incarnation
 * @param sinceMillis by the environment
 */
public record AwayArray(
    Reassembly reassembly,
    ArraySummary last,
    String reason,
    boolean shared,
    boolean pathLost,
    long sinceMillis) {
  /** For so long it waits for its spares: a disk may come up after its node does. */
  private static final long SPARES_MILLIS = 120_000;

  static AwayArray of(NodeArray array, String reason, boolean pathLost, long nowMillis) {
    return new AwayArray(
        array.reassembly(),
        ArrayReports.summary(array, List.of(), Optional.empty()),
        reason,
        array.shared().isPresent(),
        pathLost,
        nowMillis);
  }

  String name() {
    return reassembly.request().array();
  }

  /** As {@code status} shows it. */
  public ArraySummary summary() {
    return last.gone(cause().state());
  }

  AbsentArray absent(long nowMillis) {
    return new AbsentArray(name(), reason, cause(), OptionalLong.of(nowMillis - sinceMillis));
  }

  private AbsentArray.Cause cause() {
    return pathLost ? AbsentArray.Cause.PATH_LOST : AbsentArray.Cause.HALTED;
  }

  String text() {
    return pathLost
        ? "%s is not in use here until its disks answer again, which you can check now with assemble: %s"
            .formatted(name(), reason)
        : "%s is not in use here until this node is back in its cluster: %s"
            .formatted(name(), reason);
  }

  /** The node is back, and this array is not. */
  AwayArray forItsDisks(String why) {
    return new AwayArray(reassembly, last, why, shared, true, sinceMillis);
  }

  /** How it comes back at this time. */
  Reassembly reassembly(long nowMillis) {
    return nowMillis - sinceMillis < SPARES_MILLIS ? reassembly : reassembly.withoutSpares();
  }
}

package io.mirrorctl.node.daemon.why;

import io.mirrorctl.dlm.member.HoldCause;
import io.mirrorctl.node.daemon.BlockedOperation;
import io.mirrorctl.node.daemon.arrays.NotRunningArray;
import java.util.ArrayList;
import java.util.List;

/**
 * A builder that uses a snapshot of a node's state to explain why requests and commands are
 * blocked. Each explanation is a wait chain: what is blocked, what it is waiting for, what that in
 * turn is waiting for, and so on. A wait that appears as a cause within a chain is not also
 * reported separately.
 *
 * <p>Threading: each instance is used once, by one thread.
 */
final class WaitChainBuilder {
  /**
   * The minimum time that a wait must last to be reported. Shorter waits are normal, provided that
   * the node has a valid lease.
   */
  static final long MIN_REPORTED_MILLIS = 1000;

  private final BlockedIoStateSnapshot seen;
  private final NodeWaitChainBuilder node;

  private WaitChainBuilder(BlockedIoStateSnapshot seen) {
    this.seen = seen;
    this.node = new NodeWaitChainBuilder(seen);
  }

  /**
   * Returns all blocked operations. The list is empty if no operation has waited for a second or
   * longer.
   */
  static List<BlockedOperation> of(BlockedIoStateSnapshot seen) {
    return new WaitChainBuilder(seen).all();
  }

  private List<BlockedOperation> all() {
    List<BlockedOperation> all = new ArrayList<>();
    seen.arrays().forEach(array -> all.addAll(new ArrayWaitChainBuilder(array, node).all()));
    seen.away().forEach(away -> all.add(away(away)));
    seen.commands().stream()
        .filter(command -> isOfNode(command))
        .map(command -> node.command(command, reasons(command)))
        .forEach(all::add);
    all.addAll(node.clusterProblems());
    long shortest = isWithoutLease() ? 0 : MIN_REPORTED_MILLIS;
    return withoutDuplicates(all.stream().filter(waiter -> waiter.hasLasted(shortest)).toList());
  }

  /**
   * Returns whether the node has no valid lease. While the node has no lease, even very short waits
   * are reported. A wait may look short even during a long outage, because its timer restarts
   * whenever the node halts or rejoins.
   */
  private boolean isWithoutLease() {
    return seen.cluster()
        .filter(cluster ->
            cluster.out().isPresent()
                || cluster.hold().filter(hold -> hold.cause() == HoldCause.LEASE).isPresent())
        .isPresent();
  }

  /** Removes the operations that the list already shows as the cause of an earlier entry. */
  private static List<BlockedOperation> withoutDuplicates(List<BlockedOperation> all) {
    List<BlockedOperation> kept = new ArrayList<>();
    for (BlockedOperation waiter : all) {
      boolean told =
          kept.stream()
              .filter(before -> waiter.array().isEmpty() || waiter.array().equals(before.array()))
              .anyMatch(before -> isReportedForArray(waiter, before) || isReason(waiter, before));
      if (!told) {
        kept.add(waiter);
      }
    }
    return kept;
  }

  private static boolean isReason(BlockedOperation waiter, BlockedOperation of) {
    return of.because().stream()
        .anyMatch(reason -> isSame(waiter, reason) || isReason(waiter, reason));
  }

  /**
   * Returns whether an earlier entry already lists the same node-wide wait under one of the arrays.
   */
  private static boolean isReportedForArray(BlockedOperation waiter, BlockedOperation before) {
    return !before.array().equals(waiter.array()) && isSame(waiter, before);
  }

  private static boolean isSame(BlockedOperation one, BlockedOperation other) {
    return one.who().equals(other.who()) && one.what().equals(other.what());
  }

  private boolean isOfNode(BlockedIoStateSnapshot.Command command) {
    return command.array().isEmpty()
        || seen.arrays().stream().noneMatch(a -> command.array().get().equals(a.name()));
  }

  private List<BlockedOperation> reasons(BlockedIoStateSnapshot.Command command) {
    List<BlockedOperation> reasons = new ArrayList<>();
    command
        .disk()
        .map(disk ->
            BlockedOperation.of(
                    seen.self(),
                    "disk %s to complete earlier writes, which could still change it"
                        .formatted(disk))
                .by(disk)
                .advising(
                    "detaching the disk from this host ends them; if they do not end in"
                        + " 2 minutes, the node halts"))
        .ifPresent(reasons::add);
    reasons.addAll(node.clusterProblems());
    return reasons;
  }

  private BlockedOperation away(NotRunningArray away) {
    BlockedOperation waiter =
        BlockedOperation.of(
                "a client of " + away.array(), "it to start on this node: " + away.reason())
            .in(away.array());
    BlockedOperation timed =
        away.millis().isPresent() ? waiter.since(away.millis().getAsLong()) : waiter;
    return switch (away.cause()) {
      case HALTED -> timed.because(node.clusterProblems());
      case PATH_LOST ->
          timed.advising(
              "restore the path to its disks, or use another node that serves the array. This"
                  + " node retries automatically, and mirrorctl assemble retries immediately. Adding"
                  + " --run starts the array without an unreachable disk, and data that only that"
                  + " disk holds is lost");
      case NEVER_IN_USE ->
          timed.advising(
              "the node keeps retrying; run mirrorctl assemble --scan to retry immediately");
    };
  }
}

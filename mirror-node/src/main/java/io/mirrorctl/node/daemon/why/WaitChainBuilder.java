package io.mirrorctl.node.daemon.why;

import io.mirrorctl.dlm.member.HoldCause;
import io.mirrorctl.ha.ForwardedCommandWait;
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

  private final BlockedIoStateSnapshot snapshot;
  private final NodeWaitChainBuilder node;

  private WaitChainBuilder(BlockedIoStateSnapshot snapshot) {
    this.snapshot = snapshot;
    this.node = new NodeWaitChainBuilder(snapshot);
  }

  /**
   * Returns all blocked operations. The list is empty if no operation has waited for a second or
   * longer.
   */
  static List<BlockedOperation> of(BlockedIoStateSnapshot snapshot) {
    return new WaitChainBuilder(snapshot).build();
  }

  private List<BlockedOperation> build() {
    List<BlockedOperation> all = new ArrayList<>();
    snapshot.arrays().forEach(array -> all.addAll(new ArrayWaitChainBuilder(array, node).build()));
    snapshot.forwarded().forEach(forwarded -> all.add(forwardedWait(forwarded)));
    snapshot.notRunning().forEach(notRunning -> all.add(notRunningWait(notRunning)));
    snapshot.commands().stream()
        .filter(command -> isNodeWide(command))
        .map(command -> node.commandWait(command, reasons(command)))
        .forEach(all::add);
    all.addAll(node.clusterProblems());
    long thresholdMillis = isWithoutLease() ? 0 : MIN_REPORTED_MILLIS;
    return withoutDuplicates(
        all.stream().filter(waiter -> waiter.hasLasted(thresholdMillis)).toList());
  }

  /**
   * Returns whether the node has no valid lease. While the node has no lease, even very short waits
   * are reported. A wait may look short even during a long outage, because its timer restarts
   * whenever the node halts or rejoins.
   */
  private boolean isWithoutLease() {
    return snapshot
        .cluster()
        .filter(cluster ->
            cluster.out().isPresent()
                || cluster.hold().filter(hold -> hold.cause() == HoldCause.LEASE).isPresent())
        .isPresent();
  }

  /** Removes the operations that the list already shows as the cause of an earlier entry. */
  private static List<BlockedOperation> withoutDuplicates(List<BlockedOperation> all) {
    List<BlockedOperation> kept = new ArrayList<>();
    for (BlockedOperation waiter : all) {
      boolean alreadyReported =
          kept.stream()
              .filter(earlier -> waiter.array().isEmpty() || waiter.array().equals(earlier.array()))
              .anyMatch(
                  earlier -> isReportedForArray(waiter, earlier) || isCauseOf(waiter, earlier));
      if (!alreadyReported) {
        kept.add(waiter);
      }
    }
    return kept;
  }

  private static boolean isCauseOf(BlockedOperation waiter, BlockedOperation parent) {
    return parent.because().stream()
        .anyMatch(reason -> isSame(waiter, reason) || isCauseOf(waiter, reason));
  }

  /**
   * Returns whether {@code earlier} reports the same node-wide wait as {@code waiter}, but under a
   * different array.
   */
  private static boolean isReportedForArray(BlockedOperation waiter, BlockedOperation earlier) {
    return !earlier.array().equals(waiter.array()) && isSame(waiter, earlier);
  }

  private static boolean isSame(BlockedOperation one, BlockedOperation other) {
    return one.who().equals(other.who()) && one.what().equals(other.what());
  }

  private boolean isNodeWide(BlockedIoStateSnapshot.Command command) {
    return command.array().isEmpty()
        || snapshot.arrays().stream().noneMatch(a -> command.array().get().equals(a.name()));
  }

  private List<BlockedOperation> reasons(BlockedIoStateSnapshot.Command command) {
    List<BlockedOperation> reasons = new ArrayList<>();
    command
        .disk()
        .map(disk ->
            BlockedOperation.of(
                    snapshot.self(),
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

  private BlockedOperation forwardedWait(BlockedIoStateSnapshot.Forwarded forwarded) {
    ForwardedCommandWait wait = forwarded.commands();
    String who =
        wait.commands() == 1
            ? "a forwarded iSCSI command"
            : "the first of %d forwarded iSCSI commands".formatted(wait.commands());
    BlockedOperation waiter =
        switch (wait.cause()) {
          case RESPONSE ->
              BlockedOperation.of(who, "a response from " + wait.head())
                  .because(node.peerProblem(wait.head()).stream().toList())
                  .advising(
                      "on %s, run mirrorctl why; the wait ends if that node is declared dead"
                          .formatted(wait.head()));
          case EXPIRY ->
              BlockedOperation.of(
                      who, "the deadline after which %s cannot start it".formatted(wait.head()))
                  .advising("no action is needed, because the deadline passes within 5 seconds");
        };
    BlockedOperation timed = waiter.by(wait.head()).since(wait.millis());
    return forwarded.array().map(timed::in).orElse(timed);
  }

  private BlockedOperation notRunningWait(NotRunningArray notRunning) {
    BlockedOperation waiter =
        BlockedOperation.of(
                "a client of " + notRunning.array(),
                "it to start on this node: " + notRunning.reason())
            .in(notRunning.array());
    BlockedOperation timed =
        notRunning.millis().isPresent() ? waiter.since(notRunning.millis().getAsLong()) : waiter;
    return switch (notRunning.cause()) {
      case HALTED -> timed.because(node.clusterProblems());
      case PATH_LOST ->
          timed.advising(
              "restore the path to its disks, or use another node that serves the array. This"
                  + " node retries automatically, and mirrorctl assemble retries immediately. Adding"
                  + " --run starts the array without an unreachable disk, and data that only that"
                  + " disk holds is lost");
      case NEVER_IN_USE, STARTING ->
          timed.advising(
              "the node keeps retrying; run mirrorctl assemble --scan to retry immediately");
      case RESTARTING -> timed;
    };
  }
}

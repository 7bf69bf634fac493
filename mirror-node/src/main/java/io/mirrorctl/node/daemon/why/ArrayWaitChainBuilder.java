package io.mirrorctl.node.daemon.why;

import io.mirrorctl.core.array.ArrayWait;
import io.mirrorctl.core.block.ShellQuoter;
import io.mirrorctl.node.daemon.ArrayLockReport;
import io.mirrorctl.node.daemon.BlockedOperation;
import io.mirrorctl.node.daemon.arrays.PeerAddedDiskLocator;
import io.mirrorctl.node.daemon.meter.InFlightRequests;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Locale;
import java.util.Optional;
import java.util.Set;
import java.util.function.Predicate;

/**
 * Explains what the blocked operations of one array are waiting for; see {@link WaitChainBuilder}.
 * Each instance is used once.
 */
final class ArrayWaitChainBuilder {
  private static final String TOKEN = "token";
  private static final String ACK = "ack";

  /**
   * The maximum length of a chain of lock waits. The limit exists because the JSON parsers of
   * clients accept only a limited nesting depth.
   */
  private static final int MAX_DEPTH = 4;

  private final BlockedIoStateSnapshot.ArraySnapshot array;
  private final NodeWaitChainBuilder node;
  private final List<ArrayLockReport.Entry> locks;

  ArrayWaitChainBuilder(BlockedIoStateSnapshot.ArraySnapshot array, NodeWaitChainBuilder node) {
    this.array = array;
    this.node = node;
    this.locks =
        array
            .shared()
            .flatMap(BlockedIoStateSnapshot.ClusterState::locks)
            .map(ArrayLockReport::locks)
            .orElse(List.of());
  }

  List<BlockedOperation> build() {
    List<BlockedOperation> all = new ArrayList<>();
    List<BlockedOperation> reasons = requestBlockers();
    if (array.clients().isPresent()) {
      InFlightRequests.Summary oldest = array.clients().get();
      all.add(
          BlockedOperation.of(
                  firstOfPhrase(oldest.requests(), "client request", "client requests"),
                  "a response")
              .atLeast(oldest.minAgeMillis())
              .because(reasons));
    } else {
      all.addAll(reasons);
    }
    addCommandWaits(all);
    array
        .shared()
        .ifPresent(shared -> {
          shared.pendingTakeovers().forEach(pending -> all.add(takeoverWait(pending)));
          all.addAll(lockWaits(lock -> true));
        });
    array.pendingDisks().forEach(disk -> all.add(pendingDiskWait(disk)));
    if (array.paused()) {
      all.add(
          BlockedOperation.of("the sync", "an operator to resume it")
              .advising("it was paused; run mirrorctl sync %s --resume".formatted(array.name())));
    }
    return all.stream().map(waiter -> waiter.in(array.name())).toList();
  }

  private BlockedOperation pendingDiskWait(PeerAddedDiskLocator.PendingDisk disk) {
    return BlockedOperation.of(
            "disk %s, which another node is adding".formatted(disk.name()),
            node.self() + " to find it here")
        .by(node.self())
        .since(disk.millis())
        .advising(
            ("run mirrorctl confirm %s DISK, with the disk that has the device UUID %s,"
                    + " or mirrorctl confirm %s --missing if this node cannot reach it")
                .formatted(array.name(), disk.deviceUuid(), array.name()));
  }

  private static String firstOfPhrase(long count, String one, String several) {
    return count == 1 ? "a " + one : "the first of %d %s".formatted(count, several);
  }

  private void addCommandWaits(List<BlockedOperation> all) {
    Optional<String> before = Optional.empty();
    for (BlockedIoStateSnapshot.Command command : node.commandsOf(array.name())) {
      if (isRunningScan(command)) {
        continue;
      }
      List<BlockedOperation> causes =
          before.isPresent()
              ? List.of(
                  BlockedOperation.of("this command", "the previous command: " + before.get())
                      .since(command.millis()))
              : changeBlockers();
      all.add(node.commandWait(command, causes));
      before = Optional.of(command.text().toString());
    }
  }

  /**
   * Returns whether the command is a check or repair that is already running. A running check or
   * repair takes a long time but is not blocked.
   */
  private boolean isRunningScan(BlockedIoStateSnapshot.Command command) {
    return array.syncAction().filter(command.text().name()::equals).isPresent();
  }

  private List<BlockedOperation> changeBlockers() {
    List<BlockedOperation> reasons = new ArrayList<>(ownLockWaits());
    array.internalWaits().stream()
        .filter(wait -> wait instanceof ArrayWait.Held held && held.inFlight() > 0)
        .forEach(wait -> reasons.add(internalWait(wait)));
    reasons.addAll(node.clusterProblems());
    return reasons;
  }

  /** Returns the conditions that block requests. */
  private List<BlockedOperation> requestBlockers() {
    List<BlockedOperation> reasons = new ArrayList<>();
    if (array.shared().isPresent()) {
      reasons.addAll(node.clusterProblems());
    }
    array.internalWaits().stream()
        .map(this::internalWait)
        .filter(wait -> wait.hasLasted(WaitChainBuilder.MIN_REPORTED_MILLIS))
        .forEach(reasons::add);
    unresponsiveDisks().stream().filter(wait -> !isIn(reasons, wait)).forEach(reasons::add);
    return reasons;
  }

  private static boolean isIn(List<BlockedOperation> reasons, BlockedOperation wait) {
    return reasons.stream().anyMatch(reason -> reason.equals(wait) || isIn(reason.because(), wait));
  }

  private BlockedOperation internalWait(ArrayWait wait) {
    return switch (wait) {
      case ArrayWait.Held held -> memberChangeWait(held);
      case ArrayWait.Suspended(int slot, int requests, long millis) ->
          waitForSlotOwner(
              slot,
              firstOfPhrase(requests, "write", "writes"),
              "%s to finish copying that range",
              millis);
      case ArrayWait.Unrecorded(var disks, long millis) ->
          BlockedOperation.of(
                  "each new write",
                  "the other disks to record that %s failed".formatted(String.join(", ", disks)))
              .since(millis)
              .because(ownLockWaits());
      case ArrayWait.OtherDisk(String disk, String found, long millis) ->
          BlockedOperation.of(
                  "disk " + disk,
                  "its server to export it again: a different disk responds, with " + found)
              .by(disk)
              .since(millis)
              .advising(
                  canContinueWithout(disk)
                      ? "serve the correct disk at that address. To use an empty replacement there, run mirrorctl add %1$s %2$s. To continue with one copy fewer, run mirrorctl fail %1$s %2$s"
                          .formatted(array.name(), ShellQuoter.quote(disk))
                      : "serve the correct disk at that address, because no other in-sync disk responds");
      case ArrayWait.BitmapWritesInFlight(int requests, long millis) ->
          BlockedOperation.of(
                  firstOfPhrase(requests, "write", "writes"),
                  "bitmap pages to be written to all disks")
              .since(millis)
              .because(unresponsiveDisks());
    };
  }

  private BlockedOperation waitForSlotOwner(int slot, String who, String what, long millis) {
    String holder = nodeOf(slot);
    return BlockedOperation.of(who, what.formatted(holder))
        .by(holder)
        .since(millis)
        .because(node.peerProblem(holder).stream().toList());
  }

  private String nodeOf(int slot) {
    return array
        .shared()
        .map(shared -> shared.nodes().get(slot))
        .orElse("the node of slot " + slot);
  }

  private BlockedOperation memberChangeWait(ArrayWait.Held held) {
    Optional<ArrayLockReport.Entry> holder =
        locks.stream()
            .filter(lock -> lock.resource().equals(TOKEN))
            .filter(lock -> lock.granted().equals(Optional.of("EX")))
            .findFirst();
    List<BlockedOperation> causes = new ArrayList<>();
    if (held.inFlight() > 0) {
      causes.add(
          BlockedOperation.of(
                  "the change", "disk requests to complete; in flight: " + held.inFlight())
              .since(held.millis())
              .because(unresponsiveDisks()));
    }
    holder.flatMap(ArrayLockReport.Entry::node).ifPresent(name -> causes.addAll(blockersOf(name)));
    BlockedOperation waiter =
        BlockedOperation.of(
                held.requests() == 0
                    ? "member I/O"
                    : firstOfPhrase(held.requests(), "request", "requests"),
                "a member change to finish")
            .since(held.millis())
            .because(causes);
    return holder.flatMap(ArrayLockReport.Entry::node).map(waiter::by).orElse(waiter);
  }

  private List<BlockedOperation> unresponsiveDisks() {
    return array.disks().stream()
        .filter(disk -> disk.requests().minAgeMillis() >= WaitChainBuilder.MIN_REPORTED_MILLIS)
        .map(disk ->
            BlockedOperation.of(
                    firstOfPhrase(disk.requests().requests(), "request", "requests"),
                    "disk %s to respond".formatted(disk.name()))
                .by(disk.name())
                .atLeast(disk.requests().minAgeMillis())
                .advising(advice(disk.name())))
        .toList();
  }

  private String advice(String disk) {
    return canContinueWithout(disk)
        ? "check whether the disk still works; if it does not, continue with one copy fewer: mirrorctl fail %s %s"
            .formatted(array.name(), ShellQuoter.quote(disk))
        : "restore the disk or its connection, because no other in-sync disk responds";
  }

  private boolean canContinueWithout(String disk) {
    return array.workingCopies().stream().anyMatch(other -> !other.equals(disk));
  }

  private BlockedOperation takeoverWait(BlockedIoStateSnapshot.SlotAwaitingTakeover pending) {
    List<BlockedOperation> causes = new ArrayList<>();
    pending
        .lastFailure()
        .ifPresent(failure ->
            causes.add(
                BlockedOperation.of(node.self(), "another attempt to take it over: " + failure)
                    .atLeast(pending.minWaitMillis())));
    node.peerProblem(pending.node()).ifPresent(causes::add);
    causes.addAll(ownLockWaits());
    return BlockedOperation.of(
            "slot %d of %s".formatted(pending.slot(), pending.node()),
            "a node to take over its bitmap")
        .atLeast(pending.minWaitMillis())
        .because(causes);
  }

  // Lock waits

  private List<BlockedOperation> ownLockWaits() {
    int own = array.shared().map(BlockedIoStateSnapshot.ClusterState::slot).orElse(-1);
    return lockWaits(lock -> lock.slot() == own);
  }

  private List<BlockedOperation> lockWaits(Predicate<ArrayLockReport.Entry> filter) {
    return locks.stream()
        .filter(ArrayWaitChainBuilder::isBlocked)
        .filter(filter)
        .map(lock -> lockWait(lock, new HashSet<>()))
        .toList();
  }

  /**
   * Returns whether a lock entry shows a node that is actually blocked. To receive broadcasts, each
   * node normally keeps a request queued on its own acknowledgment lock. Such a request delays no
   * work, so it is ignored.
   */
  private static boolean isBlocked(ArrayLockReport.Entry lock) {
    return lock.place().isPresent() && !lock.resource().equals(ackLockName(lock.slot()));
  }

  private static String ackLockName(int slot) {
    return String.format(Locale.ROOT, "%s%04d", ACK, slot);
  }

  private BlockedOperation lockWait(ArrayLockReport.Entry lock, Set<ArrayLockReport.Entry> path) {
    path.add(lock);
    List<BlockedOperation> causes = new ArrayList<>();
    for (String holder : lock.behind()) {
      node.peerProblem(holder).ifPresent(causes::add);
      if (path.size() < MAX_DEPTH) {
        causes.addAll(blockersOf(holder, path));
      }
    }
    path.remove(lock);
    BlockedOperation waiter =
        BlockedOperation.of(nameOf(lock), describeResource(lock.resource()))
            .since(lock.waitMillis().orElse(0))
            .because(causes);
    return lock.behind().isEmpty() ? waiter : waiter.by(String.join(", ", lock.behind()));
  }

  private List<BlockedOperation> blockersOf(String holder) {
    List<BlockedOperation> causes = new ArrayList<>(blockersOf(holder, new HashSet<>()));
    node.peerProblem(holder).ifPresent(causes::add);
    return causes;
  }

  /** Returns the locks that the given lock holder is in turn waiting for. */
  private List<BlockedOperation> blockersOf(String holder, Set<ArrayLockReport.Entry> path) {
    return locks.stream()
        .filter(lock -> isBlocked(lock) && !path.contains(lock))
        .filter(lock -> lock.node().equals(Optional.of(holder)))
        .map(lock -> lockWait(lock, path))
        .toList();
  }

  private String nameOf(ArrayLockReport.Entry lock) {
    return lock.node().orElse("the dead node of slot " + lock.slot());
  }

  private String describeResource(String resource) {
    if (resource.equals(TOKEN)) {
      return "its turn to change the array or to broadcast a message";
    }
    if (resource.equals("resync")) {
      return "its turn to copy between members";
    }
    if (resource.equals("writer")) {
      return "the sole writer to release the array";
    }
    if (resource.equals("users")) {
      return "NBD writers or a LUN to release the array";
    }
    if (resource.equals("message")) {
      return "its message to be written";
    }
    return numericSuffix(resource, ACK)
        .map(slot -> "%s to acknowledge a message".formatted(nodeOf(slot)))
        .or(() -> numericSuffix(resource, "bitmap").map("slot %d"::formatted))
        .or(() ->
            numericSuffix(resource, "range")
                .map("range %d of the array, to read or write there"::formatted))
        .orElse("the lock " + resource);
  }

  private static Optional<Integer> numericSuffix(String resource, String prefix) {
    String rest = resource.startsWith(prefix) ? resource.substring(prefix.length()) : "";
    return rest.matches("[0-9]{4,6}") ? Optional.of(Integer.parseInt(rest)) : Optional.empty();
  }
}

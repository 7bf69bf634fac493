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
 * Builds the wait chains of one array; see {@link WaitChainBuilder}. Each instance is used once.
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
            .flatMap(BlockedIoStateSnapshot.Shared::locks)
            .map(ArrayLockReport::locks)
            .orElse(List.of());
  }

  List<BlockedOperation> all() {
    List<BlockedOperation> all = new ArrayList<>();
    List<BlockedOperation> reasons = reasons();
    if (array.clients().isPresent()) {
      InFlightRequests.Oldest oldest = array.clients().get();
      all.add(
          BlockedOperation.of(
                  first(oldest.requests(), "client request", "client requests"), "a response")
              .atLeast(oldest.atLeastMillis())
              .because(reasons));
    } else {
      all.addAll(reasons);
    }
    commands(all);
    array
        .shared()
        .ifPresent(shared -> {
          shared.left().forEach(left -> all.add(takeover(left)));
          all.addAll(waits(lock -> true));
        });
    array.searched().forEach(disk -> all.add(searched(disk)));
    if (array.paused()) {
      all.add(
          BlockedOperation.of("the sync", "an operator to resume it")
              .advising("it was paused; run mirrorctl sync %s --resume".formatted(array.name())));
    }
    return all.stream().map(waiter -> waiter.in(array.name())).toList();
  }

  private BlockedOperation searched(PeerAddedDiskLocator.PendingDisk disk) {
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

  private static String first(long count, String one, String several) {
    return count == 1 ? "a " + one : "the first of %d %s".formatted(count, several);
  }

  private void commands(List<BlockedOperation> all) {
    Optional<String> before = Optional.empty();
    for (BlockedIoStateSnapshot.Command command : node.commandsOf(array.name())) {
      if (isRunningScan(command)) {
        continue;
      }
      List<BlockedOperation> because =
          before.isPresent()
              ? List.of(
                  BlockedOperation.of("this command", "the previous command: " + before.get())
                      .since(command.millis()))
              : reasonsOfChanges();
      all.add(node.command(command, because));
      before = Optional.of(command.text());
    }
  }

  /**
   * Returns whether the command is a check or repair that is already running. A running check or
   * repair takes a long time but is not blocked.
   */
  private boolean isRunningScan(BlockedIoStateSnapshot.Command command) {
    return array.working().filter(action -> command.text().startsWith(action + " ")).isPresent();
  }

  private List<BlockedOperation> reasonsOfChanges() {
    List<BlockedOperation> reasons = new ArrayList<>(ownWaits());
    array.inside().stream()
        .filter(wait -> wait instanceof ArrayWait.Held held && held.inFlight() > 0)
        .forEach(wait -> reasons.add(internalWait(wait)));
    reasons.addAll(node.clusterProblems());
    return reasons;
  }

  /** Returns the conditions that block requests. */
  private List<BlockedOperation> reasons() {
    List<BlockedOperation> reasons = new ArrayList<>();
    if (array.shared().isPresent()) {
      reasons.addAll(node.clusterProblems());
    }
    array.inside().stream()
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
      case ArrayWait.Held held -> held(held);
      case ArrayWait.Suspended(int slot, int requests, long millis) ->
          of(slot, first(requests, "write", "writes"), "%s to finish copying that range", millis);
      case ArrayWait.Unrecorded(var disks, long millis) ->
          BlockedOperation.of(
                  "each new write",
                  "the other disks to record that %s failed".formatted(String.join(", ", disks)))
              .since(millis)
              .because(ownWaits());
      case ArrayWait.OtherDisk(String disk, String found, long millis) ->
          BlockedOperation.of(
                  "disk " + disk,
                  "its server to export it again: a different disk responds, with " + found)
              .by(disk)
              .since(millis)
              .advising(
                  canContinueWithout(disk)
                      ? "serve the correct disk at that address. To use an empty replacement there, run mirrorctl add %1$s %2$s. To continue with one copy fewer, run mirrorctl fail %1$s %2$s"
                          .formatted(array.name(), ShellQuoter.of(disk))
                      : "serve the correct disk at that address, because no other in-sync disk responds");
      case ArrayWait.BitmapWritesInFlight(int requests, long millis) ->
          BlockedOperation.of(
                  first(requests, "write", "writes"), "bitmap pages to be written to all disks")
              .since(millis)
              .because(unresponsiveDisks());
    };
  }

  private BlockedOperation of(int slot, String who, String what, long millis) {
    String holder = nodeOf(slot);
    return BlockedOperation.of(who, what.formatted(holder))
        .by(holder)
        .since(millis)
        .because(node.peer(holder).stream().toList());
  }

  private String nodeOf(int slot) {
    return array
        .shared()
        .map(shared -> shared.nodes().get(slot))
        .orElse("the node of slot " + slot);
  }

  private BlockedOperation held(ArrayWait.Held held) {
    Optional<ArrayLockReport.Entry> holder =
        locks.stream()
            .filter(lock -> lock.resource().equals(TOKEN))
            .filter(lock -> lock.granted().equals(Optional.of("EX")))
            .findFirst();
    List<BlockedOperation> because = new ArrayList<>();
    if (held.inFlight() > 0) {
      because.add(
          BlockedOperation.of(
                  "the change", "disk requests to complete; in flight: " + held.inFlight())
              .since(held.millis())
              .because(unresponsiveDisks()));
    }
    holder.flatMap(ArrayLockReport.Entry::node).ifPresent(name -> because.addAll(reasonsOf(name)));
    BlockedOperation waiter =
        BlockedOperation.of(
                held.requests() == 0 ? "member I/O" : first(held.requests(), "request", "requests"),
                "a member change to finish")
            .since(held.millis())
            .because(because);
    return holder.flatMap(ArrayLockReport.Entry::node).map(waiter::by).orElse(waiter);
  }

  private List<BlockedOperation> unresponsiveDisks() {
    return array.disks().stream()
        .filter(disk -> disk.requests().atLeastMillis() >= WaitChainBuilder.MIN_REPORTED_MILLIS)
        .map(disk ->
            BlockedOperation.of(
                    first(disk.requests().requests(), "request", "requests"),
                    "disk %s to respond".formatted(disk.name()))
                .by(disk.name())
                .atLeast(disk.requests().atLeastMillis())
                .advising(advice(disk.name())))
        .toList();
  }

  private String advice(String disk) {
    return canContinueWithout(disk)
        ? "check whether the disk still works; if it does not, continue with one copy fewer: mirrorctl fail %s %s"
            .formatted(array.name(), ShellQuoter.of(disk))
        : "restore the disk or its connection, because no other in-sync disk responds";
  }

  private boolean canContinueWithout(String disk) {
    return array.workingCopies().stream().anyMatch(other -> !other.equals(disk));
  }

  private BlockedOperation takeover(BlockedIoStateSnapshot.SlotAwaitingTakeover left) {
    List<BlockedOperation> because = new ArrayList<>();
    left.trouble()
        .ifPresent(trouble ->
            because.add(
                BlockedOperation.of(node.self(), "another attempt to take it over: " + trouble)
                    .atLeast(left.atLeastMillis())));
    node.peer(left.node()).ifPresent(because::add);
    because.addAll(ownWaits());
    return BlockedOperation.of(
            "slot %d of %s".formatted(left.slot(), left.node()), "a node to take over its bitmap")
        .atLeast(left.atLeastMillis())
        .because(because);
  }

  // Lock waits

  private List<BlockedOperation> ownWaits() {
    int own = array.shared().map(BlockedIoStateSnapshot.Shared::slot).orElse(-1);
    return waits(lock -> lock.slot() == own);
  }

  private List<BlockedOperation> waits(Predicate<ArrayLockReport.Entry> filter) {
    return locks.stream()
        .filter(ArrayWaitChainBuilder::isWait)
        .filter(filter)
        .map(lock -> wait(lock, new HashSet<>()))
        .toList();
  }

  /**
   * Returns whether a lock entry shows a node that is actually blocked. To receive broadcasts, each
   * node normally keeps a request queued on its own acknowledgment lock. That standby request does
   * not mean that the node is blocked, so it is ignored.
   */
  private static boolean isWait(ArrayLockReport.Entry lock) {
    return lock.place().isPresent() && !lock.resource().equals(ackOf(lock.slot()));
  }

  private static String ackOf(int slot) {
    return String.format(Locale.ROOT, "%s%04d", ACK, slot);
  }

  private BlockedOperation wait(ArrayLockReport.Entry lock, Set<ArrayLockReport.Entry> path) {
    path.add(lock);
    List<BlockedOperation> because = new ArrayList<>();
    for (String holder : lock.behind()) {
      node.peer(holder).ifPresent(because::add);
      if (path.size() < MAX_DEPTH) {
        because.addAll(reasonsOf(holder, path));
      }
    }
    path.remove(lock);
    BlockedOperation waiter =
        BlockedOperation.of(nameOf(lock), describeResource(lock.resource()))
            .since(lock.waitMillis().orElse(0))
            .because(because);
    return lock.behind().isEmpty() ? waiter : waiter.by(String.join(", ", lock.behind()));
  }

  private List<BlockedOperation> reasonsOf(String holder) {
    List<BlockedOperation> because = new ArrayList<>(reasonsOf(holder, new HashSet<>()));
    node.peer(holder).ifPresent(because::add);
    return because;
  }

  /** Returns the locks for which the given node is itself waiting. */
  private List<BlockedOperation> reasonsOf(String holder, Set<ArrayLockReport.Entry> path) {
    return locks.stream()
        .filter(lock -> isWait(lock) && !path.contains(lock))
        .filter(lock -> lock.node().equals(Optional.of(holder)))
        .map(lock -> wait(lock, path))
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
    if (resource.equals("users")) {
      return "NBD writers or a LUN to release the array";
    }
    if (resource.equals("message")) {
      return "its message to be written";
    }
    return number(resource, ACK)
        .map(slot -> "%s to acknowledge a message".formatted(nodeOf(slot)))
        .or(() -> number(resource, "bitmap").map("slot %d"::formatted))
        .or(() ->
            number(resource, "range")
                .map("range %d of the array, to read or write there"::formatted))
        .orElse("the lock " + resource);
  }

  private static Optional<Integer> number(String resource, String prefix) {
    String rest = resource.startsWith(prefix) ? resource.substring(prefix.length()) : "";
    return rest.matches("[0-9]{4,6}") ? Optional.of(Integer.parseInt(rest)) : Optional.empty();
  }
}

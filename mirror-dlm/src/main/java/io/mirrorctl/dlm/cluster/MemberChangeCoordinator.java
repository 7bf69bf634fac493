package io.mirrorctl.dlm.cluster;

import io.mirrorctl.core.array.ArrayControl;
import io.mirrorctl.core.array.ClusterPort.Committed;
import io.mirrorctl.core.array.ClusterPort.Incoming;
import io.mirrorctl.core.array.ClusterPort.SetChange;
import io.mirrorctl.core.array.ClusterPort.Work;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapGeometry;
import io.mirrorctl.dlm.message.ClusterMessage.BitmapResize;
import io.mirrorctl.dlm.message.ClusterMessage.Change;
import io.mirrorctl.dlm.message.ClusterMessage.DiskName;
import io.mirrorctl.dlm.message.ClusterMessage.Hold;
import io.mirrorctl.dlm.message.ClusterMessage.MetadataUpdated;
import io.mirrorctl.dlm.message.ClusterMessage.NewDisk;
import io.mirrorctl.dlm.message.ClusterMessage.Remove;
import io.mirrorctl.dlm.message.ClusterMessage.Resume;
import io.mirrorctl.dlm.message.Delivery;
import io.mirrorctl.dlm.message.MemberFailureReport;
import java.io.IOException;
import java.time.Duration;
import java.util.HashSet;
import java.util.List;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.Set;
import java.util.concurrent.Future;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.Consumer;
import java.util.function.Supplier;

/**
 * A coordinator that applies each change of an array's members either on all nodes or on none. A
 * change has three phases: the nodes pause I/O (hold), agree on the members (settle), and resume
 * I/O. See "A change of members" in docs/protocols/array.md. A node halts if it cannot finish a
 * change that it has started. The other nodes treat the halted node as dead and recover the
 * unfinished change.
 */
final class MemberChangeCoordinator {
  /**
   * The timeout for disk I/O during a change of members. It equals the timeout for
   * replies from other nodes. Without it, a node with hung I/O could hold the lock that serializes
   * changes to the array (the token) indefinitely.
   */
  private static final Duration LIMIT = ClusteredArrayJoiner.ANSWER_LIMIT;

  private final ArrayTokenLock token;
  private final ArrayMessageHandler inbox;
  private final DiskPathFailureCheck paths;
  private final InSyncDiskRecordStore registry;
  private final Env env;
  private final Consumer<String> halt;

  /**
   * Creates the coordinator.
   *
   * @param halt halts this node immediately
   */
  MemberChangeCoordinator(
      ArrayTokenLock token,
      ArrayMessageHandler inbox,
      DiskPathFailureCheck paths,
      InSyncDiskRecordStore registry,
      Env env,
      Consumer<String> halt) {
    this.token = token;
    this.inbox = inbox;
    this.paths = paths;
    this.registry = registry;
    this.env = env;
    this.halt = halt;
  }

  private interface Task<T> {
    T run() throws IOException;
  }

  /**
   * Runs a task, and halts the node if the task times out. The task may block only on this node's
   * own I/O to the member disks.
   */
  private <T> T withTimeout(String what, Task<T> work) throws IOException {
    Future<?> limit =
        env.after(
            LIMIT,
            () ->
                halt.accept(
                    "%s: member I/O has not returned in %d s".formatted(what, LIMIT.toSeconds())));
    try {
      return work.run();
    } finally {
      limit.cancel(false);
    }
  }

  private void runWithTimeout(String what, Work work) throws IOException {
    Void _ =
        withTimeout(
            what,
            () -> {
              work.run();
              return null;
            });
  }

  void transact(SetChange change) throws IOException {
    Set<Integer> suspects = change.suspects();
    try {
      paths.probeSuspects(inbox.control(), suspects);
      transactWithToken(change);
    } catch (IOException e) {
      if (inbox.control().isPresent() && !paths.isLost()) {
        halt.accept("a change of the members failed: " + e.getMessage());
      }
      throw e;
    } finally {
      paths.forget(suspects);
    }
  }

  private void transactWithToken(SetChange change) throws IOException {
    try (ArrayTokenLock.Held held = token.takeAlone()) {
      prepare(held);
      boolean made = false;
      while (!made && !change.isDone() && isPossible(held, change)) {
        paths.checkNotLost();
        Set<Integer> suspects = change.suspects();
        paths.check(held, inbox.control(), suspects);
        change.confirm(suspects);
        made = apply(held, change);
      }
    }
  }

  /**
   * Prepares a change: checks that this node still uses the array, and recovers any change that a
   * dead node left unfinished.
   */
  private void prepare(ArrayTokenLock.Held held) throws IOException {
    paths.checkNotLost();
    if (inbox.control().isPresent()) {
      settle(held);
    }
  }

  /**
   * Returns whether all nodes can access the incoming disks and agree to remove the departing
   * members.
   */
  private boolean isPossible(ArrayTokenLock.Held held, SetChange change) throws IOException {
    List<Incoming> incoming =
        withTimeout("probing an incoming disk", () -> List.copyOf(change.incoming()));
    if (change.isDone()) {
      return false;
    }
    for (Incoming member : incoming) {
      Optional<Delivery.Refused> refused = announce(held, member);
      if (refused.isPresent()) {
        if (refused.get().reason().equals(NewDisk.NOT_FOUND)) {
          change.unseen(refused.get().slot());
        } else {
          change.refused(refused.get().slot(), refused.get().reason());
        }
        return false;
      }
    }
    for (int number : change.leaving()) {
      Optional<Delivery.Refused> refused = held.propose(new Remove(number));
      if (refused.isPresent()) {
        change.refused(refused.get().slot(), refused.get().reason());
        return false;
      }
    }
    Optional<BitmapGeometry> resized = change.resized();
    return resized.isEmpty() || isPossible(held, change, resized.get());
  }

  /** Returns whether all nodes can resize the array. */
  private static boolean isPossible(ArrayTokenLock.Held held, SetChange change, BitmapGeometry next)
      throws IOException {
    Optional<Delivery.Refused> refused =
        held.propose(new BitmapResize(next.syncSizeSectors(), next.chunkSectors()));
    if (refused.isEmpty()) {
      return true;
    }
    int slot = refused.get().slot();
    OptionalInt tooSmall = BitmapResize.tooSmall(refused.get().reason());
    if (tooSmall.isPresent()) {
      change.tooSmall(slot, tooSmall.getAsInt());
    } else {
      change.refused(slot, refused.get().reason());
    }
    return false;
  }

  private static Optional<Delivery.Refused> announce(ArrayTokenLock.Held held, Incoming member)
      throws IOException {
    for (DiskName part : DiskName.of(member.disk())) {
      Optional<Delivery.Refused> refused = held.propose(part);
      if (refused.isPresent()) {
        return refused;
      }
    }
    return held.propose(new NewDisk(member.device(), member.number()));
  }

  /**
   * Runs a task while holding the array's token. A timeout applies, because the task may perform
   * I/O.
   */
  void exclusively(Work work) throws IOException {
    try (ArrayTokenLock.Held held = token.takeAlone()) {
      prepare(held);
      runWithTimeout("writing to an incoming disk", work);
    }
  }

  /**
   * Performs the change of members. Returns false if an additional member has failed in the
   * meantime, because the other nodes must first be asked about that failure.
   */
  private boolean apply(ArrayTokenLock.Held held, SetChange change) throws IOException {
    runWithTimeout("holding I/O", change::hold);
    if (!change.suspects().isEmpty()) {
      change.resume();
      return false;
    }
    boolean made = false;
    try {
      holdOthers(
          held,
          () -> hold(Change.OTHER, change.events(), change.failing()),
          told -> applyReport(change, told));
      Committed done = withTimeout("a change of the members", change::commit);
      held.finish(new Resume(publish(held, done, change::conclude)));
      made = true;
      return true;
    } finally {
      if (!made) {
        halt.accept("a change to the members of the array could not be completed");
      }
      change.resume();
    }
  }

  private static Hold hold(Change other, long events, Set<Integer> failing) {
    return new Hold(
        failing.isEmpty() ? other : Change.FAILED, events, ArrayMessageHandler.bits(failing));
  }

  private static void applyReport(SetChange change, MemberFailureReport told) {
    if (!told.failing().isEmpty()) {
      change.alsoFailing(ArrayMessageHandler.set(told.failing()));
    }
    if (told.missed()) {
      change.missed();
    }
  }

  /**
   * Pauses I/O on the other nodes and returns when those nodes have no requests in flight. A node
   * may reply early to report that a member disk is unresponsive, while its requests to that disk
   * are still in flight. The unresponsive disk may have to stay in the array, so its requests
   * cannot simply be ignored. This method therefore repeats the pause request until no node reports
   * another unresponsive disk.
   */
  private static void holdOthers(
      ArrayTokenLock.Held held, Supplier<Hold> message, Consumer<MemberFailureReport> listener)
      throws IOException {
    var known = new HashSet<Integer>();
    boolean news = true;
    while (news) {
      MemberFailureReport told = held.send(message.get());
      listener.accept(told);
      news = known.addAll(ArrayMessageHandler.set(told.failing()));
    }
  }

  /**
   * Agrees on the set of members with the other nodes. If no other in-sync member would remain, the
   * failing members stay in the array, and all nodes must wait for them to respond.
   */
  private Committed agree(ArrayTokenLock.Held held, ArrayControl array, Set<Integer> failing)
      throws IOException {
    var _ = hold(array, failing, true);
    Optional<Committed> agreed = withTimeout("agreeing on the members", () -> array.agree(failing));
    if (agreed.isPresent()) {
      return agreed.get();
    }
    if (failing.isEmpty()) {
      throw new IOException("no in-sync member is reachable");
    }
    holdOthers(held, () -> hold(Change.REGROUPED, 0, Set.of()), _ -> {});
    return agree(held, array, Set.of());
  }

  /** Pauses I/O on this node, and returns any further members that this node has seen fail. */
  private Set<Integer> hold(ArrayControl array, Set<Integer> failing, boolean again)
      throws IOException {
    return withTimeout("holding I/O", () -> array.hold(failing, again).failing());
  }

  /**
   * Returns the given members if the array can run without them, and an empty set otherwise. The
   * nodes keep waiting for members that the array needs.
   */
  private static Set<Integer> expendable(ArrayControl array, Set<Integer> members) {
    return array.canDoWithout(members) ? Set.copyOf(members) : Set.of();
  }

  /**
   * Records the change of members in ZooKeeper, makes all nodes adopt the change, and then
   * finalizes the superblocks. I/O stays paused throughout, so no write is acknowledged until the
   * cluster knows which disks no longer receive writes.
   *
   * @return the final event count of the superblocks
   */
  private long publish(
      ArrayTokenLock.Held held, Committed first, Task<Optional<Committed>> conclude)
      throws IOException {
    Committed told = first;
    Optional<Committed> next = Optional.of(first);
    while (next.isPresent()) {
      told = next.get();
      registry.record(told.inSync());
      var _ = held.send(new MetadataUpdated(told.events(), told.source()));
      next = withTimeout("finalizing a change of the members", conclude);
    }
    return told.events();
  }

  /** Recovers a change of members that a dead node left unfinished, if there is one. */
  void settleIfInterrupted(ArrayTokenLock.Held held) throws IOException {
    ReentrantLock alone = held.changing();
    alone.lock();
    try {
      settle(held);
    } finally {
      alone.unlock();
    }
  }

  private void settle(ArrayTokenLock.Held held) throws IOException {
    if (!held.interrupted()) {
      return;
    }
    ArrayControl array =
        inbox.control().orElseThrow(() -> new IOException("the array is closed on this node"));
    paths.check(held, Optional.of(array), paths.unreached());
    boolean settled = false;
    try {
      Set<Integer> lost = new HashSet<>(hold(array, Set.of(), false));
      holdOthers(
          held,
          () -> hold(Change.REGROUPED, 0, expendable(array, lost)),
          told -> lost.addAll(ArrayMessageHandler.set(told.failing())));
      Committed agreed = agree(held, array, expendable(array, lost));
      var _ = held.send(new Resume(publish(held, agreed, array::conclude)));
      held.settled();
      settled = true;
    } finally {
      if (!settled) {
        halt.accept("the unfinished change of a dead node could not be recovered");
      }
      array.resume();
    }
  }
}

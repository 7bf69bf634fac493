package io.mirrorctl.cluster;

import com.google.common.collect.Sets;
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
import io.mirrorctl.dlm.message.DiskFailureReport;
import java.io.IOException;
import java.util.HashSet;
import java.util.List;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.Set;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.Consumer;
import java.util.function.Supplier;

/**
 * A coordinator that makes changes to an array's member disks atomic: a change takes effect on
 * every node or not at all. A change has three phases: the nodes pause I/O (hold), agree on the
 * members (settle), and resume I/O. See "A change of members" in docs/protocols/array.md. A node
 * halts if it cannot finish a change that it has started. The other nodes treat the halted node as
 * dead and recover the unfinished change.
 */
final class MemberChangeCoordinator {

  private final ArrayTokenLock token;
  private final ArrayMessageHandler messageHandler;
  private final DiskPathFailureCheck pathCheck;
  private final InSyncDiskRecordStore inSyncStore;
  private final Env env;
  private final Consumer<String> halt;

  /**
   * Creates the coordinator.
   *
   * @param halt halts this node immediately
   */
  MemberChangeCoordinator(
      ArrayTokenLock token,
      ArrayMessageHandler messageHandler,
      DiskPathFailureCheck pathCheck,
      InSyncDiskRecordStore inSyncStore,
      Env env,
      Consumer<String> halt) {
    this.token = token;
    this.messageHandler = messageHandler;
    this.pathCheck = pathCheck;
    this.inSyncStore = inSyncStore;
    this.env = env;
    this.halt = halt;
  }

  private interface Task<T> {
    T run() throws IOException;
  }

  /**
   * Runs a task, and halts the node if the task {@linkplain MemberIoTimeout times out}. The task
   * must not block on anything except this node's own I/O to the member disks.
   */
  private <T> T withTimeout(String what, Task<T> work) throws IOException {
    var timeout =
        new MemberIoTimeout(
            () ->
                messageHandler.control().filter(ArrayControl::isWaitingForWorkingDisks).isPresent(),
            elapsed ->
                halt.accept(
                    "%s: member I/O has not returned in %d s".formatted(what, elapsed.toSeconds())),
            env);
    try {
      return work.run();
    } finally {
      timeout.cancel();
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
      pathCheck.probeSuspects(messageHandler.control(), suspects);
      transactWithToken(change);
    } catch (IOException e) {
      if (messageHandler.control().isPresent() && !pathCheck.isAbandoned()) {
        halt.accept("a change of the members failed: " + e.getMessage());
      }
      throw e;
    } finally {
      pathCheck.forget(suspects);
    }
  }

  private void transactWithToken(SetChange change) throws IOException {
    try (ArrayTokenLock.Handle held = token.acquireForMemberChange()) {
      prepare(held);
      boolean applied = false;
      while (!applied && !change.isDone() && obtainConsent(held, change)) {
        pathCheck.checkNotAbandoned();
        Set<Integer> suspects = change.suspects();
        pathCheck.check(held, messageHandler.control(), suspects);
        change.confirm(suspects);
        // A member may have timed out during the check. I/O cannot be held until its failure is
        // confirmed too, because requests still wait for it.
        applied = change.suspects().isEmpty() && apply(held, change);
      }
    }
  }

  /**
   * Prepares a change: checks that this node still uses the array, and recovers any change that a
   * dead node left unfinished.
   */
  private void prepare(ArrayTokenLock.Handle held) throws IOException {
    pathCheck.checkNotAbandoned();
    if (messageHandler.control().isPresent()) {
      recoverChangeLocked(held);
    }
  }

  /**
   * Returns whether all nodes can access the disks that are being added, and agree to drop the
   * members that are being removed.
   */
  private boolean obtainConsent(ArrayTokenLock.Handle held, SetChange change) throws IOException {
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
    return resized.isEmpty() || obtainConsent(held, change, resized.get());
  }

  /** Returns whether all nodes can resize the array. */
  private static boolean obtainConsent(
      ArrayTokenLock.Handle held, SetChange change, BitmapGeometry next) throws IOException {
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

  private static Optional<Delivery.Refused> announce(ArrayTokenLock.Handle held, Incoming member)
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
  void runExclusively(Work work) throws IOException {
    try (ArrayTokenLock.Handle held = token.acquireForMemberChange()) {
      prepare(held);
      runWithTimeout("writing to an incoming disk", work);
    }
  }

  /**
   * Performs the change of members. Returns false without making the change if an additional member
   * has failed in the meantime. The other nodes must be asked about that failure before the change
   * can proceed.
   */
  private boolean apply(ArrayTokenLock.Handle held, SetChange change) throws IOException {
    runWithTimeout("holding I/O", change::hold);
    if (!change.suspects().isEmpty()) {
      change.resume();
      return false;
    }
    boolean applied = false;
    try {
      pausePeers(held, () -> prepareHold(change), report -> applyReport(change, report));
      Committed done = withTimeout("a change of the members", change::commit);
      held.finish(new Resume(publish(held, done, change::conclude)));
      applied = true;
      return true;
    } finally {
      if (!applied) {
        halt.accept("a change to the members of the array could not be completed");
      }
      change.resume();
    }
  }

  private static Hold prepareHold(SetChange change) {
    Set<Integer> failing = change.failing();
    change.recordCauses(failing);
    return hold(Change.OTHER, change.events(), failing);
  }

  private static Hold hold(Change other, long events, Set<Integer> failing) {
    return new Hold(
        failing.isEmpty() ? other : Change.FAILED, events, ArrayMessageHandler.toBits(failing));
  }

  private static void applyReport(SetChange change, DiskFailureReport report) {
    if (!report.failing().isEmpty()) {
      change.alsoFailing(ArrayMessageHandler.toSet(report.failing()));
    }
    if (report.missed()) {
      change.missed();
    }
  }

  /**
   * Pauses I/O on the other nodes and returns when those nodes have no requests in flight. A node
   * whose requests are stuck on an unresponsive disk can reply early and report that disk. The
   * stuck requests cannot simply be ignored, because the disk might have to stay in the array. This
   * method therefore repeats the pause request until the replies report no additional unresponsive
   * disk.
   */
  private static void pausePeers(
      ArrayTokenLock.Handle held, Supplier<Hold> message, Consumer<DiskFailureReport> listener)
      throws IOException {
    var known = new HashSet<Integer>();
    boolean hasNewFailures = true;
    while (hasNewFailures) {
      DiskFailureReport report = held.send(message.get());
      listener.accept(report);
      hasNewFailures = known.addAll(ArrayMessageHandler.toSet(report.failing()));
    }
  }

  /**
   * Agrees with the other nodes on which disks remain members of the array. The failing members
   * stay in the array if no other member is in sync. All nodes must then wait for them to respond.
   */
  private Committed agree(ArrayTokenLock.Handle held, ArrayControl array, Set<Integer> failing)
      throws IOException {
    var _ = hold(array, failing, true);
    Optional<Committed> agreed = withTimeout("agreeing on the members", () -> array.agree(failing));
    if (agreed.isPresent()) {
      return agreed.get();
    }
    if (failing.isEmpty()) {
      throw new IOException("no in-sync member is reachable");
    }
    pausePeers(held, () -> hold(Change.REGROUPED, 0, Set.of()), _ -> {});
    return agree(held, array, Set.of());
  }

  /**
   * Pauses I/O on this node, and returns the members that this node has seen fail. Members in
   * {@code failing} are omitted from the result.
   */
  private Set<Integer> hold(ArrayControl array, Set<Integer> failing, boolean again)
      throws IOException {
    return withTimeout("holding I/O", () -> array.hold(failing, again).failing());
  }

  /**
   * Returns the given members if the array can run without them, and an empty set otherwise. The
   * nodes keep waiting for an unresponsive disk if the array cannot run without that disk.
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
      ArrayTokenLock.Handle held, Committed first, Task<Optional<Committed>> conclude)
      throws IOException {
    Committed latest = first;
    Optional<Committed> next = Optional.of(first);
    while (next.isPresent()) {
      latest = next.get();
      inSyncStore.record(latest.inSync());
      var _ = held.send(new MetadataUpdated(latest.events(), latest.source()));
      next = withTimeout("finalizing a change of the members", conclude);
    }
    return latest.events();
  }

  /** Recovers a change of members that a dead node left unfinished, if there is one. */
  void recoverInterruptedChange(ArrayTokenLock.Handle held) throws IOException {
    ReentrantLock changeLock = held.memberChangeLock();
    changeLock.lock();
    try {
      recoverChangeLocked(held);
    } finally {
      changeLock.unlock();
    }
  }

  private void recoverChangeLocked(ArrayTokenLock.Handle held) throws IOException {
    if (!held.hasInterruptedChange()) {
      return;
    }
    ArrayControl array =
        messageHandler
            .control()
            .orElseThrow(() -> new IOException("the array is closed on this node"));
    // The change that would confirm these failures waits for this recovery, and I/O cannot be held
    // while requests wait for a silent member.
    Set<Integer> silent = array.silentSuspects();
    pathCheck.check(held, Optional.of(array), Sets.union(pathCheck.unreachableMembers(), silent));
    if (!silent.isEmpty()) {
      array.exclude(silent, "it does not answer");
    }
    boolean recovered = false;
    try {
      Set<Integer> lost = new HashSet<>(hold(array, Set.of(), false));
      pausePeers(
          held,
          () -> hold(Change.REGROUPED, 0, expendable(array, lost)),
          report -> lost.addAll(ArrayMessageHandler.toSet(report.failing())));
      Committed agreed = agree(held, array, expendable(array, lost));
      var _ = held.send(new Resume(publish(held, agreed, array::conclude)));
      held.markResolved();
      recovered = true;
    } finally {
      if (!recovered) {
        halt.accept("the unfinished change of a dead node could not be recovered");
      }
      array.resume();
    }
  }
}

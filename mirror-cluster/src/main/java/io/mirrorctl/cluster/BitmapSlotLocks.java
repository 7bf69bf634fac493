package io.mirrorctl.cluster;

import io.mirrorctl.core.env.Await;
import io.mirrorctl.dlm.lock.Lock;
import io.mirrorctl.dlm.lock.LockMode;
import io.mirrorctl.dlm.lock.LockOutcome;
import io.mirrorctl.dlm.lock.LockRequest;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.lock.SlotState;
import io.mirrorctl.dlm.lock.ValueBlock;
import io.mirrorctl.dlm.member.Incarnation;
import java.io.IOException;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Map.Entry;
import java.util.OptionalLong;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.concurrent.CompletableFuture;
import java.util.stream.IntStream;

/**
 * The locks of an array's slots. A node holds the lock of its slot in PW mode for as long as it
 * belongs to the array's lockspace. A lock's value block shows whether the slot's node uses the
 * array and which ranges the node is copying.
 *
 * <p>Threading: may be called from any thread except the event loop. The methods that throw checked
 * exceptions block.
 */
final class BitmapSlotLocks implements ArrayTokenLock.ActivePeerSource {
  private final Lockspace lockspace;
  private final Map<Integer, Lock> locks = new HashMap<>();
  private volatile Snapshot lastSnapshot = new Snapshot(Map.of(), Set.of());
  private volatile Runnable freeSlotListener = () -> {};

  /**
   * The state of the other nodes' slots.
   *
   * @param blocks the value blocks of the occupied slots
   * @param unknown the slots of dead nodes, whose resync windows are unknown
   */
  public record Snapshot(Map<Integer, BitmapSlotLockValueBlock> blocks, Set<Integer> unknown) {
    /** Returns the slots of the nodes that have the array in use. */
    Set<Integer> active() {
      var active = new TreeSet<Integer>();
      blocks.forEach((slot, block) -> {
        if (block.active()) {
          active.add(slot);
        }
      });
      return active;
    }
  }

  BitmapSlotLocks(Lockspace lockspace) {
    this.lockspace = lockspace;
  }

  private Lock lock(int slot) {
    synchronized (locks) {
      return locks.computeIfAbsent(slot, this::newLock);
    }
  }

  private Lock newLock(int slot) {
    String name = BitmapSlotLockValueBlock.lockName(slot);
    return slot == lockspace.slot()
        ? lockspace.lock(name)
        : lockspace.lock(name, _ -> freeSlotListener.run());
  }

  /** Returns the locks of all slots except this node's own and the given ones. */
  List<Lock> locksOfOtherSlots(Set<Integer> except) {
    return IntStream.range(0, lockspace.view().slots().size())
        .filter(slot -> slot != lockspace.slot() && !except.contains(slot))
        .mapToObj(this::lock)
        .toList();
  }

  /**
   * Sets the listener that runs, on the event loop, when a joining node waits for one of the {@link
   * #locksOfOtherSlots} that this node holds.
   */
  void onFreeSlotWanted(Runnable listener) {
    freeSlotListener = listener;
  }

  /** Returns the slots that other nodes occupy, as far as this node currently knows. */
  Set<Integer> peerSlots() {
    return peersBySlot().keySet();
  }

  private Map<Integer, SlotState.Member> peersBySlot() {
    var members = lockspace.view().slotsIn(SlotState.Member.class);
    members.remove(lockspace.slot());
    return members;
  }

  /** Returns the other nodes that occupy a slot; see {@link #peerSlots}. */
  List<Incarnation> peerNodes() {
    return peersBySlot().values().stream()
        .map(member -> new Incarnation(member.node(), member.incarnation()))
        .toList();
  }

  /** Returns the incarnation of the node that occupies the slot, if any. */
  OptionalLong incarnation(int slot) {
    return lockspace.view().slots().get(slot) instanceof SlotState.Member member
        ? OptionalLong.of(member.incarnation())
        : OptionalLong.empty();
  }

  /**
   * Returns the slots that are waiting for a takeover. Each entry names the slot's former owner,
   * and the lockspace generation in which that owner died or left.
   */
  Map<Integer, SlotState.NeedsTakeover> slotsAwaitingTakeover() {
    return lockspace.view().slotsIn(SlotState.NeedsTakeover.class);
  }

  @Override
  public Set<Integer> readActiveSlots() throws IOException {
    lastSnapshot = read();
    return lastSnapshot.active();
  }

  /** Returns the slot states that this node read when it last acquired the array's token. */
  Snapshot lastSnapshot() {
    return lastSnapshot;
  }

  /** Returns the slots that use the array. Without the token, the result may be out of date. */
  Set<Integer> peekActiveSlots() throws IOException {
    return read().active();
  }

  private Snapshot read() throws IOException {
    var slots = new TreeSet<>(peerSlots());
    Set<Integer> waiting = slotsAwaitingTakeover().keySet();
    slots.addAll(waiting);
    var reads = new TreeMap<Integer, CompletableFuture<ValueBlock>>();
    for (int slot : slots) {
      reads.put(slot, lock(slot).read());
    }
    var blocks = new TreeMap<Integer, BitmapSlotLockValueBlock>();
    var unknown = new TreeSet<Integer>();
    for (Entry<Integer, CompletableFuture<ValueBlock>> read : reads.entrySet()) {
      int slot = read.getKey();
      ValueBlock value = Await.uninterruptibly(read.getValue(), "reading the lock of slot " + slot);
      if (!value.valid()) {
        unknown.add(slot);
      } else if (!waiting.contains(slot)) {
        blocks.put(slot, decode(slot, value));
      }
    }
    return new Snapshot(blocks, unknown);
  }

  private static BitmapSlotLockValueBlock decode(int slot, ValueBlock value) throws IOException {
    try {
      return BitmapSlotLockValueBlock.decode(value.content());
    } catch (IllegalArgumentException e) {
      throw new IOException(
          "cannot read the state of the node in slot %d (%s), because that node runs another version of mirrorctl"
              .formatted(slot, e.getMessage()),
          e);
    }
  }

  /**
   * Acquires the lock of this node's slot, and records that the node is not using the array yet.
   */
  void acquireOwn() throws IOException {
    convertOwn(LockRequest.to(LockMode.PW));
    publish(BitmapSlotLockValueBlock.EMPTY);
  }

  /**
   * Writes this node's state to the value block of its slot lock, where other nodes can read it.
   */
  void publish(BitmapSlotLockValueBlock block) throws IOException {
    convertOwn(LockRequest.to(LockMode.PW).writing(block.encode()));
  }

  private void convertOwn(LockRequest request) throws IOException {
    int own = lockspace.slot();
    String what = "the lock of slot " + own;
    LockOutcome outcome = Await.uninterruptibly(lock(own).convert(request), what);
    if (!(outcome instanceof LockOutcome.Granted)) {
      throw new IOException("%s was not granted: %s".formatted(what, outcome));
    }
  }
}

package io.mirrorctl.dlm.message;

import io.mirrorctl.core.env.BackgroundTasks;
import io.mirrorctl.dlm.lock.Lock;
import io.mirrorctl.dlm.lock.LockTable;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.lock.RunOutcome;
import io.mirrorctl.dlm.lock.SlotState;
import io.mirrorctl.dlm.lock.Step;
import io.mirrorctl.dlm.lock.ValueBlock;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeSet;
import java.util.concurrent.CompletableFuture;

/** The implementation of {@link BroadcastProtocolLocks} on a lockspace. */
final class LockspaceMessagingLocks implements BroadcastProtocolLocks {
  private final Lockspace lockspace;
  private final Map<String, Lock> locks = new HashMap<>();

  LockspaceMessagingLocks(Lockspace lockspace) {
    this.lockspace = lockspace;
  }

  /**
   * Creates the lock on this node's ack resource. Must be called once, before any other method.
   *
   * @param onAckRequested called when another node requests {@code ownAck} in EX mode
   */
  void open(String ownAck, Runnable onAckRequested) {
    locks.put(ownAck, lockspace.lock(ownAck, _ -> onAckRequested.run()));
  }

  private Lock lock(String resource) {
    return locks.computeIfAbsent(resource, lockspace::lock);
  }

  @Override
  public int slot() {
    return lockspace.slot();
  }

  @Override
  public Set<Integer> members() {
    return lockspace.view().slotsIn(SlotState.Member.class).keySet();
  }

  @Override
  public CompletableFuture<RunOutcome> run(List<ResourceRequest> requests) {
    return lockspace.run(
        requests.stream().map(entry -> new Step(lock(entry.resource()), entry.request())).toList());
  }

  @Override
  public CompletableFuture<ValueBlock> read(String resource) {
    CompletableFuture<ValueBlock> value = new CompletableFuture<>();
    // A read fails only when the lockspace has ended, which is reported through its listener.
    BackgroundTasks.onSuccess(lock(resource).read(), value::complete);
    return value;
  }

  @Override
  public void cancel(String resource) {
    lock(resource).cancel();
  }

  @Override
  public CompletableFuture<Set<Integer>> blockingSlots() {
    return lockspace.table().thenApply(this::blockingSlots);
  }

  private Set<Integer> blockingSlots(LockTable table) {
    var slots = new TreeSet<Integer>();
    for (LockTable.Resource resource : table.resources()) {
      if (resource.name().equals(MESSAGE) || resource.name().startsWith(ACK)) {
        for (LockTable.Waiting waiting : resource.waiting()) {
          if (waiting.owner().slot() == slot()) {
            waiting.behind().forEach(owner -> slots.add(owner.slot()));
          }
        }
      }
    }
    slots.remove(slot());
    return slots;
  }

  @Override
  public CompletableFuture<Void> release() {
    return CompletableFuture.allOf(
        locks.values().stream().map(Lock::unlock).toArray(CompletableFuture<?>[]::new));
  }
}

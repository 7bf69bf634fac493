package io.mirrorctl.dlm.lock;

import io.mirrorctl.dlm.callback.CallbackExecutor;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;

/**
 * The application's view of a lockspace. Callbacks run outside the event loop. A lock request is
 * withdrawn when its future is cancelled or times out.
 */
public final class ApplicationLockspace implements Lockspace {
  private final DefaultLockspace member;
  private final CallbackExecutor callbacks;

  /** Wraps a lockspace that {@link Lockspace#join} returned. */
  public ApplicationLockspace(Lockspace joined, CallbackExecutor callbacks) {
    this.member = (DefaultLockspace) joined;
    this.callbacks = callbacks;
  }

  @Override
  public Lock lock(String resource) {
    return new CallbackDispatchingLock(member, (DefaultLock) member.lock(resource), callbacks);
  }

  @Override
  public Lock lock(String resource, BlockingCallback blocking) {
    Lock lock = member.lock(resource, wanted -> callbacks.execute(() -> blocking.blocking(wanted)));
    return new CallbackDispatchingLock(member, (DefaultLock) lock, callbacks);
  }

  @Override
  public CompletableFuture<RunOutcome> run(List<Step> steps) {
    List<Step> unwrapped =
        steps.stream()
            .map(step ->
                step.lock() instanceof CallbackDispatchingLock lock
                    ? new Step(lock.internal(), step.request())
                    : step)
            .toList();
    return new WithdrawableLockRequest<>(member.loop(), steps, () -> member.run(unwrapped))
        .submit(callbacks);
  }

  @Override
  public String name() {
    return member.name();
  }

  @Override
  public int slot() {
    return member.slot();
  }

  @Override
  public boolean isOver() {
    return member.isOver();
  }

  @Override
  public LockspaceView view() {
    return member.view();
  }

  @Override
  public CompletableFuture<Void> catchUp() {
    return callbacks.relay(member.catchUp());
  }

  @Override
  public CompletableFuture<LeaveOutcome> leave(Leaving how) {
    return callbacks.relay(member.leave(how));
  }

  @Override
  public CompletableFuture<LeaveOutcome> takenOver(int slot, long generation, Set<String> zeroed) {
    return callbacks.relay(member.takenOver(slot, generation, zeroed));
  }

  @Override
  public CompletableFuture<Boolean> agree(String parameter, Optional<String> text) {
    return callbacks.relay(member.agree(parameter, text));
  }

  @Override
  public CompletableFuture<Boolean> redefine(String parameter, Optional<String> text) {
    return callbacks.relay(member.redefine(parameter, text));
  }

  @Override
  public void removeUnused() {
    member.removeUnused();
  }

  @Override
  public void keepLocks() {
    member.keepLocks();
  }

  @Override
  public void nodesGone() {
    member.nodesGone();
  }

  @Override
  public CompletableFuture<LockTable> table() {
    return callbacks.relay(member.table());
  }

  @Override
  public CompletableFuture<LockTable> table(String resource) {
    return callbacks.relay(member.table(resource));
  }
}

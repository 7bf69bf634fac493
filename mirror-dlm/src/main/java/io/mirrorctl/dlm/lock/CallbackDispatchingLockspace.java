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
public final class CallbackDispatchingLockspace implements Lockspace {
  private final DefaultLockspace delegate;
  private final CallbackExecutor callbacks;

  /** Wraps a lockspace that {@link Lockspace#join} returned. */
  public CallbackDispatchingLockspace(Lockspace joined, CallbackExecutor callbacks) {
    this.delegate = (DefaultLockspace) joined;
    this.callbacks = callbacks;
  }

  @Override
  public Lock lock(String resource) {
    return new CallbackDispatchingLock(delegate, (DefaultLock) delegate.lock(resource), callbacks);
  }

  @Override
  public Lock lock(String resource, BlockingCallback blocking) {
    Lock lock =
        delegate.lock(resource, wanted -> callbacks.execute(() -> blocking.blocking(wanted)));
    return new CallbackDispatchingLock(delegate, (DefaultLock) lock, callbacks);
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
    return new WithdrawableLockRequest<>(delegate.loop(), steps, () -> delegate.run(unwrapped))
        .submit(callbacks);
  }

  @Override
  public String name() {
    return delegate.name();
  }

  @Override
  public int slot() {
    return delegate.slot();
  }

  @Override
  public boolean isOver() {
    return delegate.isOver();
  }

  @Override
  public LockspaceView view() {
    return delegate.view();
  }

  @Override
  public CompletableFuture<Void> catchUp() {
    return callbacks.relay(delegate.catchUp());
  }

  @Override
  public CompletableFuture<LeaveOutcome> leave(Leaving how) {
    return callbacks.relay(delegate.leave(how));
  }

  @Override
  public CompletableFuture<LeaveOutcome> takenOver(int slot, long generation, Set<String> zeroed) {
    return callbacks.relay(delegate.takenOver(slot, generation, zeroed));
  }

  @Override
  public CompletableFuture<Boolean> agree(String parameter, Optional<String> text) {
    return callbacks.relay(delegate.agree(parameter, text));
  }

  @Override
  public CompletableFuture<Boolean> redefine(String parameter, Optional<String> text) {
    return callbacks.relay(delegate.redefine(parameter, text));
  }

  @Override
  public void removeUnused() {
    delegate.removeUnused();
  }

  @Override
  public void keepLocks() {
    delegate.keepLocks();
  }

  @Override
  public void nodesGone() {
    delegate.nodesGone();
  }

  @Override
  public CompletableFuture<LockTable> table() {
    return callbacks.relay(delegate.table());
  }

  @Override
  public CompletableFuture<LockTable> table(String resource) {
    return callbacks.relay(delegate.table(resource));
  }
}

package io.mirrorctl.dlm.lock;

import io.mirrorctl.dlm.callback.CallbackExecutor;
import io.mirrorctl.dlm.store.Bytes;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;

/**
 * The wrapper through which an application uses a lock of a {@link CallbackDispatchingLockspace}.
 * The wrapper runs callbacks outside the event loop.
 */
final class CallbackDispatchingLock implements Lock {
  private final DefaultLockspace lockspace;
  private final DefaultLock lock;
  private final CallbackExecutor callbacks;
  private CompletableFuture<?> ready = CompletableFuture.completedFuture(null);

  CallbackDispatchingLock(
      DefaultLockspace lockspace, DefaultLock lock, CallbackExecutor callbacks) {
    this.lockspace = lockspace;
    this.lock = lock;
    this.callbacks = callbacks;
  }

  DefaultLock internal() {
    return lock;
  }

  /**
   * Returns a future that completes when this lock is ready for its next request. By then, all
   * earlier requests have been submitted, and any abandoned ones have been withdrawn.
   */
  synchronized CompletableFuture<?> ready() {
    return lockspace.isEnded() ? CompletableFuture.completedFuture(null) : ready;
  }

  /**
   * Delays later requests for this lock until the given future completes, normally or
   * exceptionally.
   */
  synchronized void deferUntil(CompletableFuture<?> event) {
    ready = CompletableFuture.allOf(ready, event).exceptionally(_ -> null);
  }

  @Override
  public String resource() {
    return lock.resource();
  }

  @Override
  public Optional<LockMode> granted() {
    return lock.granted();
  }

  @Override
  public CompletableFuture<LockOutcome> convert(LockRequest request) {
    return new WithdrawableLockRequest<>(
            lockspace.loop(), List.of(new Step(this, request)), () -> lock.convert(request))
        .submit(callbacks);
  }

  @Override
  public void convert(LockRequest request, Consumer<LockOutcome> done) {
    deferUntil(
        ready()
            .thenRun(() ->
                lock.convert(request, outcome -> callbacks.execute(() -> done.accept(outcome)))));
  }

  @Override
  public void cancel() {
    deferUntil(ready().thenRun(lock::cancel));
  }

  @Override
  public CompletableFuture<ValueBlock> read() {
    return callbacks.relay(lock.read());
  }

  @Override
  public CompletableFuture<LockOutcome> unlock() {
    return callbacks.relay(ready().thenCompose(_ -> lock.unlock()));
  }

  @Override
  public CompletableFuture<LockOutcome> unlock(Bytes value) {
    return callbacks.relay(ready().thenCompose(_ -> lock.unlock(value)));
  }
}

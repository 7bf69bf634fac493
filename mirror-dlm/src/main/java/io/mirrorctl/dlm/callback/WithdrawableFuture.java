package io.mirrorctl.dlm.callback;

import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicBoolean;
import org.jspecify.annotations.Nullable;

/**
 * A future that the lock manager returns to an application. If the application abandons the future,
 * the request is withdrawn. A request either delivers its result or is withdrawn, but never both.
 *
 * <p>The withdrawal starts before the future completes. A callback on the future therefore cannot
 * delay the withdrawal, or submit a new request that overtakes the withdrawal.
 */
final class WithdrawableFuture<T> extends CompletableFuture<T> {
  private final CallbackExecutor callbacks;
  private final Runnable withdraw;
  private final AtomicBoolean decided = new AtomicBoolean();

  WithdrawableFuture(CallbackExecutor callbacks, Runnable withdraw) {
    this.callbacks = callbacks;
    this.withdraw = withdraw;
  }

  void deliver(T value, @Nullable Throwable failure) {
    if (decided.compareAndSet(false, true)) {
      boolean delivered =
          failure == null ? super.complete(value) : super.completeExceptionally(failure);
      if (!delivered) {
        withdraw.run(); // Methods such as completeAsync bypass the overrides below.
      }
    }
  }

  private boolean abandon() {
    boolean first = decided.compareAndSet(false, true);
    if (first) {
      withdraw.run();
    }
    return first;
  }

  @Override
  public boolean complete(T value) {
    return abandon() && super.complete(value);
  }

  @Override
  public boolean completeExceptionally(Throwable failure) {
    Objects.requireNonNull(failure);
    return abandon() && super.completeExceptionally(failure);
  }

  @Override
  public boolean cancel(boolean mayInterrupt) {
    return abandon() ? super.cancel(mayInterrupt) : isCancelled();
  }

  @Override
  public <U> CompletableFuture<U> newIncompleteFuture() {
    return new WithdrawableFuture<>(callbacks, () -> {});
  }

  @Override
  public T join() {
    beforeWaiting();
    return super.join();
  }

  @Override
  public T get() throws InterruptedException, ExecutionException {
    beforeWaiting();
    return super.get();
  }

  @Override
  public T get(long timeout, TimeUnit unit)
      throws InterruptedException, ExecutionException, TimeoutException {
    beforeWaiting();
    return super.get(timeout, unit);
  }

  private void beforeWaiting() {
    if (!isDone()) {
      callbacks.beforeWaiting();
    }
  }
}

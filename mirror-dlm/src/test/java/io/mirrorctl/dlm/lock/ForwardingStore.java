package io.mirrorctl.dlm.lock;

import io.mirrorctl.dlm.store.CommitResult;
import io.mirrorctl.dlm.store.SessionEvent;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.StoreChangeEvent;
import io.mirrorctl.dlm.store.StoreCounts;
import io.mirrorctl.dlm.store.StoreEntry;
import io.mirrorctl.dlm.store.StoreOp;
import io.mirrorctl.dlm.store.StoreWatch;
import io.mirrorctl.dlm.store.WatchDepth;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;

/** A store that forwards every call to another store, unless a subclass overrides it. */
public abstract class ForwardingStore implements Store {
  private final Store store;

  protected ForwardingStore(Store store) {
    this.store = store;
  }

  @Override
  public CompletableFuture<CommitResult> commit(List<StoreOp> ops) {
    return store.commit(ops);
  }

  @Override
  public CompletableFuture<StoreWatch> watch(
      String path, WatchDepth depth, Consumer<StoreChangeEvent> onChange) {
    return store.watch(path, depth, onChange);
  }

  @Override
  public void onSession(Consumer<SessionEvent> listener) {
    store.onSession(listener);
  }

  @Override
  public long sessionId() {
    return store.sessionId();
  }

  @Override
  public Duration sessionTimeout() {
    return store.sessionTimeout();
  }

  @Override
  public CompletableFuture<Optional<StoreEntry>> read(String path) {
    return store.read(path);
  }

  @Override
  public CompletableFuture<List<String>> children(String path) {
    return store.children(path);
  }

  @Override
  public StoreCounts counts() {
    return store.counts();
  }

  @Override
  public void close() {
    store.close();
  }
}

package io.mirrorctl.dlm.lock;

import io.mirrorctl.dlm.store.StoreWatch;
import io.mirrorctl.dlm.store.WatchDepth;
import java.util.Optional;

/** A watch on one store entry that is registered and removed on demand. */
final class OnDemandStoreWatch {
  private final DefaultLockspace lockspace;
  private final String path;
  private final Runnable onChange;
  private final Runnable onActive;
  private Optional<StoreWatch> watch = Optional.empty();
  private boolean requested;
  private boolean enabled;

  /**
   * Creates an inactive watch.
   *
   * @param onActive called once the watch is registered; changes before that point are not reported
   */
  OnDemandStoreWatch(
      DefaultLockspace lockspace, String path, Runnable onChange, Runnable onActive) {
    this.lockspace = lockspace;
    this.path = path;
    this.onChange = onChange;
    this.onActive = onActive;
  }

  void enable() {
    enabled = true;
    if (!requested) {
      requested = true;
      lockspace.onResult(
          lockspace
              .store()
              .watch(path, WatchDepth.ENTRY, _ -> lockspace.runUnlessEnded(this::onEntryChanged)),
          this::onRegistered);
    }
  }

  boolean isEnabled() {
    return enabled;
  }

  /** Returns whether the watch is enabled and registered, so that no change can be missed. */
  boolean isActive() {
    return enabled && watch.isPresent();
  }

  private void onEntryChanged() {
    if (enabled) {
      onChange.run();
    }
  }

  private void onRegistered(StoreWatch registered) {
    watch = Optional.of(registered);
    if (enabled) {
      onActive.run();
    } else {
      disable();
    }
  }

  void disable() {
    enabled = false;
    if (watch.isPresent()) {
      watch.get().close();
      watch = Optional.empty();
      requested = false;
    }
  }
}

package io.mirrorctl.dlm.lock;

import io.mirrorctl.dlm.store.StoreWatch;
import io.mirrorctl.dlm.store.WatchDepth;
import java.util.Optional;

/** A watch on one store entry that is registered and removed on demand. */
final class OnDemandStoreWatch {
  private final DefaultLockspace member;
  private final String path;
  private final Runnable onChange;
  private final Runnable onInPlace;
  private Optional<StoreWatch> watch = Optional.empty();
  private boolean requested;
  private boolean enabled;

  /**
   * Creates an inactive watch.
   *
   * @param onInPlace called once the watch is registered; changes before that point are not
   *     reported
   */
  OnDemandStoreWatch(DefaultLockspace member, String path, Runnable onChange, Runnable onInPlace) {
    this.member = member;
    this.path = path;
    this.onChange = onChange;
    this.onInPlace = onInPlace;
  }

  void enable() {
    enabled = true;
    if (!requested) {
      requested = true;
      member.onResult(
          member.store().watch(path, WatchDepth.ENTRY, _ -> member.guarded(this::changed)),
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

  private void changed() {
    if (enabled) {
      onChange.run();
    }
  }

  private void onRegistered(StoreWatch placed) {
    watch = Optional.of(placed);
    if (enabled) {
      onInPlace.run();
    } else {
      drop();
    }
  }

  void drop() {
    enabled = false;
    if (watch.isPresent()) {
      watch.get().close();
      watch = Optional.empty();
      requested = false;
    }
  }
}

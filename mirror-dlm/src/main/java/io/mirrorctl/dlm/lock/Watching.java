package io.mirrorctl.dlm.lock;

import io.mirrorctl.dlm.store.Watch;
import io.mirrorctl.dlm.store.WatchDepth;
import java.util.Optional;

/** A watch on one store entry that is registered and removed on demand. */
final class Watching {
  private final LockspaceMember member;
  private final String path;
  private final Runnable onChange;
  private final Runnable onInPlace;
  private Optional<Watch> watch = Optional.empty();
  private boolean asked;
  private boolean wanted;

  /**
   * Creates an inactive watch.
   *
   * @param onInPlace called once the watch is registered; changes before that point are not
   *     reported
   */
  Watching(LockspaceMember member, String path, Runnable onChange, Runnable onInPlace) {
    this.member = member;
    this.path = path;
    this.onChange = onChange;
    this.onInPlace = onInPlace;
  }

  void want() {
    wanted = true;
    if (!asked) {
      asked = true;
      member.answered(
          member.store().watch(path, WatchDepth.ENTRY, _ -> member.guarded(this::changed)),
          this::inPlace);
    }
  }

  boolean isWanted() {
    return wanted;
  }

  /** Returns whether the watch is enabled and registered, so that no change can be missed. */
  boolean isInPlace() {
    return wanted && watch.isPresent();
  }

  private void changed() {
    if (wanted) {
      onChange.run();
    }
  }

  private void inPlace(Watch placed) {
    watch = Optional.of(placed);
    if (wanted) {
      onInPlace.run();
    } else {
      drop();
    }
  }

  void drop() {
    wanted = false;
    if (watch.isPresent()) {
      watch.get().close();
      watch = Optional.empty();
      asked = false;
    }
  }
}

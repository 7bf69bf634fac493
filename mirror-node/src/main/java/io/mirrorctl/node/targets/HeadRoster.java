package io.mirrorctl.node.targets;

import java.io.IOException;
import java.util.Optional;

/**
 * What one head knows of all heads, and what it has published about itself.
 *
 * <p>Threading: any thread; one at a time publishes.
 */
final class HeadRoster {
  private final int group;
  private final SharedTargets store;
  private volatile Heads heads = Heads.NONE;

  /** What the others know of this head. */
  private Optional<HeadEntry> published = Optional.empty();

  /**
   * @param group tag of this head's portal group
   */
  HeadRoster(int group, SharedTargets store) {
    this.group = group;
    this.store = store;
  }

  /** The same object as long as nothing has changed: each command checks that. */
  Heads heads() {
    return heads;
  }

  /** The same with the deaths since the last look. */
  Heads living() {
    return heads.without(store::isGone);
  }

  /** Learns what the other heads say of themselves. */
  synchronized void meet(Heads now) {
    Heads.Head own = heads.all().get(group);
    know(own == null ? now : now.with(own.entry()));
  }

  /** This head goes by its entry from now on. */
  synchronized void knowSelf(HeadEntry entry) {
    know(living().with(entry));
  }

  private void know(Heads now) {
    if (!now.equals(heads)) {
      heads = now;
    }
  }

  /** So do all heads. */
  void publish(HeadEntry entry) throws IOException {
    knowSelf(entry);
    if (!published.equals(Optional.of(entry))) {
      store.tell(entry);
      published = Optional.of(entry);
    }
  }
}

package io.mirrorctl.node.targets;

import java.io.IOException;
import java.util.Optional;

/**
 * This node's list of the cluster's iSCSI heads. The registry also publishes this node's own
 * registration.
 *
 * <p>Threading: safe to call from any thread, but only one thread at a time may publish.
 */
final class IscsiHeadRegistry {
  private final int group;
  private final ClusterTargetStore store;
  private volatile IscsiHeadsSnapshot heads = IscsiHeadsSnapshot.NONE;

  /** The registration that this head last published to the other heads. */
  private Optional<IscsiHeadRegistration> published = Optional.empty();

  /**
   * Creates an empty registry.
   *
   * @param group the tag of this head's portal group
   */
  IscsiHeadRegistry(int group, ClusterTargetStore store) {
    this.group = group;
    this.store = store;
  }

  /**
   * Returns the current snapshot of the heads. The same object is returned until the heads change,
   * so a caller can detect a change cheaply. That check must be cheap because it runs for every
   * SCSI command.
   */
  IscsiHeadsSnapshot heads() {
    return heads;
  }

  /**
   * Returns an up-to-date snapshot of the heads. The snapshot takes into account nodes that have
   * died since the last refresh.
   */
  IscsiHeadsSnapshot withCurrentLiveness() {
    return heads.withLiveness(store::isGone);
  }

  /** Updates this registry with the registrations that the other heads have published. */
  synchronized void updateOthers(IscsiHeadsSnapshot snapshot) {
    IscsiHeadsSnapshot.Head own = heads.all().get(group);
    update(own == null ? snapshot : snapshot.with(own.entry()));
  }

  /** Updates this head's own registration without publishing it. */
  synchronized void updateSelf(IscsiHeadRegistration entry) {
    update(withCurrentLiveness().with(entry));
  }

  private void update(IscsiHeadsSnapshot snapshot) {
    if (!snapshot.equals(heads)) {
      heads = snapshot;
    }
  }

  /** Updates this head's own registration and publishes it to all heads. */
  void publish(IscsiHeadRegistration entry) throws IOException {
    updateSelf(entry);
    if (!published.equals(Optional.of(entry))) {
      store.publish(entry);
      published = Optional.of(entry);
    }
  }
}

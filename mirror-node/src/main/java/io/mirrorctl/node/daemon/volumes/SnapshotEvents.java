package io.mirrorctl.node.daemon.volumes;

import io.mirrorctl.node.daemon.EventKind;
import io.mirrorctl.node.daemon.events.EventFeed;
import io.mirrorctl.node.daemon.events.NodeEventFactory;
import io.mirrorctl.volume.state.SnapshotInfo;
import io.mirrorctl.volume.state.SnapshotListener;
import io.mirrorctl.volume.state.SnapshotRecord;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.stream.Collectors;

/** Publishes the events of manual and scheduled snapshots. */
record SnapshotEvents(EventFeed feed) implements SnapshotListener {
  private static final System.Logger LOG = System.getLogger(SnapshotEvents.class.getName());

  @Override
  public void onTaken(SnapshotInfo snapshot) {
    publish(
        EventKind.SNAPSHOT_CREATED,
        snapshot.record().volume(),
        "has the new snapshot %s in %s".formatted(snapshot.record().label(), poolsOf(snapshot)));
  }

  @Override
  public void onFailed(String volume, String name, IOException cause) {
    publish(
        EventKind.SNAPSHOT_FAILED,
        volume,
        "has no new snapshot %s@%s: %s".formatted(volume, name, cause.getMessage()));
  }

  @Override
  public void onDeleted(SnapshotRecord snapshot) {
    publish(
        EventKind.SNAPSHOT_DELETED,
        snapshot.volume(),
        "no longer has the snapshot " + snapshot.label());
  }

  static String poolsOf(SnapshotInfo snapshot) {
    return snapshot.copies().stream()
        .map(SnapshotInfo.Copy::label)
        .collect(Collectors.joining(" and "));
  }

  private void publish(EventKind kind, String volume, String message) {
    feed.publish(
        NodeEventFactory.ofSnapshot(feed.now(), kind, volume, message),
        LOG,
        kind == EventKind.SNAPSHOT_FAILED ? Level.WARNING : Level.INFO);
  }
}

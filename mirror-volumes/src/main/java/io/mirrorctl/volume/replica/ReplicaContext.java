package io.mirrorctl.volume.replica;

import static java.util.Objects.requireNonNull;

import com.google.errorprone.annotations.CanIgnoreReturnValue;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.copy.SnapshotReader;
import io.mirrorctl.core.pool.SnapshotId;
import io.mirrorctl.volume.restore.VolumeCopies;
import io.mirrorctl.volume.snapshot.Snapshots;
import io.mirrorctl.volume.state.ReplicaIds;
import io.mirrorctl.volume.state.ReplicaLink;
import io.mirrorctl.volume.state.ReplicaRecord;
import io.mirrorctl.volume.state.Replication;
import io.mirrorctl.volume.state.SnapshotInfo;
import io.mirrorctl.volume.state.SnapshotRecord;
import io.mirrorctl.volume.state.SnapshotRecords;
import io.mirrorctl.volume.state.VolumeContext;
import io.mirrorctl.volume.state.VolumeRecord;
import io.mirrorctl.volume.state.VolumeRecords;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.UnaryOperator;

/**
 * The components that both sides of a replication use.
 *
 * @param wake starts a reconciliation pass, which an idle single host would run only a second later
 */
record ReplicaContext(
    VolumeContext volumes,
    Snapshots snapshots,
    SnapshotRecords snapshotRecords,
    VolumeCopies copies,
    Runnable wake) {

  private static final System.Logger LOG = System.getLogger(ReplicaContext.class.getName());

  private static final Duration BRIEF_TIME = Duration.ofMinutes(2);

  VolumeRecords records() {
    return volumes.records();
  }

  /** Returns the calendar time in milliseconds. */
  long now() {
    return volumes.env().wallClock().millis();
  }

  /** Returns the records with all changes that any node has made. */
  Replication latest() throws IOException {
    return records().locked(_ -> records().readReplication());
  }

  /** Returns the view of a replica, without any I/O. */
  ReplicaView view(String name, ReplicaRecord record, List<SnapshotInfo> all) {
    Optional<VolumeRecord> volume = records().cached().named(name);
    return new ReplicaView(
        name,
        record,
        volume,
        volume
            .filter(one -> one.state() == VolumeRecord.State.READY)
            .flatMap(one -> volumes.host().running(one.uuid()))
            .map(running -> running.array().incomplete().isDemoted()),
        all.stream().filter(one -> one.record().volume().equals(name)).toList());
  }

  /** Reads the records and the pools again, and returns the view of a replica. */
  Optional<ReplicaView> refresh(String name) throws IOException {
    Optional<ReplicaRecord> record = latest().replica(name);
    List<SnapshotInfo> all = snapshots.refresh();
    var _ = records().current();
    return record.map(one -> view(name, one, all));
  }

  /** Works like {@link #refresh}, but also finds the history of a replica that has ended. */
  Optional<ReplicaView> refreshHistory(String name) throws IOException {
    Optional<ReplicaView> active = refresh(name);
    List<SnapshotInfo> all = snapshots.list();
    return active.isPresent() ? active : history(name, all).map(one -> view(name, one, all));
  }

  /** Returns the record of a name that has received snapshots, or a substitute for a lost one. */
  Optional<ReplicaRecord> history(String name, List<SnapshotInfo> all) throws IOException {
    Optional<SnapshotRecord> newest = Replicas.newestReceived(name, all).map(SnapshotInfo::record);
    if (newest.isEmpty()) {
      return Optional.empty();
    }
    return Optional.ofNullable(latest().replicas().get(name))
        .or(() -> newest.map(one -> ReplicaRecord.unknown(one.array(), ReplicaIds.numberOf(one))));
  }

  /**
   * Changes the record of a replica that still follows the same volume into the same series.
   *
   * @return the new record, or empty if there is no such record
   */
  @CanIgnoreReturnValue
  Optional<ReplicaRecord> change(ReplicaView replica, UnaryOperator<ReplicaRecord> change)
      throws IOException {
    var result = new AtomicReference<Optional<ReplicaRecord>>(Optional.empty());
    records()
        .updateReplica(
            replica.name(),
            stored -> {
              Optional<ReplicaRecord> changed = stored.filter(replica::isSameReplica).map(change);
              result.set(changed);
              return changed.or(() -> stored);
            });
    return requireNonNull(result.get());
  }

  /** Asks the source of a replica for its state. */
  ReplicaMessages.State probe(ReplicaRecord.Source source, boolean isPromoted) throws IOException {
    try (ReplicaLink link = volumes.host().connect(source.grant())) {
      return ReplicaMessages.decodeState(
          exchangeBriefly(link, new ReplicaMessages.Probe(isPromoted)));
    }
  }

  /** Sends a request that transfers no data, so that keep-alives cannot prolong it for ever. */
  byte[] exchangeBriefly(ReplicaLink link, ReplicaMessages.Request request) throws IOException {
    long deadline = volumes.env().millis() + BRIEF_TIME.toMillis();
    return link.exchange(
        ReplicaMessages.encode(request),
        _ -> {
          if (volumes.env().millis() >= deadline) {
            throw new IOException(
                "the source has not answered within %d s".formatted(BRIEF_TIME.toSeconds()));
          }
        });
  }

  SnapshotReader open(SnapshotRecord snapshot, String localHost) throws IOException {
    return copies.open(
        new VolumeCopies.Source(snapshot.volume(), snapshot.uuid().toString(), localHost));
  }

  /** Deletes a snapshot, and returns false if that is refused, as it is for an open one. */
  @CanIgnoreReturnValue
  boolean tryDelete(SnapshotRecord snapshot) throws IOException {
    try {
      var _ = snapshots.delete(snapshot.volume(), snapshot.uuid().toString(), false);
      return true;
    } catch (ArrayException e) {
      LOG.log(Level.DEBUG, "a snapshot is kept for now: {0}", e.getMessage());
      return false;
    }
  }

  /** Removes the partial files of a transfer. Where that fails, they expire. */
  void discard(String name, ReplicaRecord.Transfers transfers) {
    try {
      if (transfers.pending().isPresent()) {
        ReplicaRecord.Pending pending = transfers.pending().get();
        SnapshotId id = ReplicaIds.received(name, transfers.number(), pending.token());
        volumes.pools().run(pending.pool(), pool -> pool.images().builds().discardBuild(id));
      }
    } catch (IOException e) {
      LOG.log(
          Level.DEBUG, "cannot remove an unfinished transfer of {0}: {1}", name, e.getMessage());
    }
  }

  /** Refuses an action that nodes of release 0.6 would misunderstand. */
  void checkRelease() throws IOException {
    List<String> earlier = volumes.host().earlierNodes();
    if (!earlier.isEmpty()) {
      throw ArrayException.failed(
          "replicas need this release on all hosts, but release 0.6 still runs on %s; run mirrorctl upgrade there"
              .formatted(String.join(", ", earlier)));
    }
  }
}

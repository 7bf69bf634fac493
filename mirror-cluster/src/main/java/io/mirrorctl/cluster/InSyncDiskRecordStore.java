package io.mirrorctl.cluster;

import io.mirrorctl.core.array.ClusterPort.AvailableDisks;
import io.mirrorctl.core.array.ClusterPort.InSyncMembers;
import io.mirrorctl.core.array.internal.assembly.StartEvidence;
import io.mirrorctl.core.array.internal.assembly.StartRules;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.log.Slf4jLoggerBridge;
import io.mirrorctl.dlm.record.ClusterTextRecord;
import io.mirrorctl.dlm.record.ClusterTextRecordStore;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.UUID;
import java.util.function.Predicate;
import java.util.function.UnaryOperator;

/**
 * A store that keeps the {@link InSyncDisksRecord} of one array in ZooKeeper. It passes the record
 * to {@link StartRules}, which prevents the array from starting from stale disks.
 *
 * <p>A caller must either hold the array's token lock or be handling a message from the holder of
 * that lock. The token lock guarantees that the caller's ZooKeeper session has seen every earlier
 * update of the record.
 *
 * <p>Threading: any thread except the event loop. All methods block for as long as ZooKeeper is
 * unreachable, and fail when the session ends.
 */
final class InSyncDiskRecordStore {
  private static final System.Logger LOG = Slf4jLoggerBridge.of(InSyncDiskRecordStore.class);

  static final String KIND = "in-sync";

  private final Lockspace.Node node;
  private final UUID array;
  private final ClusterNode.StartOptions startOptions;
  private final ClusterTextRecordStore records;
  private final String key;

  InSyncDiskRecordStore(Lockspace.Node node, UUID array, ClusterNode.StartOptions startOptions) {
    this.node = node;
    this.array = array;
    this.startOptions = startOptions;

    this.records = ClusterTextRecordStore.overwritingUnreadable(node, KIND);
    this.key = array.toString();
  }

  /** Returns the path of an array's record. */
  static String path(UUID array) {
    return "/" + KIND + "/" + array;
  }

  /** Implements {@link io.mirrorctl.core.array.ClusterPort#refuseStale}. */
  void refuseStale(AvailableDisks disks) throws IOException {
    if (startOptions.needsSafetyCheck() && disks.membersMissing()) {
      checkDegradedStart(disks);
    }
    StartRules.decide(new StartEvidence.Cluster(disks, readAsEvidence())).orThrow();
  }

  private void checkDegradedStart(AvailableDisks disks) throws IOException {
    var check = new DegradedStartSafetyCheck(node, array, startOptions.localRecordStore());
    StartRules.decide(check.gatherVotes(disks.inSync())).orThrow();
  }

  private StartEvidence.StoredRecord readAsEvidence() throws IOException {
    Optional<String> stored = read();
    if (stored.isEmpty()) {
      return new StartEvidence.NoRecord();
    }
    try {
      return InSyncDisksRecord.decode(stored.get()).asEvidence();
    } catch (IllegalArgumentException e) {
      return new StartEvidence.UnreadableRecord(String.valueOf(e.getMessage()));
    }
  }

  /** Returns the stored record, or empty if the record does not exist or is unreadable. */
  Optional<InSyncDisksRecord> current() throws IOException {
    return read().flatMap(this::decodeLeniently);
  }

  /**
   * Records the members that this node uses to start the array. This method also marks the record
   * as reliable enough for an automatic degraded start. The record is not marked if any node runs
   * an earlier release, because such a node would not keep the record up to date. The caller must
   * hold the array's cluster-wide lock (the token).
   */
  void recordStart(InSyncMembers members) throws IOException {
    record(members);
    OptionalLong uncounted = new ClusterJoinCounter(node).read().uncounted();
    if (uncounted.isPresent()) {
      replace(existing -> existing.map(record -> record.withSeal(uncounted)));
    }
  }

  /**
   * Marks the record as possibly out of date, which rules out an automatic degraded start. The mark
   * lasts until the array is started again. The caller does not have to hold the array's
   * cluster-wide lock.
   */
  void unseal() throws IOException {
    replace(existing -> existing.map(record -> record.withSeal(OptionalLong.empty())));
  }

  /**
   * Records the in-sync members. The caller must hold the array's token. The event count can
   * decrease, for example after a forced start.
   */
  void record(InSyncMembers members) throws IOException {
    update(members, existing -> existing.matches(members));
  }

  /**
   * Records another node's change to the member disks, but only if the new event count is higher
   * than the stored one.
   */
  void recordIfNewer(InSyncMembers members) throws IOException {
    update(members, existing -> existing.members().events() >= members.events());
  }

  private void update(InSyncMembers members, Predicate<InSyncDisksRecord> isUpToDate)
      throws IOException {
    replace(existing -> {
      if (existing.filter(isUpToDate).isPresent()) {
        return existing;
      }
      return Optional.of(
          existing.map(old -> old.with(members)).orElse(InSyncDisksRecord.of(members)));
    });
    startOptions.localRecordStore().save(array, LocalInSyncCopy.of(members).encode());
  }

  private void replace(UnaryOperator<Optional<InSyncDisksRecord>> change) throws IOException {
    records.update(
        key,
        "recording the in-sync disks",
        stored -> {
          Optional<InSyncDisksRecord> existing = stored.flatMap(this::decodeLeniently);
          Optional<InSyncDisksRecord> changed = change.apply(existing);
          return changed.equals(existing) ? stored : Optional.of(changed.orElseThrow().encode());
        });
  }

  /**
   * Decodes a record, and treats an unreadable record as missing. The next update overwrites the
   * unreadable record. Keeping the record would be unsafe: another release of mirrorctl might be
   * able to decode it, and would then trust its outdated content.
   */
  private Optional<InSyncDisksRecord> decodeLeniently(String stored) {
    try {
      return Optional.of(InSyncDisksRecord.decode(stored));
    } catch (IllegalArgumentException e) {
      LOG.log(
          Level.WARNING,
          "ignoring the unreadable in-sync record of array {0}: {1}",
          key,
          e.getMessage());
      return Optional.empty();
    }
  }

  /**
   * Reads the stored record. An entry with a damaged header is returned as an empty text, so that
   * it can be replaced.
   */
  private Optional<String> read() throws IOException {
    return Await.uninterruptibly(records.read(key), "reading the record of in-sync disks")
        .map(ClusterTextRecord::text);
  }
}

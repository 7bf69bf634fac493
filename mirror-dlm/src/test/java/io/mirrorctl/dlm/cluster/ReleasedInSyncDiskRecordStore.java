package io.mirrorctl.dlm.cluster;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ClusterPort.AvailableDisks;
import io.mirrorctl.core.array.ClusterPort.InSyncMembers;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.log.Slf4jLoggerBridge;
import io.mirrorctl.dlm.record.ClusterTextRecord;
import io.mirrorctl.dlm.record.ClusterTextRecordStore;
import io.mirrorctl.dlm.record.RecordUpdateResult;
import io.mirrorctl.dlm.store.StoreException;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.OptionalLong;
import java.util.Set;
import java.util.UUID;
import java.util.function.Predicate;
import java.util.function.UnaryOperator;

/**
 * A store that keeps the {@link ReleasedInSyncDisksRecord} of one array in ZooKeeper. It prevents
 * the array from starting from stale disks.
 *
 * <p>A caller must either hold the array's token lock or be handling a message from the holder of
 * that lock. The token lock guarantees that the caller's ZooKeeper session has seen every earlier
 * update of the record.
 *
 * <p>Threading: any thread except the event loop. All methods block for as long as ZooKeeper is
 * unreachable, and fail when the session ends.
 */
final class ReleasedInSyncDiskRecordStore {
  private static final System.Logger LOG =
      Slf4jLoggerBridge.of(ReleasedInSyncDiskRecordStore.class);

  private static final String KIND = "in-sync";

  private final Lockspace.Node node;
  private final UUID array;
  private final ClusterNode.StartOptions startOptions;
  private final ClusterTextRecordStore records;
  private final String key;

  ReleasedInSyncDiskRecordStore(
      Lockspace.Node node, UUID array, ClusterNode.StartOptions startOptions) {
    this.node = node;
    this.array = array;
    this.startOptions = startOptions;

    this.records = new ClusterTextRecordStore(node, KIND);
    this.key = array.toString();
  }

  /** Implements {@link io.mirrorctl.core.array.ClusterPort#refuseStale}. */
  void refuseStale(AvailableDisks disks) throws IOException {
    if (startOptions.needsSafetyCheck() && disks.membersMissing()) {
      checkDegradedStart(disks);
    }
    Optional<ReleasedInSyncDisksRecord> existing;
    try {
      existing = read().map(ClusterTextRecord::text).map(ReleasedInSyncDisksRecord::decode);
    } catch (IllegalArgumentException e) {
      if (!disks.membersMissing()) {
        return;
      }
      throw ArrayException.refused(
              "members are missing, and the cluster's record of in-sync disks cannot be read (%s); start the array with all its disks. If the missing disks are permanently lost, --run --force starts without them and discards any writes that only they hold"
                  .formatted(e.getMessage()))
          .withRemedy(ArrayException.Remedy.OPERATOR);
    }
    if (existing.isPresent() && existing.get().forbidsStartFrom(disks)) {
      throw ArrayException.refused(
              "%s %s stale: the cluster recorded that the array continued on %s (event count %d); start the array with a current disk. If every current disk is permanently lost, --run --force starts from the old data and discards all later writes"
                  .formatted(
                      String.join(" and ", disks.inSync().keySet()),
                      disks.inSync().size() == 1 ? "is" : "are",
                      String.join(" and ", existing.get().members().disks().values()),
                      existing.get().members().events()))
          .withRemedy(ArrayException.Remedy.OPERATOR);
    }
  }

  private void checkDegradedStart(AvailableDisks disks) throws IOException {
    Set<UUID> current =
        new ReleasedDegradedStartSafetyCheck(node, array, startOptions.localRecordStore())
            .currentDisks();
    for (Map.Entry<String, Superblock> disk : disks.inSync().entrySet()) {
      if (!current.contains(disk.getValue().deviceUuid())) {
        throw ArrayException.refused(
            "%s is stale according to the cluster's record".formatted(disk.getKey()));
      }
    }
  }

  /** Returns the stored record, or empty if the record does not exist or is unreadable. */
  Optional<ReleasedInSyncDisksRecord> current() throws IOException {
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

  private void update(InSyncMembers members, Predicate<ReleasedInSyncDisksRecord> isUpToDate)
      throws IOException {
    replace(existing -> {
      if (existing.filter(isUpToDate).isPresent()) {
        return existing;
      }
      return Optional.of(
          existing.map(old -> old.with(members)).orElse(ReleasedInSyncDisksRecord.of(members)));
    });
    startOptions.localRecordStore().save(array, ReleasedInSyncDisksRecord.of(members).encode());
  }

  private void replace(UnaryOperator<Optional<ReleasedInSyncDisksRecord>> change)
      throws IOException {
    RecordUpdateResult outcome;
    do {
      Optional<ClusterTextRecord> stored = read();
      Optional<ReleasedInSyncDisksRecord> existing = stored.flatMap(this::decodeLeniently);
      Optional<ReleasedInSyncDisksRecord> changed = change.apply(existing);
      if (changed.equals(existing)) {
        return;
      }
      ReleasedInSyncDisksRecord next = changed.orElseThrow();
      OptionalInt version = stored.stream().mapToInt(ClusterTextRecord::version).findFirst();
      outcome =
          Await.uninterruptibly(
              records.put(key, next.encode(), version), "recording the in-sync disks");
    } while (outcome instanceof RecordUpdateResult.VersionConflict);
    if (outcome instanceof RecordUpdateResult.NotMember) {
      throw new IOException(
          "the in-sync disks cannot be recorded, because this node is no longer in the cluster");
    }
  }

  /**
   * Decodes a record, and treats an unreadable record as missing. The next update overwrites the
   * unreadable record. Keeping the record would be unsafe: another release of mirrorctl might be
   * able to decode it, and would then trust its outdated content.
   */
  private Optional<ReleasedInSyncDisksRecord> decodeLeniently(ClusterTextRecord stored) {
    try {
      return Optional.of(ReleasedInSyncDisksRecord.decode(stored.text()));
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
  private Optional<ClusterTextRecord> read() throws IOException {
    String what = "reading the record of in-sync disks";
    try {
      return Await.uninterruptibly(records.read(key), what);
    } catch (IOException e) {
      if (e.getCause() instanceof StoreException cause
          && cause.kind() == StoreException.Kind.OTHER_FORMAT) {
        return Await.uninterruptibly(node.store().read("/" + KIND + "/" + key), what)
            .map(entry -> new ClusterTextRecord("", entry.version()));
      }
      throw e;
    }
  }
}

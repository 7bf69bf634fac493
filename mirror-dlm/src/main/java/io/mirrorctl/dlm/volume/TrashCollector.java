package io.mirrorctl.dlm.volume;

import io.mirrorctl.core.pool.Pool;
import io.mirrorctl.core.pool.PoolException;
import io.mirrorctl.dlm.log.Slf4jLoggerBridge;
import io.mirrorctl.dlm.volume.VolumeRecord.Reason;
import io.mirrorctl.dlm.volume.VolumeRecord.State;
import io.mirrorctl.dlm.volume.VolumeRecord.Trash;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ConcurrentHashMap;

/**
 * Empties the trash. This is the only class that removes files, and it removes only those that a
 * trash entry identifies by the UUID of their pool and their full name.
 *
 * <p>Threading: any thread; only the coordinator or a volume's maintainer removes anything.
 */
final class TrashCollector {
  private static final System.Logger LOG = Slf4jLoggerBridge.of(TrashCollector.class);

  private final VolumeContext context;
  private final VolumeRecords records;

  /** Why each replaced file was kept at its last check, apart from the state of its array. */
  private final Map<VolumeFile, String> keptBecause = new ConcurrentHashMap<>();

  TrashCollector(VolumeContext context) {
    this.context = context;
    this.records = context.records();
  }

  /** Returns whether a file in the trash is removed whatever the state of its array is. */
  static boolean isUnconditional(Reason reason) {
    return reason == Reason.DELETED || reason == Reason.ABANDONED;
  }

  /** Returns why a file in the trash is not removed, if this node knows a reason. */
  Optional<String> whyKept(Trash entry) {
    return switch (entry.reason()) {
      case DELETED, ABANDONED -> Optional.empty();
      case KEPT ->
          Optional.of("its volume has all copies without it, and did not replace it automatically");
      case REPLACED ->
          ReplacedFileRule.lackOfCopies(running(entry).map(one -> MemberSnapshot.of(one.array())))
              .or(() -> Optional.ofNullable(keptBecause.get(entry.file())));
    };
  }

  private Optional<RunningVolume> running(Trash entry) {
    return context.host().running(entry.file().fileName().array());
  }

  /** Forgets the reasons for files that are no longer in the trash. */
  void retain(VolumeRecords.Snapshot current) {
    if (!keptBecause.isEmpty()) {
      keptBecause.keySet().retainAll(current.claimedFiles());
    }
  }

  /**
   * Removes a file if its entry allows it, and drops the entry if the file no longer exists.
   *
   * @return false if the file is kept, or is still open
   */
  boolean collect(Trash entry) throws IOException {
    VolumeFile file = entry.file();
    if (isUnconditional(entry.reason()) || exists(file)) {
      if (!mayRemove(entry)) {
        return false;
      }
      try {
        context.pools().run(file.pool(), pool -> pool.remove(file.fileName()));
      } catch (PoolException e) {
        if (e.reason() == PoolException.Reason.IN_USE) {
          return false;
        }
        throw e;
      }
      LOG.log(Level.INFO, "{0} has been removed", context.pools().cached().describe(file));
    }
    drop(entry);
    return true;
  }

  private boolean exists(VolumeFile file) throws IOException {
    return context.pools().call(file.pool(), Pool::status).file(file.fileName()).isPresent();
  }

  private boolean mayRemove(Trash entry) throws IOException {
    boolean isListed =
        records
            .current()
            .find(entry.file().fileName().array())
            .filter(record -> record.trash().contains(entry) && !records.isBusy(record))
            .isPresent();
    if (isUnconditional(entry.reason())) {
      return isListed && context.host().isCoordinator();
    }
    return isListed
        && entry.reason() == Reason.REPLACED
        && isDispensable(entry)
        && context.isMaintainer(entry.file().fileName().array());
  }

  /** Checks whether a replaced file can be removed now, and remembers why not for the report. */
  boolean isDispensable(Trash entry) {
    VolumeFile file = entry.file();
    if (ReplacedFileRule.obstacle(file, running(entry)).isPresent()) {
      return false;
    }
    Optional<String> obstacle;
    try {
      obstacle =
          ReplacedFileRule.verify(file, context.pools().readSuperblock(file), running(entry));
    } catch (IOException e) {
      if (PoolException.hasReason(e, PoolException.Reason.NO_SUCH_FILE)
          || PoolException.hasReason(e, PoolException.Reason.UNAVAILABLE)) {
        return false;
      }
      obstacle = Optional.of("it cannot be compared with the current copies: " + e.getMessage());
    }
    obstacle.ifPresentOrElse(
        reason -> keptBecause.put(file, reason), () -> keptBecause.remove(file));
    return obstacle.isEmpty();
  }

  /** Drops an entry without removing its file. If the file appears again, it is unclaimed. */
  void drop(Trash entry) throws IOException {
    records.change(
        entry.file().fileName().array(),
        now -> now.trash().contains(entry) ? now.withoutTrash(entry.file()) : now);
  }

  /**
   * Removes the last traces of a deleted or forgotten volume whose trash is empty.
   *
   * @return false if a node still has the volume
   */
  boolean finishDelete(VolumeRecord record) throws IOException {
    if (!context.host().isDroppedEverywhere(record)) {
      return false;
    }
    // Unclaimed files of the array can be adopted, and then need the proof of which are current.
    PoolListings pools = context.pools().refresh();
    boolean listedAllFiles = record.state() == State.DELETED && record.sizeBytes() > 0;
    if (pools.files().noneMatch(file -> file.fileName().array().equals(record.uuid()))
        && (listedAllFiles || pools.all().stream().allMatch(pool -> pool.status().isPresent()))) {
      context.host().purge(record);
    }
    return records.locked(current -> {
      boolean isUnchanged = current.find(record.uuid()).equals(Optional.of(record));
      if (isUnchanged && record.state() == State.FORGOTTEN) {
        records.releaseName(current, record.name());
      } else if (isUnchanged) {
        records.removeDeleted(current, record.uuid());
      }
      return isUnchanged;
    });
  }
}

package io.mirrorctl.volume.replacement;

import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.pool.Pool;
import io.mirrorctl.core.pool.PoolException;
import io.mirrorctl.volume.state.Departures;
import io.mirrorctl.volume.state.MemberView;
import io.mirrorctl.volume.state.PoolListings;
import io.mirrorctl.volume.state.RunningVolume;
import io.mirrorctl.volume.state.VolumeContext;
import io.mirrorctl.volume.state.VolumeFile;
import io.mirrorctl.volume.state.VolumeRecord;
import io.mirrorctl.volume.state.VolumeRecord.Reason;
import io.mirrorctl.volume.state.VolumeRecord.State;
import io.mirrorctl.volume.state.VolumeRecord.Trash;
import io.mirrorctl.volume.state.VolumeRecords;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.BooleanSupplier;

/**
 * Empties the trash. This is the only class that removes files, and it removes only those that a
 * trash entry identifies by the UUID of their pool and their full name.
 *
 * <p>Threading: any thread; only the coordinator or a volume's maintainer removes anything.
 */
public final class TrashCollector {
  private static final System.Logger LOG = System.getLogger(TrashCollector.class.getName());

  private final VolumeContext context;
  private final VolumeRecords records;

  /** Why each replaced file was kept at its last check, apart from the state of its array. */
  private final Map<VolumeFile, String> keptBecause = new ConcurrentHashMap<>();

  /** What each replaced file held at its last check, if it was readable. */
  private final Map<VolumeFile, ReplacedFile> contents = new ConcurrentHashMap<>();

  public TrashCollector(VolumeContext context) {
    this.context = context;
    this.records = context.records();
  }

  /** Returns whether a file in the trash is removed whatever the state of its array is. */
  public static boolean isUnconditional(Reason reason) {
    return reason == Reason.DELETED || reason == Reason.ABANDONED;
  }

  /** Returns why a file in the trash is not removed, if this node knows a reason. */
  public Optional<String> whyKept(Trash entry) {
    return switch (entry.reason()) {
      case DELETED, ABANDONED -> Optional.empty();
      case KEPT ->
          Optional.of("it may hold data that its volume lacks, and is not removed automatically");
      case REPLACED ->
          lackOfCopies(entry).or(() -> Optional.ofNullable(keptBecause.get(entry.file())));
    };
  }

  /** Returns why a replaced file waits for its volume to recover. This method does not block. */
  public Optional<String> lackOfCopies(Trash entry) {
    Optional<RunningVolume> running = running(entry);
    if (running.isEmpty()) {
      return Optional.of("its volume is not running on this node");
    }
    return running.get().array().status().degraded()
            && contentsOf(entry).filter(ReplacedFile::unfinished).isEmpty()
        ? Optional.of(ReplacedFileRule.DEGRADED)
        : Optional.empty();
  }

  /** Returns whether a file is left from a failed replacement, or cannot be shown not to be. */
  boolean mayBeFailedAttempt(Trash entry) {
    return entry.reason() == Reason.REPLACED
        && contentsOf(entry).map(ReplacedFile::unfinished).orElse(true);
  }

  private Optional<ReplacedFile> contentsOf(Trash entry) {
    return Optional.ofNullable(contents.get(entry.file()));
  }

  private Optional<RunningVolume> running(Trash entry) {
    return context.host().running(entry.file().fileName().array());
  }

  /** Forgets the reasons for files that are no longer in the trash. */
  public void retain(VolumeRecords.View current) {
    if (!keptBecause.isEmpty() || !contents.isEmpty()) {
      contents.keySet().retainAll(current.claimedFiles());
      keptBecause.keySet().retainAll(current.claimedFiles());
    }
  }

  /**
   * Removes a file if its entry allows it, and drops the entry if the file no longer exists.
   *
   * @return false if the file is kept, or is still open
   */
  public boolean collect(Trash entry) throws IOException {
    VolumeFile file = entry.file();
    if (isUnconditional(entry.reason()) || exists(file)) {
      try {
        if (!remove(entry)) {
          return false;
        }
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

  private boolean remove(Trash entry) throws IOException {
    VolumeFile file = entry.file();
    UUID array = file.fileName().array();
    if (idleRecord(entry, records.current()).isEmpty()) {
      return false;
    }
    if (isUnconditional(entry.reason())) {
      if (!context.host().isCoordinator()) {
        return false;
      }
      context.pools().run(file.pool(), pool -> pool.remove(file.fileName()));
      return true;
    }
    Optional<ReplacedFileRule> rule = examine(entry);
    if (rule.isEmpty()) {
      return false;
    }
    BooleanSupplier isNeedless =
        () ->
            passesArrayCheck(rule.get())
                && idleRecord(entry, records.cached()).isPresent()
                && context.isMaintainer(array);
    return context.pools().call(file.pool(), pool -> pool.removeIf(file.fileName(), isNeedless));
  }

  /** Returns the record that has an entry, unless a node is working on its files. */
  private Optional<VolumeRecord> idleRecord(Trash entry, VolumeRecords.View current) {
    return current
        .find(entry.file().fileName().array())
        .filter(record -> record.trash().contains(entry) && !records.isBusy(record));
  }

  /** Finds out whether a replaced file is kept, so that this node's report can say so too. */
  public void explain(Trash entry) {
    var _ = examine(entry).filter(this::passesArrayCheck);
  }

  /** Reads a replaced file, and returns its rule if only the check of the array remains. */
  private Optional<ReplacedFileRule> examine(Trash entry) {
    VolumeFile file = entry.file();
    Optional<VolumeRecord> record = idleRecord(entry, records.cached());
    Optional<MirrorArray> array =
        running(entry)
            .map(RunningVolume::array)
            .filter(one -> MemberView.of(one).member(file).isEmpty());
    if (entry.reason() != Reason.REPLACED || record.isEmpty() || array.isEmpty()) {
      return Optional.empty();
    }
    try {
      ReplacedFile replaced = ReplacedFile.read(file, array.get().status(), context.pools());
      contents.put(file, replaced);
      var rule = new ReplacedFileRule(replaced, array.get(), context.pools());
      if (rule.lacksCopies()) {
        return Optional.empty();
      }
      Optional<String> obstacle = rule.checkFile();
      if (obstacle.isPresent()) {
        keptBecause.put(file, obstacle.get());
      } else if (rule.wasUsedSeparately(record.get())) {
        // The evidence would be lost if an operator deleted one of the other files.
        records.change(
            record.get().uuid(),
            now -> now.trash().contains(entry) ? now.withTrash(file, Reason.KEPT) : now);
      } else if (!rule.isMerelyOld(records.readDepartures(record.get().uuid()))) {
        keptBecause.put(file, ReplacedFileRule.DIVERGED);
      } else {
        return Optional.of(rule);
      }
    } catch (IOException e) {
      onCheckFailed(file, e);
    }
    return Optional.empty();
  }

  private boolean passesArrayCheck(ReplacedFileRule rule) {
    VolumeFile file = rule.replaced().file();
    try {
      Optional<String> obstacle = rule.checkArray();
      obstacle.ifPresentOrElse(
          reason -> keptBecause.put(file, reason), () -> keptBecause.remove(file));
      return obstacle.isEmpty();
    } catch (IOException e) {
      onCheckFailed(file, e);
      return false;
    }
  }

  private void onCheckFailed(VolumeFile file, IOException e) {
    if (!PoolException.hasReason(e, PoolException.Reason.NO_SUCH_FILE)
        && !PoolException.hasReason(e, PoolException.Reason.UNAVAILABLE)) {
      keptBecause.put(file, "it cannot be compared with the current copies: " + e.getMessage());
    }
  }

  /** Drops an entry without removing its file. If the file appears again, it is unclaimed. */
  public void drop(Trash entry) throws IOException {
    records.change(
        entry.file().fileName().array(),
        now -> now.trash().contains(entry) ? now.withoutTrash(entry.file()) : now);
    records.updateDepartures(entry.file().fileName().array(), known -> known.without(entry.file()));
  }

  /**
   * Removes the last traces of a deleted or forgotten volume whose trash is empty.
   *
   * @return false if a node still has the volume
   */
  public boolean finishDelete(VolumeRecord record) throws IOException {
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
      if (isUnchanged) {
        records.setSchedule(record.uuid(), Optional.empty());
        records.setOrigin(record.uuid(), Optional.empty());
        records.updateDepartures(record.uuid(), _ -> Departures.NONE);
        records.writeRollback(record.uuid(), Optional.empty());
      }
      if (isUnchanged && record.state() == State.FORGOTTEN) {
        records.releaseName(current, record.name());
      } else if (isUnchanged) {
        records.removeDeleted(current, record.uuid());
      }
      return isUnchanged;
    });
  }
}

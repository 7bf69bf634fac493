package io.mirrorctl.volume.lifecycle;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.pool.MemberFileName;
import io.mirrorctl.volume.Volumes;
import io.mirrorctl.volume.replacement.TrashCollector;
import io.mirrorctl.volume.state.MemberView;
import io.mirrorctl.volume.state.PoolListings;
import io.mirrorctl.volume.state.PoolSurvey;
import io.mirrorctl.volume.state.VolumeContext;
import io.mirrorctl.volume.state.VolumeFile;
import io.mirrorctl.volume.state.VolumeRecord;
import io.mirrorctl.volume.state.VolumeRecord.Reason;
import io.mirrorctl.volume.state.VolumeRecord.State;
import io.mirrorctl.volume.state.VolumeRecord.Trash;
import io.mirrorctl.volume.state.VolumeRecords;
import io.mirrorctl.volume.state.VolumeReport.PoolState;
import io.mirrorctl.volume.state.Waits;
import io.mirrorctl.volume.state.WorkState;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.function.Function;
import java.util.stream.Stream;

/**
 * The commands that give up volumes and files. They only change records; {@link TrashCollector}
 * removes the files.
 */
public final class VolumeDeleter {
  private static final Duration POLL_INTERVAL = Duration.ofMillis(50);

  private final VolumeContext context;
  private final VolumeRecords records;

  public VolumeDeleter(VolumeContext context) {
    this.context = context;
    this.records = context.records();
  }

  /** Implements {@link Volumes#delete}. */
  public VolumeRecord delete(String name, UUID array) throws IOException {
    PoolSurvey survey = PoolSurvey.take(context);
    VolumeRecord deleted =
        records.locked(current -> {
          if (current.named(name).filter(record -> record.uuid().equals(array)).isEmpty()) {
            throw ArrayException.failed(
                "the volume %s was deleted or forgotten by another command".formatted(name));
          }
          // A restored record can lack some of the volume's files.
          List<VolumeFile> unlisted =
              survey.unclaimed(current).stream()
                  .filter(file -> file.fileName().array().equals(array))
                  .toList();
          return WorkState.UNKNOWN
              .ifFails(() -> records.change(current, array, now -> deleted(now, unlisted)))
              .orElseThrow();
        });
    try {
      releaseKey(deleted);
    } catch (IOException e) {
      throw WorkState.CONTINUES.mark(e);
    }
    return deleted;
  }

  private static VolumeRecord deleted(VolumeRecord record, List<VolumeFile> unlisted) {
    // A name that a rename may still give to a file comes after the name that the file has now.
    Stream<VolumeFile> earlierNames =
        record.files().stream()
            .filter(copy -> !copy.file().marksVacancy())
            .flatMap(copy ->
                record.state() == State.CREATING
                    ? Stream.of(copy.file().asTemporary())
                    : copy.formerFile().stream());
    return record
        .withState(State.DELETED)
        .withFiles(
            List.of(),
            Stream.of(earlierNames, record.claimedFiles(), unlisted.stream())
                .flatMap(Function.identity())
                .distinct()
                .map(file -> new Trash(file, Reason.DELETED))
                .toList());
  }

  /** Moves the record of a deleted volume away from its name, if it is still stored there. */
  public void releaseKey(VolumeRecord deleted) throws IOException {
    boolean _ =
        records.locked(current -> {
          VolumeRecord stored = current.byKey().get(deleted.name());
          boolean isThere =
              stored != null
                  && stored.uuid().equals(deleted.uuid())
                  && stored.state() == State.DELETED;
          if (isThere) {
            records.releaseName(current, deleted.name());
          }
          return isThere;
        });
  }

  /** Implements {@link Volumes#awaitRemoval}. */
  public List<VolumeFile> awaitRemoval(UUID array, Duration timeout) throws IOException {
    long deadline = context.env().millis() + timeout.toMillis();
    while (true) {
      List<VolumeFile> remaining =
          records.current().find(array).stream()
              .flatMap(record -> record.trash().stream())
              .filter(entry -> TrashCollector.isUnconditional(entry.reason()))
              .map(Trash::file)
              .toList();
      PoolListings pools = context.pools().cached();
      if (remaining.stream().allMatch(file -> pools.usable(file.pool()).isEmpty())
          || context.env().millis() >= deadline) {
        return remaining;
      }
      Waits.sleep(POLL_INTERVAL, context.env());
    }
  }

  /** Implements {@link Volumes#forget}. */
  public void forget(String name) throws IOException {
    var _ =
        records.locked(current -> {
          Optional<VolumeRecord> record = current.named(name);
          return record.isEmpty()
              ? record
              : records.change(
                  current,
                  record.get().uuid(),
                  now -> now.withState(State.FORGOTTEN).withFiles(List.of(), List.of()));
        });
  }

  /** Implements {@link Volumes#deleteFile}. */
  public VolumeFile deleteFile(String pool, String name, boolean dryRun) throws IOException {
    PoolListings pools = context.pools().refresh();
    PoolState state = pools.labelled(pool);
    Optional<String> obstacle = PoolListings.obstacle(state);
    if (obstacle.isPresent()) {
      throw ArrayException.failed(
          obstacle.get()
              + "; repeat the command when mirrorctl status shows the pool as available");
    }
    VolumeFile file =
        MemberFileName.tryParse(name)
            .map(parsed -> VolumeFile.of(state.pool().uuid(), parsed))
            .filter(parsed -> pools.listed(parsed).isPresent())
            .orElseThrow(() ->
                ArrayException.failed(
                    "%s has no file %s; mirrorctl status lists the unclaimed and kept files"
                        .formatted(pool, name)));
    return records.locked(current -> {
      checkStray(file, current, pools);
      if (!dryRun) {
        moveToTrash(file, Reason.DELETED, current);
      }
      return file;
    });
  }

  private void checkStray(VolumeFile file, VolumeRecords.View current, PoolListings pools)
      throws ArrayException {
    UUID array = file.fileName().array();
    boolean isListed =
        current
            .find(array)
            .filter(record -> record.withoutTrash(file).claimedFiles().anyMatch(file::equals))
            .isPresent();
    boolean isOpen =
        context
            .host()
            .running(array)
            .flatMap(running -> MemberView.of(running.array()).member(file))
            .isPresent();
    if (isListed || isOpen) {
      throw ArrayException.refused(
          "%1$s is a member of %2$s; only a file that mirrorctl status lists as unclaimed or kept can be deleted; to delete the whole volume, run mirrorctl delete %2$s --force"
              .formatted(pools.describe(file), file.fileName().volume()));
    }
  }

  /** Returns the temporary files that the given records do not list. */
  public static List<VolumeFile> orphans(PoolListings pools, VolumeRecords.View records) {
    List<VolumeFile> temporary = pools.files().filter(file -> file.fileName().temporary()).toList();
    Set<VolumeFile> claimed = temporary.isEmpty() ? Set.of() : records.claimedFiles();
    return temporary.stream().filter(file -> !claimed.contains(file)).toList();
  }

  /**
   * Moves the temporary files whose records were lost to the trash. No create that left such a file
   * has reported success, and no array has ever used it. As for a {@link PoolSurvey}, the records
   * must lack the file both before and after the listing.
   *
   * @return false if a file is left alone, because an unreadable record may list it
   */
  public boolean discardOrphans() throws IOException {
    boolean isComplete = true;
    VolumeRecords.View before = records.latest();
    PoolListings pools = context.pools().refresh();
    for (VolumeFile file : orphans(pools, before)) {
      isComplete &=
          records.locked(current -> {
            if (!records.isReadable(file.fileName().volume())) {
              return false;
            }
            boolean isOrphan = !current.claimedFiles().contains(file);
            if (isOrphan) {
              moveToTrash(file, Reason.ABANDONED, current);
            }
            return true;
          });
    }
    return isComplete;
  }

  private void moveToTrash(VolumeFile file, Reason reason, VolumeRecords.View current)
      throws IOException {
    MemberFileName name = file.fileName();
    if (records.change(current, name.array(), now -> now.withTrash(file, reason)).isEmpty()) {
      records.insertDeleted(
          new VolumeRecord(
              name.volume(),
              name.array(),
              State.DELETED,
              0,
              0,
              false,
              false,
              VolumeRecord.NO_OWNER,
              List.of(),
              List.of(new Trash(file, reason))));
    }
  }
}

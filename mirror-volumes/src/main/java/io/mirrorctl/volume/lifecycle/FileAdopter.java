package io.mirrorctl.volume.lifecycle;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockExtension;
import io.mirrorctl.core.format.SuperblockReadResult;
import io.mirrorctl.core.pool.MemberFileName;
import io.mirrorctl.core.pool.Pool;
import io.mirrorctl.core.pool.PoolException;
import io.mirrorctl.volume.Volumes;
import io.mirrorctl.volume.state.MemberView;
import io.mirrorctl.volume.state.PoolInventory;
import io.mirrorctl.volume.state.PoolListings;
import io.mirrorctl.volume.state.PoolSurvey;
import io.mirrorctl.volume.state.VolumeContext;
import io.mirrorctl.volume.state.VolumeFile;
import io.mirrorctl.volume.state.VolumeRecord;
import io.mirrorctl.volume.state.VolumeRecord.Copy;
import io.mirrorctl.volume.state.VolumeRecord.State;
import io.mirrorctl.volume.state.VolumeRecords;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;
import java.util.UUID;
import java.util.function.Predicate;
import java.util.stream.Collectors;

/**
 * Finds the files from which a volume starts, and puts unclaimed and trashed files back into use.
 *
 * <p>Such a file first gets a new file ID, so that no trash list in a backup of the store matches
 * it. The new name is recorded before the rename, which any node can then finish.
 */
public final class FileAdopter {
  private static final System.Logger LOG = System.getLogger(FileAdopter.class.getName());

  private final VolumeContext context;
  private final VolumeRecords records;
  private final PoolInventory pools;

  public FileAdopter(VolumeContext context) {
    this.context = context;
    this.records = context.records();
    this.pools = context.pools();
  }

  /** Returns the entry of a file that returns to use. */
  private Copy renamed(String volume, VolumeFile file) {
    return Copy.of(context.newFile(volume, file.fileName().array(), file.pool()))
        .withFormerName(Optional.of(file.name()));
  }

  /** Implements {@link Volumes#disksToStart}. */
  public List<String> disksToStart(String name, UUID array, boolean automatic) throws IOException {
    PoolSurvey survey = PoolSurvey.take(context);
    boolean hasSuspects =
        survey.suspects().stream().anyMatch(file -> file.fileName().volume().equals(name));
    VolumeRecords.View current = hasSuspects ? records.latest() : records.current();
    if (current.named(name).filter(record -> record.state() == State.READY).isEmpty()) {
      current = records.latest();
    }
    VolumeRecord record = current.ready(name);
    if (!record.uuid().equals(array)) {
      throw ArrayException.failed("the name %s belongs to another volume now".formatted(name));
    }
    if (automatic) {
      NamesakeRule.checkStart(record, survey.unclaimed(current), survey.pools());
      NamesakeRule.checkUnavailablePools(
          context,
          name,
          array,
          survey,
          "if the recorded volume is the current one, run mirrorctl assemble %s --remember"
              .formatted(name));
    }
    VolumeRecord complete = finishRenames(claimUnlisted(record, survey));
    PoolListings listings = complete.equals(record) ? survey.pools() : pools.refresh();
    List<VolumeFile> listed =
        complete.memberFiles().stream().filter(file -> listings.listed(file).isPresent()).toList();
    // An automatic start probes the files itself, and does not wait for one that hangs.
    List<VolumeFile> members =
        automatic ? listed : listed.stream().filter(file -> mayBeMember(file, listings)).toList();
    // If no file is a member, the assembly reports what is wrong with them.
    List<String> disks =
        (members.isEmpty() ? listed : members)
            .stream().flatMap(file -> listings.location(file).stream()).toList();
    if (disks.isEmpty()) {
      throw ArrayException.failed(
          "no file of %s is available: %s"
              .formatted(
                  name,
                  complete.memberFiles().stream()
                      .map(file -> whyMissing(file, listings))
                      .distinct()
                      .collect(Collectors.joining(", and "))));
    }
    return disks;
  }

  /**
   * Returns false for a file without an intact superblock, which the assembly would refuse. A new
   * file has none until it has been added. Such a file counts as unavailable, so the rules for a
   * degraded start apply if it was a member.
   */
  private boolean mayBeMember(VolumeFile file, PoolListings listings) {
    try {
      if (pools.readSuperblock(file).examinable().isPresent()) {
        return true;
      }
      LOG.log(
          Level.WARNING,
          "{0}: the file in {1} is not used, because it has no intact superblock",
          file.fileName().volume(),
          listings.label(file.pool()));
      return false;
    } catch (IOException _) {
      return true; // The assembly reports the error if it persists.
    }
  }

  private static String whyMissing(VolumeFile file, PoolListings listings) {
    return listings
        .find(file.pool())
        .map(pool -> PoolListings.obstacle(pool).orElse(pool.pool().label() + " lacks its file"))
        .orElse("no host has the pool with the UUID " + file.pool());
  }

  /**
   * Adds the unclaimed files of a volume's own array to its record. A restored record can lack the
   * files that hold the current data, and an adoption lacks the files of unavailable pools.
   */
  public VolumeRecord claimUnlisted(VolumeRecord record, PoolSurvey survey) throws IOException {
    Predicate<VolumeFile> isOwn = file -> file.fileName().array().equals(record.uuid());
    if (survey.suspects().stream().noneMatch(isOwn)) {
      return record;
    }
    return records.locked(current ->
        records
            .change(
                current,
                record.uuid(),
                now -> {
                  VolumeRecord next = now;
                  for (VolumeFile file : survey.unclaimed(current)) {
                    if (isOwn.test(file) && now.state() == State.READY) {
                      next = next.plus(renamed(now.name(), file));
                    }
                  }
                  return next;
                })
            .orElse(record));
  }

  /** Finishes the recorded renames in the available pools, and returns the resulting record. */
  public VolumeRecord finishRenames(VolumeRecord record) throws IOException {
    VolumeRecord result = record;
    for (Copy copy : record.files()) {
      if (copy.formerName().isPresent() && pools.cached().usable(copy.file().pool()).isPresent()) {
        try {
          result = finishRename(copy).orElse(result);
        } catch (PoolException e) {
          LOG.log(Level.DEBUG, "cannot rename a file yet; will retry", e);
        }
      }
    }
    return result;
  }

  private Optional<VolumeRecord> finishRename(Copy copy) throws IOException {
    VolumeFile file = copy.file();
    try {
      pools.run(
          file.pool(),
          pool -> pool.rename(copy.formerFile().orElseThrow().fileName(), file.fileName()));
    } catch (PoolException e) {
      if (e.reason() != PoolException.Reason.NO_SUCH_FILE) {
        throw e;
      }
    }
    return records.change(
        file.fileName().array(),
        now -> now.withCopy(file, entry -> entry.withFormerName(Optional.empty())));
  }

  /** Implements {@link Volumes#adopt}. */
  public Optional<VolumeRecord> adopt(String name, Optional<UUID> wanted) throws IOException {
    PoolSurvey survey = PoolSurvey.take(context);
    VolumeRecords.View before = records.latest();
    Optional<VolumeRecord> existing = before.named(name);
    if (existing.isPresent()) {
      if (wanted.filter(uuid -> !uuid.equals(existing.get().uuid())).isPresent()) {
        throw ArrayException.failed(
            "another volume is named %1$s; first run mirrorctl stop %1$s --forget".formatted(name));
      }
      return Optional.of(before.ready(name));
    }
    List<VolumeFile> files =
        survey.unclaimed(before).stream()
            .filter(file -> file.fileName().volume().equals(name))
            .filter(file -> wanted.map(file.fileName().array()::equals).orElse(true))
            .toList();
    if (files.isEmpty()) {
      return Optional.empty();
    }
    checkOneArray(name, files, survey.pools());
    context.host().checkNewVolume(name);
    VolumeRecord adopted = describe(name, files);
    var _ =
        records.locked(current -> {
          if (current.named(name).isPresent() || !survey.unclaimed(current).containsAll(files)) {
            throw ArrayException.failed(
                "another command has changed the files of %s; try again".formatted(name));
          }
          VolumeCreator.checkLimit(name, current);
          // The files in the trash of an earlier record become unclaimed, and are adopted later.
          records.removeDeleted(current, adopted.uuid());
          records.insert(current.withoutDeleted(adopted.uuid()), adopted);
          return adopted;
        });
    VolumeRecord result = adopted;
    for (Copy copy : adopted.files()) {
      result = finishRename(copy).orElse(result);
    }
    return Optional.of(result);
  }

  private static void checkOneArray(String name, List<VolumeFile> files, PoolListings listings)
      throws ArrayException {
    Map<UUID, List<String>> poolsByArray = new TreeMap<>();
    for (VolumeFile file : files) {
      poolsByArray
          .computeIfAbsent(file.fileName().array(), _ -> new ArrayList<>())
          .add(listings.label(file.pool()));
    }
    if (poolsByArray.size() > 1) {
      throw ArrayException.failed(
          "the pools hold several volumes named %s: %s; repeat the command with the --uuid of the one to adopt"
              .formatted(
                  name,
                  poolsByArray.entrySet().stream()
                      .map(
                          entry -> entry.getKey() + " in " + String.join(" and ", entry.getValue()))
                      .collect(Collectors.joining(", "))));
    }
  }

  /** Returns the record of a volume that consists of the given files. */
  private VolumeRecord describe(String name, List<VolumeFile> files) throws IOException {
    UUID array = files.getFirst().fileName().array();
    List<Superblock> superblocks = new ArrayList<>();
    for (VolumeFile file : files) {
      if (pools.readSuperblock(file) instanceof SuperblockReadResult.Valid(Superblock superblock)
          && superblock.setUuid().equals(array)) {
        superblocks.add(superblock);
      }
    }
    Superblock freshest =
        Superblock.freshest(superblocks.stream())
            .orElseThrow(() ->
                ArrayException.failed(
                    "no available file of %s has a valid superblock; restore the other pools, or delete the files that mirrorctl status lists as unclaimed"
                        .formatted(name)));
    return new VolumeRecord(
        name,
        array,
        State.READY,
        freshest.size() * SectorRange.SECTOR_BYTES,
        Math.max(
            SectorRange.SECTOR_BYTES,
            SuperblockExtension.of(freshest).map(SuperblockExtension::sectorBytes).orElse(0)),
        false,
        false,
        VolumeRecord.NO_OWNER,
        files.stream().map(file -> renamed(name, file)).toList(),
        List.of());
  }

  /** Implements {@link Volumes#reclaim}. */
  public String reclaim(String disk) throws IOException {
    PoolListings listings = pools.refresh();
    Optional<VolumeFile> found =
        listings
            .files()
            .filter(file -> file.matches(disk))
            .max(Comparator.comparing(file -> listings.location(file).equals(Optional.of(disk))));
    if (found.isEmpty()) {
      return disk;
    }
    VolumeFile file = found.get();
    MemberFileName name = file.fileName();
    if (name.temporary()) {
      throw ArrayException.failed(
          "%s is left from an interrupted create, and holds no data".formatted(disk));
    }
    Pool pool = pools.usable(file.pool()).pool();
    boolean isMember =
        context
            .host()
            .running(name.array())
            .flatMap(running -> MemberView.of(running.array()).member(file))
            .isPresent();
    if (isMember) {
      return pool.location(name);
    }
    Copy fresh = renamed(name.volume(), file);
    Copy copy =
        records
            .change(
                name.array(),
                now ->
                    now.state() != State.READY || entryOf(file, now).isPresent()
                        ? now
                        : now.withoutTrash(file).plus(fresh))
            .flatMap(now -> entryOf(file, now))
            .orElse(fresh);
    if (copy.formerName().isPresent()) {
      var _ = finishRename(copy);
    }
    return pool.location(copy.file().fileName());
  }

  private static Optional<Copy> entryOf(VolumeFile file, VolumeRecord record) {
    return record.files().stream()
        .filter(copy -> copy.file().equals(file) || copy.formerFile().equals(Optional.of(file)))
        .findFirst();
  }
}

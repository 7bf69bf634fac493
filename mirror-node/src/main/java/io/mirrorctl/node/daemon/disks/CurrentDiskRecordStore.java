package io.mirrorctl.node.daemon.disks;

import io.mirrorctl.core.array.ClusterPort.AvailableDisks;
import io.mirrorctl.core.array.ClusterPort.CurrentDiskRecord;
import io.mirrorctl.core.array.internal.assembly.StartEvidence;
import io.mirrorctl.core.array.internal.assembly.StartEvidence.SuperblockVersion;
import io.mirrorctl.core.array.internal.assembly.StartRules;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockFeature;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.file.Path;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import org.jspecify.annotations.Nullable;

/**
 * Keeps this node's proof of which disks of its unshared arrays are current (invariant I17). Before
 * a set of members takes effect, the array's {@link CurrentDiskFile} is replaced or deleted. If
 * neither is possible and the file lists a disk that would miss writes, the change fails, and so do
 * the writes that depend on it.
 *
 * <p>Threading: any thread. Methods block for as long as the file system does.
 */
public final class CurrentDiskRecordStore {
  private static final System.Logger LOG = System.getLogger(CurrentDiskRecordStore.class.getName());

  private final Optional<Path> directory;

  /** Whether no earlier release has used the node's state since the files were written. */
  private final boolean isTrusted;

  /** Opens the store, and revokes all records if an earlier release has used the node's state. */
  public CurrentDiskRecordStore(LastKnownDisks lastKnown) {
    this.directory =
        lastKnown.path().map(file -> file.resolveSibling(file.getFileName() + ".current"));
    this.isTrusted = directory.isPresent() && (lastKnown.isMarked() || revokeAll(directory.get()));
    if (isTrusted) {
      lastKnown.mark();
    }
  }

  private static boolean revokeAll(Path directory) {
    try {
      CurrentDiskFile.deleteAll(directory);
      return true;
    } catch (IOException e) {
      LOG.log(
          Level.WARNING,
          "cannot delete the outdated records in {0}: {1}; unshared arrays will not start degraded automatically. Make that directory writable and restart the node",
          directory,
          e.getMessage());
      return false;
    }
  }

  /** What a start requires of the record. */
  public enum Requirement {
    /** Nothing, because an operator has chosen the disks or accepted the risk. */
    NONE,
    /** The record must not show that the array has continued on other disks. */
    NO_CONTRADICTION,
    /** The record must prove that the disks are current. */
    PROOF
  }

  /** Returns the record for one writable assembly of an array. */
  public CurrentDiskRecord forAssembly(Requirement requirement) {
    return new AssemblyRecord(requirement);
  }

  /** Returns whether the node has a valid record of the array. */
  public boolean hasRecord(UUID array) {
    return !proven(array).isEmpty();
  }

  /**
   * Throws unless the record proves that the given disks are current.
   *
   * @param inSync the superblocks by disk name; if there are none, only a valid record is required
   */
  public void prove(UUID array, Map<String, Superblock> inSync) throws IOException {
    StartRules.decide(new StartEvidence.NodeRecord(proven(array), inSync)).orThrow();
  }

  private synchronized Set<SuperblockVersion> proven(UUID array) {
    return isTrusted ? file(array).orElseThrow().readIfOriginal() : Set.of();
  }

  /**
   * Durably revokes the record, because the array's disks may now be used elsewhere. A failure is
   * only logged: if the directory was already unwritable when the array stopped, the record does
   * not match the final superblocks.
   */
  public synchronized void revoke(UUID array) {
    Optional<CurrentDiskFile> file = file(array).filter(CurrentDiskFile::mayExist);
    if (file.isEmpty()) {
      return;
    }
    try {
      file.get().delete();
    } catch (IOException e) {
      LOG.log(
          Level.WARNING,
          "cannot delete {0}: {1}; delete that file before you use the disks of array {2} elsewhere",
          file.get().path(),
          e.getMessage(),
          MdUuid.format(array));
    }
  }

  /** Deletes all files of an array that no longer exists. */
  public synchronized void erase(UUID array) throws IOException {
    Optional<CurrentDiskFile> file = file(array);
    if (file.isPresent()) {
      file.get().erase();
    }
  }

  private Optional<CurrentDiskFile> file(UUID array) {
    return directory.map(in -> new CurrentDiskFile(in, array));
  }

  private final class AssemblyRecord implements CurrentDiskRecord {
    private final Requirement requirement;

    /**
     * The superblocks that the file may list after a crash and that their disks may still have.
     * This is null until the file has been read, replaced or deleted.
     */
    private @Nullable Set<SuperblockVersion> listed;

    AssemblyRecord(Requirement requirement) {
      this.requirement = requirement;
    }

    @Override
    public void checkStart(AvailableDisks disks) throws IOException {
      UUID array = disks.inSync().values().iterator().next().setUuid();
      switch (requirement) {
        case NONE -> {}
        case NO_CONTRADICTION ->
            StartRules.decide(new StartEvidence.UnattendedStart(proven(array), disks.inSync()))
                .orThrow();
        // Even if no member is missing: the superblocks of a stale disk may list no other member.
        case PROOF -> prove(array, disks.inSync());
      }
    }

    @Override
    public void update(List<Superblock> inSync) throws IOException {
      Optional<CurrentDiskFile> file = file(inSync.getFirst().setUuid());
      if (file.isPresent()) {
        synchronized (CurrentDiskRecordStore.this) {
          update(file.get(), inSync);
        }
      }
    }

    private void update(CurrentDiskFile file, List<Superblock> inSync) throws IOException {
      List<SuperblockVersion> current = inSync.stream().map(SuperblockVersion::of).toList();
      // Other nodes can use a clustered array without this node's knowledge.
      boolean isProvable = !inSync.getFirst().has(SuperblockFeature.CLUSTERED);
      Set<SuperblockVersion> possible =
          new HashSet<>(listed != null ? listed : readOrDelete(file, inSync));
      listed = possible;
      // These disks have new superblocks, so their earlier entries no longer match them.
      current.forEach(disk -> possible.removeIf(old -> old.device().equals(disk.device())));
      boolean listsStaleDisk = !possible.isEmpty();
      if (isProvable) {
        try {
          String stamp = file.renewStamp();
          possible.addAll(current);
          file.write(stamp, current);
          possible.retainAll(current);
          return;
        } catch (IOException e) {
          LOG.log(
              Level.WARNING,
              "cannot write {0}: {1}; array {2} will need all its disks at the next start. Check the free space and permissions of that directory",
              file.path(),
              e.getMessage(),
              MdUuid.format(inSync.getFirst().setUuid()));
        }
      }
      try {
        file.delete();
        possible.clear();
      } catch (IOException e) {
        if (listsStaleDisk) {
          throw notRevoked(file, e);
        }
      }
    }

    private static Set<SuperblockVersion> readOrDelete(
        CurrentDiskFile file, List<Superblock> inSync) throws IOException {
      try {
        return file.read();
      } catch (IOException unreadable) {
        try {
          file.delete();
        } catch (IOException e) {
          // If no role is vacant, every disk that the file may list has a new superblock.
          if (inSync.size() < inSync.getFirst().raidDisks()) {
            throw notRevoked(file, e);
          }
        }
        return Set.of();
      }
    }

    private static IOException notRevoked(CurrentDiskFile file, IOException cause) {
      return new IOException(
          "%s can be neither updated nor deleted (%s), so a stale disk could start the array at the next boot; make that directory writable and try again"
              .formatted(file.path(), cause.getMessage()),
          cause);
    }
  }
}

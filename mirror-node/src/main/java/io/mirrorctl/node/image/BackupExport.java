package io.mirrorctl.node.image;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.copy.ImageSink;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.SnapshotDetail;
import io.mirrorctl.node.daemon.SnapshotName;
import io.mirrorctl.node.daemon.VolumeCopy;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.nio.channels.FileChannel;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Comparator;
import java.util.List;
import java.util.Optional;
import java.util.stream.Stream;

/**
 * An export of a snapshot to a qcow2 file and its hash file; see docs/protocols/copies.md. It never
 * changes a finished file. A repetition verifies the files that exist, and adds the missing ones.
 *
 * <p>Threading: one thread at a time, apart from {@link #close}.
 */
public final class BackupExport implements AutoCloseable {
  /** The node that reads the snapshots. */
  public interface Node {
    /** Executes a request, and passes the pieces that it sends, if any, to a sink. */
    <A> A execute(NodeRequest<A> request, ImageSink pieces) throws IOException;
  }

  /** A complete qcow2 file, and the faults that were bypassed while it was written. */
  private record Contents(long fileBytes, String hash, List<String> faults) {}

  private final Node node;
  private final SnapshotDetail snapshot;
  private final Optional<BackupName> backing;
  private final Optional<String> missingFile;
  private final BackupName name;
  private final HashFile hashFile;
  private final boolean hasImage;
  private final boolean hasHash;
  private final ExportFile imageOutput;
  private final ExportFile hashOutput;

  /**
   * Checks the snapshots and the directory, but creates no file yet.
   *
   * @param base the snapshot since which the changes are exported, or empty for a full backup
   */
  public BackupExport(
      Node node, SnapshotName source, Optional<SnapshotName> base, Path directory, Env env)
      throws IOException {
    if (!Files.isDirectory(directory)) {
      throw ArrayException.failed(
          "%s is not a directory; a qcow2 export chooses the names of its files, so name an existing directory"
              .formatted(directory));
    }
    this.node = node;
    snapshot = find(source);
    backing = base.isEmpty() ? Optional.empty() : Optional.of(findBacking(base.get(), directory));
    missingFile = backing.isEmpty() ? Optional.empty() : checkChain(backing.get(), directory);
    name = BackupName.of(snapshot, backing.map(file -> file.increment() + 1).orElse(0));
    hashFile = new HashFile(directory, name);
    Path image = directory.resolve(name.fileName());
    hasImage = Files.exists(image);
    hasHash = hashFile.exists();
    // The output for an existing file is never published, so nothing is replaced.
    imageOutput = new ExportFile(image, hasImage, env);
    hashOutput = new ExportFile(hashFile.path(), hasHash, env);
  }

  /**
   * Parses the base of an increment, whose volume may be omitted.
   *
   * @throws IllegalArgumentException if the text is not the name of a snapshot
   */
  public static SnapshotName parseBase(SnapshotName snapshot, String base) {
    return base.contains("@")
        ? SnapshotName.parse(base)
        : new SnapshotName(snapshot.volume(), base);
  }

  private SnapshotDetail find(SnapshotName wanted) throws IOException {
    return node.execute(new NodeRequest.Snapshot(wanted.volume(), wanted.name()), (_, _) -> {});
  }

  private BackupName findBacking(SnapshotName baseName, Path directory) throws IOException {
    if (!baseName.volume().equals(snapshot.volume())) {
      throw noIncrement(baseName + " is a snapshot of another volume");
    }
    SnapshotDetail base;
    try {
      base = find(baseName);
    } catch (InterruptedIOException e) {
      throw e;
    } catch (IOException e) {
      throw ArrayException.failed(
          VolumeCopy.ExportChanges.refusal(snapshot.name(), String.valueOf(e.getMessage())), e);
    }
    if (base.uuid().equals(snapshot.uuid())) {
      throw noIncrement("a snapshot cannot be its own base; name an earlier one");
    }
    Optional<BackupName> found;
    try (Stream<Path> files = Files.list(directory)) {
      // If the base has been exported several times, the shortest chain continues.
      found =
          files
              .flatMap(file -> BackupName.ofHashFile(String.valueOf(file.getFileName())).stream())
              .filter(file -> file.snapshot().equals(base.uuid()))
              .filter(file -> new HashFile(directory, file).exists())
              .min(Comparator.comparingInt(BackupName::increment));
    }
    if (found.isEmpty()) {
      throw noIncrement(
          "%s has no hash file *.%s.*.sha256, which marks a complete export of %s; if that export is stored elsewhere, copy its hash file here"
              .formatted(directory, base.uuid(), base.name()));
    }
    if (found.get().increment() + 1 >= ContainerChain.MAX_DEPTH) {
      throw noIncrement(
          "the chain of %s has reached the limit of %d files"
              .formatted(base.name(), ContainerChain.MAX_DEPTH));
    }
    return found.get();
  }

  /**
   * Checks the headers and the lengths of a chain's files, as far back as the directory has them.
   *
   * @return the newest file of the chain that the directory lacks
   */
  private Optional<String> checkChain(BackupName newest, Path directory) throws IOException {
    for (Optional<BackupName> link = Optional.of(newest); link.isPresent(); ) {
      var hash = new HashFile(directory, link.get());
      if (!hash.exists()) {
        return Optional.of(link.get().hashFileName());
      }
      var _ = hash.read();
      Path image = directory.resolve(link.get().fileName());
      if (!Files.isRegularFile(image)) {
        return Optional.of(link.get().fileName());
      }
      try (FileChannel channel = FileChannel.open(image)) {
        RawFile file = RawFile.of(image, channel);
        new Qcow2Layout(file).checkEndOfBackup();
        link = BackupChain.previous(file, link.get());
      } catch (ArrayException e) {
        throw ArrayException.failed(
            VolumeCopy.ExportChanges.refusal(
                snapshot.name(),
                "%s is truncated or damaged, so its chain cannot be restored".formatted(image)),
            e);
      }
    }
    return Optional.empty();
  }

  /**
   * Returns a file that a restore needs and the directory lacks. The result is empty if the
   * directory has no other backup, which is normal when the chain is stored elsewhere.
   */
  public Optional<String> missingFile() throws IOException {
    if (missingFile.isEmpty()) {
      return missingFile;
    }
    try (Stream<Path> files = Files.list(hashFile.directory())) {
      boolean storesBackups =
          files
              .flatMap(file -> BackupName.tryParse(String.valueOf(file.getFileName())).stream())
              .anyMatch(file -> !file.equals(name));
      return storesBackups ? missingFile : Optional.empty();
    }
  }

  private ArrayException noIncrement(String reason) {
    return ArrayException.failed(VolumeCopy.ExportChanges.refusal(snapshot.name(), reason));
  }

  /** Performs the export. Both files are complete and durable when this method returns. */
  public VolumeCopy.Backup run() throws IOException {
    imageOutput.removeAbandoned();
    hashOutput.removeAbandoned();
    Optional<String> recorded = hasHash ? Optional.of(hashFile.read()) : Optional.empty();
    Optional<Contents> existing = hasImage ? Optional.of(readExisting()) : Optional.empty();
    // Without its hash file, only a second export can show that an existing file is correct.
    Contents contents = hasImage && hasHash ? existing.orElseThrow() : write();
    Optional<String> expected = recorded.or(() -> existing.map(Contents::hash));
    if (expected.isPresent() && !expected.get().equals(contents.hash())) {
      throw conflict();
    }
    if (!hasImage) {
      imageOutput.publish();
    }
    if (!hasHash) {
      hashOutput.finishWith(hashFile.encode(contents.hash()));
    }
    return new VolumeCopy.Backup(
        new VolumeCopy.Exported(
            snapshot.uuid(), snapshot.sizeBytes(), snapshot.sectorBytes(), contents.faults()),
        imageOutput.path(),
        hashOutput.path(),
        contents.hash(),
        contents.fileBytes(),
        name.increment(),
        backing.map(BackupName::fileName),
        hasImage && hasHash);
  }

  private Contents readExisting() throws IOException {
    try (FileChannel channel = FileChannel.open(imageOutput.path())) {
      RawFile file = RawFile.of(imageOutput.path(), channel);
      if (!hasExpectedBacking(file)) {
        throw conflict();
      }
      return new Contents(file.sizeBytes(), HashFile.compute(file, _ -> {}), List.of());
    }
  }

  private boolean hasExpectedBacking(RawFile file) throws IOException {
    try {
      return new Qcow2Layout(file).backingFile().equals(backing.map(BackupName::fileName));
    } catch (ArrayException _) {
      return false; // The header is damaged.
    }
  }

  private ArrayException conflict() {
    return ArrayException.refused(
        "%s belongs to an earlier export of %s that is damaged or has another base, and export never replaces a backup; move %s* to another directory, and repeat the command"
            .formatted(
                hasImage ? imageOutput.path() : hashOutput.path(),
                snapshot.name(),
                imageOutput.path()));
  }

  private Contents write() throws IOException {
    // The names could meanwhile denote other snapshots, but the UUIDs cannot.
    var source = new SnapshotName(snapshot.volume(), snapshot.uuid().toString());
    VolumeCopy<VolumeCopy.Exported> request =
        backing.isEmpty()
            ? new VolumeCopy.Export(source)
            : new VolumeCopy.ExportChanges(source, backing.get().snapshot());
    var writer = new Qcow2Writer(imageOutput, snapshot.sizeBytes(), name, backing);
    VolumeCopy.Exported exported = node.execute(request, writer);
    if (!exported.uuid().equals(snapshot.uuid())
        || exported.sizeBytes() != snapshot.sizeBytes()
        || exported.sectorBytes() != snapshot.sectorBytes()) {
      throw ArrayException.failed(
          "the description of %s changed during the export; repeat the command"
              .formatted(snapshot.name()));
    }
    RawFile file = imageOutput.flush(writer.finish());
    return new Contents(file.sizeBytes(), HashFile.compute(file, _ -> {}), exported.faults());
  }

  /** Removes the unfinished files. Any thread may call this at any time. */
  @Override
  public void close() {
    imageOutput.close();
    hashOutput.close();
  }
}

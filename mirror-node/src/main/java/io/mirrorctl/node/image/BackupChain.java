package io.mirrorctl.node.image;

import io.mirrorctl.core.array.ArrayException;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;

/**
 * Verifies a backup and all earlier files of its chain before an import reads them. The qcow2
 * format has no checksums, so QEMU would pass altered data on.
 */
record BackupChain(SourceFiles files, ImportListener listener) {
  private record Link(RawFile file, String hash) {}

  /** Returns the name that an export has recorded in a file, which may since have been renamed. */
  static Optional<BackupName> recordedName(RawFile file) throws IOException {
    return FileFormat.of(file).equals(Optional.of(FileFormat.QCOW2))
        ? new Qcow2Layout(file).backupName()
        : Optional.empty();
  }

  /**
   * Compares each file with its hash.
   *
   * @throws ArrayException if a file or a hash file is missing or has been altered
   */
  void verify(RawFile newest, BackupName name) throws IOException {
    // A missing file is reported before the user has waited for any hash.
    List<Link> links = collect(newest, name);
    long totalBytes = links.stream().mapToLong(link -> link.file().sizeBytes()).sum();
    listener.note(
        links.size() == 1
            ? "verifying the hash of the backup"
            : "verifying the hashes of the %d files of the backup".formatted(links.size()));
    listener.checking(0, totalBytes);
    long doneBytes = 0;
    for (Link link : links) {
      long start = doneBytes;
      if (!HashFile.compute(link.file(), bytes -> listener.checking(start + bytes, totalBytes))
          .equals(link.hash())) {
        throw ArrayException.failed(
            "%s has been truncated or altered, because it does not match its hash file; copy both again, or restore a backup that is older than this file"
                .formatted(link.file().name()));
      }
      doneBytes += link.file().sizeBytes();
    }
  }

  private List<Link> collect(RawFile newest, BackupName newestName) throws IOException {
    List<Link> links = new ArrayList<>();
    RawFile file = newest;
    for (BackupName name = newestName; ; ) {
      links.add(new Link(file, recordedHash(file, name)));
      Optional<BackupName> previous = previous(file, name);
      if (previous.isEmpty()) {
        return links;
      }
      name = previous.get();
      file = files.openNamedSilently(file, name.fileName());
    }
  }

  /** Returns the file that precedes a backup in its chain, or empty for a full backup. */
  static Optional<BackupName> previous(RawFile file, BackupName name) throws IOException {
    Optional<String> backing = new Qcow2Layout(file).backingFile();
    if (name.increment() == 0 && backing.isEmpty()) {
      return Optional.empty();
    }
    Optional<BackupName> previous = backing.flatMap(BackupName::tryParse);
    if (previous.isEmpty() || previous.get().increment() != name.increment() - 1) {
      throw file.damaged("it does not name the previous file of its chain");
    }
    return previous;
  }

  private String recordedHash(RawFile file, BackupName name) throws IOException {
    var hash = new HashFile(files.directory(), name);
    if (!hash.exists()) {
      throw ArrayException.failed(
          "%s cannot be verified, because %s is missing; copy that file too, or repeat the export. To restore unverified data, convert the backup with qemu-img convert -O raw, and import the result with --sector-size %d"
              .formatted(file.name(), hash.path(), name.sectorBytes()));
    }
    return hash.read();
  }
}

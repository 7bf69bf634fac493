package io.mirrorctl.node.daemon.disks;

import static java.nio.file.StandardOpenOption.READ;

import io.mirrorctl.core.array.internal.assembly.StartEvidence.SuperblockVersion;
import io.mirrorctl.core.block.PrivateFiles;
import io.mirrorctl.core.block.StateFile;
import io.mirrorctl.core.block.StateFile.FailurePolicy;
import io.mirrorctl.node.daemon.ControlSocketJsonSettings;
import java.io.IOException;
import java.nio.channels.FileChannel;
import java.nio.file.DirectoryStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.FileTime;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import tools.jackson.core.JacksonException;

/**
 * The file that lists the current disks of one unshared array (docs/formats.md).
 *
 * <p>A copy from a backup may list a disk that has failed since. The file therefore contains the
 * inode change time of an empty <em>stamp</em> file, which is renewed before each write. Programs
 * that restore files cannot set that time.
 *
 * <p>Threading: one thread at a time.
 */
final class CurrentDiskFile {
  private static final int VERSION = 1;

  private record Content(int version, String stamp, List<SuperblockVersion> disks) {
    Content {
      disks = List.copyOf(disks);
    }
  }

  private final Path directory;
  private final StateFile file;
  private final Path stamp;

  CurrentDiskFile(Path directory, UUID array) {
    this.directory = directory;
    this.file = new StateFile(directory.resolve(array.toString()), FailurePolicy.RESERVE_SPACE);
    this.stamp = directory.resolve(array + ".stamp");
  }

  Path path() {
    return file.path();
  }

  /** Returns false only if the file is certainly absent, which an I/O error does not show. */
  boolean mayExist() {
    for (Path above = directory; above != null; above = above.getParent()) {
      if (Files.exists(above) && !Files.isDirectory(above)) {
        return false;
      }
    }
    return !Files.notExists(path());
  }

  /** Returns the listed disks, or none if the file is absent, damaged or of an unknown version. */
  Set<SuperblockVersion> read() throws IOException {
    return content().map(content -> Set.copyOf(content.disks())).orElse(Set.of());
  }

  /** Like {@link #read}, but also returns no disks if the file is unreadable or was restored. */
  Set<SuperblockVersion> readIfOriginal() {
    try {
      Optional<Content> content = content();
      return content.isPresent() && readStamp().equals(content.get().stamp())
          ? Set.copyOf(content.get().disks())
          : Set.of();
    } catch (IOException unreadable) {
      return Set.of();
    }
  }

  private Optional<Content> content() throws IOException {
    try {
      return (mayExist() ? file.read() : Optional.<String>empty())
          .map(text -> ControlSocketJsonSettings.MAPPER.readValue(text, Content.class))
          .filter(content -> content.version() == VERSION);
    } catch (JacksonException damaged) {
      return Optional.empty();
    }
  }

  /** Durably renews the stamp, and returns its value for the next {@link #write}. */
  String renewStamp() throws IOException {
    file.createDirectories();
    try (FileChannel channel = PrivateFiles.open(stamp)) {
      Files.setLastModifiedTime(stamp, FileTime.fromMillis(0));
      channel.force(true);
    }
    return readStamp();
  }

  private String readStamp() throws IOException {
    return Files.getAttribute(stamp, "unix:ctime").toString();
  }

  /** Durably replaces the file. After a failure, a crash can leave the old or the new content. */
  void write(String stampValue, List<SuperblockVersion> disks) throws IOException {
    var content = new Content(VERSION, stampValue, disks);
    file.write(ControlSocketJsonSettings.MAPPER.writeValueAsString(content) + "\n");
  }

  /** Deletes the file, and completes an earlier deletion that did not become durable. */
  void delete() throws IOException {
    Files.deleteIfExists(path());
    flush(directory);
  }

  /** Deletes the file and its stamp. */
  void erase() throws IOException {
    file.erase();
    Files.deleteIfExists(stamp);
  }

  /** Durably deletes the files of all arrays. */
  static void deleteAll(Path directory) throws IOException {
    if (Files.notExists(directory) || !Files.isDirectory(directory.toAbsolutePath().getParent())) {
      return;
    }
    try (DirectoryStream<Path> files = Files.newDirectoryStream(directory)) {
      for (Path file : files) {
        Files.delete(file);
      }
    }
    flush(directory);
  }

  private static void flush(Path directory) throws IOException {
    try (FileChannel channel = FileChannel.open(directory, READ)) {
      channel.force(true);
    }
  }
}

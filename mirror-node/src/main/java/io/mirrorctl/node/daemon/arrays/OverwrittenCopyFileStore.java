package io.mirrorctl.node.daemon.arrays;

import io.mirrorctl.core.array.internal.integrity.OverwrittenCopyArchiver;
import io.mirrorctl.core.block.PrivateFiles;
import io.mirrorctl.core.block.SizeLimitedFileIo;
import io.mirrorctl.node.daemon.NodeConfig;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.FileTime;
import java.util.Collections;
import java.util.Comparator;
import java.util.HashMap;
import java.util.HashSet;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.stream.Stream;

/**
 * An archive of the data that is overwritten during the recovery of an array. When members differ,
 * the recovery saves each copy before overwriting it, unless that copy is proven to be wrong. Each
 * file is named {@code FIRST-LAST.DEVICE_UUID} after its sector range and its member disk. The
 * files contain client data, so only the user that runs the node can access the directory.
 *
 * <p>When the archive is full, it deletes its oldest files, but it never deletes files that were
 * saved since the array was last assembled. The archive saves only a limited amount of data each
 * time the array is assembled. Without a limit, archiving would slow down the resync of an array
 * that was busy when the power failed.
 *
 * <p>Threading: one thread at a time.
 */
public final class OverwrittenCopyFileStore implements OverwrittenCopyArchiver.Archive {
  static final long MAX_BYTES = 64 << 20;
  static final int MAX_FILES = 1024;

  private final Path directory;
  private final Set<Path> savedSinceAssembly = new HashSet<>();

  OverwrittenCopyFileStore(Path directory) {
    this.directory = directory;
  }

  /** Returns the archive directory of an array, or empty if the node has no state directory. */
  public static Optional<Path> directory(NodeConfig config, RunningArray array) {
    return directory(config, array.uuid());
  }

  /** Returns the archive directory of the array with this UUID, if there is a state directory. */
  public static Optional<Path> directory(NodeConfig config, UUID array) {
    return config
        .scan()
        .last()
        .map(file -> file.resolveSibling("discarded").resolve(array.toString()));
  }

  /**
   * Attaches an archive to the array, so that a mismatched copy is saved to a file before it is
   * overwritten.
   */
  public static void attach(NodeConfig config, RunningArray array) {
    directory(config, array)
        .map(OverwrittenCopyFileStore::new)
        .ifPresent(array.mirror().damage().discarded()::archiveTo);
  }

  /** Deletes a directory of saved copies, if it exists. */
  public static void delete(Path directory) throws IOException {
    if (Files.isDirectory(directory)) {
      for (Path file : files(directory)) {
        Files.deleteIfExists(file);
      }
      Files.deleteIfExists(directory);
    }
  }

  @Override
  public void store(OverwrittenCopyArchiver.Copy copy) throws IOException {
    PrivateFiles.createDirectories(directory);
    byte[] data = new byte[copy.data().remaining()];
    copy.data().get(data);
    if (makeRoom(data.length)) {
      Path file =
          directory.resolve(
              copy.range().start() + "-" + (copy.range().end() - 1) + "." + copy.member());
      SizeLimitedFileIo.replace(file, data);
      savedSinceAssembly.add(file);
    }
  }

  private boolean makeRoom(long needed) throws IOException {
    Map<Path, FileTime> older = new HashMap<>();
    Set<Path> files = files(directory);
    savedSinceAssembly.retainAll(files);
    long bytes = needed;
    for (Path file : files) {
      bytes += Files.size(file);
      if (!savedSinceAssembly.contains(file)) {
        older.put(file, Files.getLastModifiedTime(file));
      }
    }
    for (int count = files.size(); bytes > MAX_BYTES || count >= MAX_FILES; count--) {
      if (older.isEmpty()) {
        return false;
      }
      Path oldest = Collections.min(older.keySet(), Comparator.comparing(older::get));
      older.remove(oldest);
      bytes -= Files.size(oldest);
      Files.delete(oldest);
    }
    return true;
  }

  private static Set<Path> files(Path directory) throws IOException {
    try (Stream<Path> files = Files.list(directory)) {
      return Set.copyOf(files.toList());
    }
  }
}

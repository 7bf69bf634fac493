package io.mirrorctl.dlm.zookeeper;

import static java.nio.charset.StandardCharsets.US_ASCII;

import io.mirrorctl.core.block.SizeLimitedFileIo;
import java.io.FileOutputStream;
import java.io.IOException;
import java.nio.channels.FileChannel;
import java.nio.file.AccessMode;
import java.nio.file.Files;
import java.nio.file.LinkOption;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.util.Comparator;
import java.util.List;
import java.util.Optional;
import java.util.function.ToLongFunction;
import java.util.stream.Stream;
import org.apache.zookeeper.server.persistence.FileSnap;
import org.apache.zookeeper.server.persistence.FileTxnLog;
import org.apache.zookeeper.server.persistence.Util;
import org.apache.zookeeper.server.quorum.QuorumPeer;

/**
 * The files of an ensemble server. ZooKeeper keeps its snapshots and its transaction logs in
 * directories named {@code version-2}, which are normally one and the same.
 *
 * <p>Two marker files beside the snapshots keep the server from voting, also after a crash. {@value
 * #OUTDATED} means that the data must be replaced, and {@value #COPYING} means that the replacement
 * is not durable yet. The markers are inside the directory, so that they stay with the data that
 * they describe when the directory is renamed.
 *
 * <p>Threading: any thread.
 */
public final class ServerDataDirectory {
  static final String OUTDATED = "outdated";
  static final String COPYING = "copying";
  static final String PROBE = "write-probe";

  private static final String DATA = "version-2";
  private static final int PROBE_BYTES = 4096;
  private static final int MIN_FREE_BYTES = 1 << 20;

  private final Path snapshots;
  private final Path logs;

  /** The directory that becomes {@link #snapshots} once the old one has been set aside. */
  private final Path replacement;

  /** Describes the files for the values of {@code dataDir} and {@code dataLogDir}. */
  public ServerDataDirectory(Path dataDir, Path dataLogDir) {
    snapshots = dataDir.resolve(DATA);
    logs = dataLogDir.resolve(DATA);
    replacement = dataDir.resolve(DATA + ".new");
  }

  Path snapshots() {
    return snapshots;
  }

  Path logs() {
    return logs;
  }

  /** Returns the one or two directories that contain the data. */
  List<Path> directories() {
    return Stream.of(snapshots, logs).distinct().toList();
  }

  /** Returns whether a server has ever been part of an ensemble with this directory. */
  public boolean hasJoined() throws IOException {
    Path epoch = snapshots.resolve(QuorumPeer.CURRENT_EPOCH_FILENAME);
    return Files.exists(epoch) && !new String(SizeLimitedFileIo.read(epoch), US_ASCII).equals("0");
  }

  /** Makes the server replace its data with a copy from the other servers before it votes again. */
  public void markOutdated() throws IOException {
    SizeLimitedFileIo.replace(snapshots.resolve(OUTDATED), new byte[0]);
  }

  boolean isOutdated() {
    return Files.exists(snapshots.resolve(OUTDATED));
  }

  boolean isCopying() {
    return Files.exists(snapshots.resolve(COPYING));
  }

  /**
   * Creates the directories if they are missing, and completes an interrupted {@link #setAside}.
   */
  synchronized void prepare() throws IOException {
    if (Files.notExists(snapshots) && Files.exists(replacement)) {
      rename(replacement, snapshots);
    }
    for (Path directory : directories()) {
      if (!Files.isDirectory(directory)) {
        Files.createDirectories(directory);
      }
    }
  }

  /**
   * Renames the data, and leaves empty directories that are marked as {@value #COPYING}. After a
   * crash at any step, the server finds one of the two markers.
   *
   * @return the new name of the directory with the snapshots
   */
  synchronized Path setAside() throws IOException {
    markOutdated();
    Files.createDirectories(replacement);
    SizeLimitedFileIo.replace(replacement.resolve(COPYING), new byte[0]);
    flush(replacement.toAbsolutePath().getParent());
    if (!Files.isSameFile(logs, snapshots)) {
      rename(logs, unusedName(logs));
    }
    Path kept = unusedName(snapshots);
    rename(snapshots, kept);
    prepare();
    return kept;
  }

  /**
   * Flushes the newest snapshot and the newest log. ZooKeeper flushes neither its first snapshot,
   * nor the one that follows an election or a truncation, although each can be the only copy of its
   * data. It also does not flush the end of a log that a killed process has left.
   */
  void flushNewest() throws IOException {
    flushNewest(snapshots, FileSnap.SNAPSHOT_FILE_PREFIX);
    flushNewest(logs, FileTxnLog.LOG_FILE_PREFIX);
  }

  private static void flushNewest(Path directory, String prefix) throws IOException {
    ToLongFunction<Path> zxid = file -> Util.getZxidFromName(file.toFile().getName(), prefix);
    Optional<Path> newest =
        filesIn(directory).stream()
            .filter(file -> zxid.applyAsLong(file) >= 0)
            .max(Comparator.comparingLong(zxid));
    if (newest.isPresent()) {
      flush(newest.get());
    }
  }

  /** Flushes the new copy, and only then allows the server to vote again. */
  void finishCopy() throws IOException {
    for (Path directory : directories()) {
      for (Path file : filesIn(directory)) {
        flush(file);
      }
      flush(directory);
    }
    SizeLimitedFileIo.delete(snapshots.resolve(COPYING));
  }

  /**
   * Writes and flushes a file in each directory. This method blocks while the disk hangs.
   *
   * <p>The file reuses its own space, so a small write would succeed on a full file system. When
   * space is short, only a large write shows whether this process can use the reserved blocks.
   */
  synchronized void probe() throws IOException {
    boolean large = isShortOfSpace();
    for (Path directory : directories()) {
      directory.getFileSystem().provider().checkAccess(directory, AccessMode.WRITE);
      try (var out = new FileOutputStream(directory.resolve(PROBE).toFile())) {
        try {
          out.write(new byte[large ? MIN_FREE_BYTES : PROBE_BYTES]);
          out.getFD().sync();
        } finally {
          if (large) {
            out.getChannel().truncate(0);
          }
        }
      }
    }
    Path watermark = snapshots.resolve(LogWatermark.FILE);
    if (Files.exists(watermark)) {
      flush(watermark);
    }
  }

  /** Returns whether a file system is almost full, apart from any blocks reserved for root. */
  boolean isShortOfSpace() {
    return directories().stream()
        .map(directory -> directory.toAbsolutePath().getParent().toFile())
        .anyMatch(parent -> parent.getTotalSpace() > 0 && parent.getUsableSpace() < MIN_FREE_BYTES);
  }

  static List<Path> filesIn(Path directory) throws IOException {
    try (Stream<Path> files = Files.list(directory)) {
      return files.filter(Files::isRegularFile).toList();
    }
  }

  private static Path unusedName(Path directory) {
    for (int number = 1; ; number++) {
      Path name = directory.resolveSibling(DATA + ".damaged-" + number);
      if (!Files.exists(name, LinkOption.NOFOLLOW_LINKS)) {
        return name;
      }
    }
  }

  private static void rename(Path from, Path to) throws IOException {
    Files.move(from, to, StandardCopyOption.ATOMIC_MOVE);
    flush(to.toAbsolutePath().getParent());
  }

  private static void flush(Path path) throws IOException {
    try (FileChannel channel = FileChannel.open(path)) {
      channel.force(true);
    }
  }

  @Override
  public String toString() {
    return String.join(" and ", directories().stream().map(Path::toString).toList());
  }
}

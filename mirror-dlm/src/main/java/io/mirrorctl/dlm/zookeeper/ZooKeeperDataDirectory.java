package io.mirrorctl.dlm.zookeeper;

import io.mirrorctl.core.block.PrivateFiles;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.store.StoreException;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.ByteBuffer;
import java.nio.channels.FileChannel;
import java.nio.charset.StandardCharsets;
import java.nio.file.ClosedWatchServiceException;
import java.nio.file.Files;
import java.nio.file.LinkOption;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.nio.file.StandardWatchEventKinds;
import java.nio.file.WatchKey;
import java.nio.file.WatchService;
import java.nio.file.attribute.PosixFilePermission;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.Stream;

/**
 * The data directory of an embedded ZooKeeper server. This process has exclusive use of the
 * directory as long as the lock file is open.
 */
final class ZooKeeperDataDirectory {
  static final String USER_FILE = "mirrorctl-zookeeper.user";
  private static final Set<PosixFilePermission> PRIVATE_DIRECTORY =
      PosixFilePermissions.fromString("rwx------");
  private static final Set<PosixFilePermission> PRIVATE_FILE =
      PosixFilePermissions.fromString("rw-------");

  private static final String LOCK_FILE = "mirrorctl-zookeeper.lock";
  private static final String PORT_FILE = "mirrorctl-zookeeper.port";
  private static final String DATA_DIRECTORY = "version-2";

  private static final int MAX_PORT = 0xffff;

  /**
   * The directories that this process has locked. The set keeps the process from opening the same
   * lock file twice. Closing a second channel to a lock file would release all of the process's
   * locks on that file.
   */
  private static final Set<Path> CLAIMED = ConcurrentHashMap.newKeySet();

  private final Path path;
  private final FileChannel lock;
  private volatile Optional<WatchService> newFiles = Optional.empty();

  private ZooKeeperDataDirectory(Path path, FileChannel lock) {
    this.path = path;
    this.lock = lock;
  }

  static ZooKeeperDataDirectory claim(Path path) throws StoreException {
    try {
      PrivateFiles.createDirectories(path);
      checkEmptyOrZooKeeper(path);
      Path real = path.toRealPath();
      if (!CLAIMED.add(real)) {
        throw new StoreException(
            "ZooKeeper directory %s is in use by this process".formatted(path));
      }
      boolean claimed = false;
      try {
        var directory = new ZooKeeperDataDirectory(real, lock(real));
        claimed = true;
        return directory;
      } finally {
        if (!claimed) {
          CLAIMED.remove(real);
        }
      }
    } catch (IOException e) {
      throw new StoreException("ZooKeeper directory %s cannot be used: %s".formatted(path, e), e);
    }
  }

  private static void checkEmptyOrZooKeeper(Path path) throws IOException, StoreException {
    if (Files.exists(path.resolve(LOCK_FILE)) || Files.exists(path.resolve(DATA_DIRECTORY))) {
      return;
    }
    try (Stream<Path> files = Files.list(path)) {
      Path other = files.findAny().orElse(null);
      if (other != null) {
        throw new StoreException(
            "directory %s is not a ZooKeeper directory: it holds %s; choose an empty one"
                .formatted(path, other.getFileName()));
      }
    }
  }

  private static FileChannel lock(Path directory) throws IOException, StoreException {
    Path file = directory.resolve(LOCK_FILE);
    FileChannel channel =
        FileChannel.open(
            file, StandardOpenOption.CREATE, StandardOpenOption.READ, StandardOpenOption.WRITE);
    boolean held = false;
    try {
      held = channel.tryLock() != null;
      if (!held) {
        throw new StoreException(
            "ZooKeeper directory %s is in use by process %s"
                .formatted(directory, Files.readString(file).strip()));
      }
      write(channel, ProcessHandle.current().pid() + "\n");
      return channel;
    } finally {
      if (!held) {
        channel.close();
      }
    }
  }

  private static void write(FileChannel channel, String text) throws IOException {
    channel.truncate(0);
    channel.write(ByteBuffer.wrap(text.getBytes(StandardCharsets.US_ASCII)), 0);
  }

  Path path() {
    return path;
  }

  Path userFile() {
    return path.resolve(USER_FILE);
  }

  /**
   * Returns the {@code name:password} to which the entries of clusters are restricted.
   *
   * @param generate whether to generate a password if the directory has none yet
   */
  Optional<String> credentials(boolean generate) throws StoreException {
    try {
      String stored = Files.exists(userFile()) ? Files.readString(userFile()).strip() : "";
      if (!stored.isEmpty() || !generate) {
        return Optional.of(stored).filter(line -> !line.isEmpty());
      }
      String line = "mirrorctl:" + Env.system().randomUuid();
      try (FileChannel file = PrivateFiles.open(userFile())) {
        write(file, line + "\n");
        file.force(true);
      }
      // Entries that outlived their password would be inaccessible.
      try (FileChannel directory = FileChannel.open(path)) {
        directory.force(true);
      }
      return Optional.of(line);
    } catch (IOException e) {
      throw new StoreException("%s cannot be used: %s".formatted(userFile(), e), e);
    }
  }

  /**
   * Closes ZooKeeper's own subdirectory to other users. ZooKeeper creates its files there with the
   * umask, so this must precede its start.
   */
  void protectData() throws StoreException {
    Path data = path.resolve(DATA_DIRECTORY);
    try {
      PrivateFiles.createDirectories(data);
      Files.setPosixFilePermissions(data, PRIVATE_DIRECTORY);
    } catch (IOException e) {
      throw new StoreException(
          "ZooKeeper directory %s cannot be made private: %s; run the server as its owner"
              .formatted(data, e),
          e);
    }
  }

  /**
   * Removes other users' access to the directory and the server's files, including those that
   * ZooKeeper creates until {@link #release}. The subdirectory protects a new file in the meantime.
   */
  void keepFilesPrivate() {
    try {
      WatchService watcher = path.getFileSystem().newWatchService();
      newFiles = Optional.of(watcher);
      var _ = path.resolve(DATA_DIRECTORY).register(watcher, StandardWatchEventKinds.ENTRY_CREATE);
      Thread.ofPlatform().name("zookeeper-files").daemon(true).start(() -> follow(watcher));
    } catch (IOException _) {
      // The user has no inotify instances left, so new files are handled by release().
    }
    makeFilesPrivate();
  }

  private void follow(WatchService watcher) {
    try {
      while (true) {
        WatchKey key = watcher.take();
        var _ = key.pollEvents();
        var _ = key.reset();
        makeFilesPrivate();
      }
    } catch (ClosedWatchServiceException _) {
      // The directory has been released.
    } catch (InterruptedException _) {
      Thread.currentThread().interrupt();
    }
  }

  private void makeFilesPrivate() {
    List<Path> files =
        new ArrayList<>(
            List.of(path, path.resolve(LOCK_FILE), path.resolve(PORT_FILE), userFile()));
    try (Stream<Path> data = Files.list(path.resolve(DATA_DIRECTORY))) {
      data.filter(file -> Files.isRegularFile(file, LinkOption.NOFOLLOW_LINKS)).forEach(files::add);
    } catch (IOException | UncheckedIOException _) {
      // The subdirectory itself is private.
    }
    for (Path file : files) {
      try {
        Files.setPosixFilePermissions(file, file.equals(path) ? PRIVATE_DIRECTORY : PRIVATE_FILE);
      } catch (IOException _) {
        // The file is missing, or is the root of a volume that belongs to another user.
      }
    }
  }

  /** Returns the port on which the server last listened, or 0 if it is unknown. */
  int lastPort() {
    try {
      int port = Integer.parseInt(Files.readString(path.resolve(PORT_FILE)).strip());
      return port > 0 && port <= MAX_PORT ? port : 0;
    } catch (IOException | NumberFormatException e) {
      return 0;
    }
  }

  /** Records the port on which the server listens. */
  void savePort(int port) throws StoreException {
    try {
      Files.writeString(path.resolve(PORT_FILE), port + "\n");
    } catch (IOException e) {
      throw new StoreException(
          "ZooKeeper directory %s cannot be written: %s".formatted(path, e), e);
    }
  }

  /** Releases the directory so that another process can use it. */
  void release() {
    makeFilesPrivate();
    try (lock) {
      if (newFiles.isPresent()) {
        newFiles.get().close();
      }
    } catch (IOException _) {
      // The lock is released when the process exits.
    } finally {
      CLAIMED.remove(path);
    }
  }

  @Override
  public String toString() {
    return path.toString();
  }
}

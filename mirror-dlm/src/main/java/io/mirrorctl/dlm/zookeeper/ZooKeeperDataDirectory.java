package io.mirrorctl.dlm.zookeeper;

import io.mirrorctl.dlm.store.StoreException;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.channels.FileChannel;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.Stream;

/**
 * The data directory of an embedded ZooKeeper server. This process has exclusive use of the
 * directory as long as the lock file is open.
 */
final class ZooKeeperDataDirectory {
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

  private ZooKeeperDataDirectory(Path path, FileChannel lock) {
    this.path = path;
    this.lock = lock;
  }

  static ZooKeeperDataDirectory claim(Path path) throws StoreException {
    try {
      Files.createDirectories(path);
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
    try {
      lock.close();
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

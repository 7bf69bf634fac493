package io.mirrorctl.core.block;

import java.io.Closeable;
import java.io.IOException;
import java.nio.channels.FileChannel;
import java.nio.channels.OverlappingFileLockException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.BasicFileAttributes;
import java.util.HashMap;
import java.util.Map;
import java.util.Optional;

/**
 * An advisory lock that gives this process exclusive use of a file. The lock is held on an empty
 * sibling file with the suffix {@code .lock}, until this object is closed or the process exits. The
 * sibling file is not deleted when the lock is released.
 */
public final class LockFile implements Closeable {
  /**
   * The locks that this process holds, by inode. Closing any descriptor of a file releases the
   * process's POSIX locks on that file. A file that is in this map must therefore not be opened
   * again.
   */
  private static final Map<Object, LockFile> HELD = new HashMap<>();

  private final FileChannel channel;

  private LockFile(FileChannel channel) {
    this.channel = channel;
  }

  /** Locks the file. Returns empty if another process or this process already holds the lock. */
  public static Optional<LockFile> tryAcquire(Path file) throws IOException {
    Path path = file.resolveSibling(file.getFileName() + ".lock");
    synchronized (HELD) {
      if (Files.exists(path) && HELD.containsKey(inode(path))) {
        return Optional.empty();
      }
      FileChannel channel = PrivateFiles.open(path);
      LockFile lock = null;
      try {
        Object inode = inode(path);
        if (channel.tryLock() != null) {
          lock = new LockFile(channel);
          HELD.put(inode, lock);
        }
      } catch (OverlappingFileLockException e) {
        // Other code in this process holds the lock.
      } finally {
        if (lock == null) {
          channel.close();
        }
      }
      return Optional.ofNullable(lock);
    }
  }

  private static Object inode(Path path) throws IOException {
    return Files.readAttributes(path, BasicFileAttributes.class).fileKey();
  }

  @Override
  public void close() throws IOException {
    synchronized (HELD) {
      HELD.values().remove(this);
      channel.close();
    }
  }
}

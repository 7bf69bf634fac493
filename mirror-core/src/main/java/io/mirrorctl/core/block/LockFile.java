package io.mirrorctl.core.block;

import java.io.Closeable;
import java.io.IOException;
import java.nio.channels.FileChannel;
import java.nio.channels.FileLock;
import java.nio.channels.OverlappingFileLockException;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.nio.file.attribute.FileAttribute;
import java.util.Optional;
import java.util.Set;

/**
 * An advisory lock that gives this process exclusive use of a file. The lock is held on an empty
 * sibling file with the suffix {@code .lock}, until this object is closed or the process exits. The
 * sibling file is not deleted when the lock is released.
 */
public final class LockFile implements Closeable {
  private final FileChannel channel;

  private LockFile(FileChannel channel) {
    this.channel = channel;
  }

  /**
   * Locks the file. Returns empty if another process or this process already holds the lock.
   *
   * @param attributes the attributes of the lock file, if it has to be created
   */
  public static Optional<LockFile> take(Path file, FileAttribute<?>... attributes)
      throws IOException {
    FileChannel channel =
        FileChannel.open(
            file.resolveSibling(file.getFileName() + ".lock"),
            Set.of(StandardOpenOption.CREATE, StandardOpenOption.WRITE),
            attributes);
    FileLock lock = null;
    try {
      lock = channel.tryLock();
    } catch (OverlappingFileLockException e) {
      // This process already holds the lock.
    } finally {
      if (lock == null) {
        channel.close();
      }
    }
    return Optional.ofNullable(lock).map(_ -> new LockFile(channel));
  }

  @Override
  public void close() throws IOException {
    channel.close();
  }
}

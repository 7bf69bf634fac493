package io.mirrorctl.core.block;

import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.ByteBuffer;
import java.nio.channels.FileChannel;
import java.nio.file.Files;
import java.nio.file.LinkOption;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;

/**
 * A small file that can be replaced atomically even when its file system is full. It implements
 * {@link StateFile.FailurePolicy#RESERVE_SPACE}.
 *
 * <p>Each new version overwrites the blocks of a spare file, {@code NAME.new}, and the previous
 * version becomes the new spare file. A replacement therefore never frees any blocks, so another
 * program that is filling the file system cannot take them. A copy-on-write file system does not
 * overwrite blocks in place. On such a file system, the spare file only reserves space, which can
 * be freed when needed.
 *
 * <p>Threading: one thread at a time.
 */
final class PreallocatedAtomicFile {
  private static final System.Logger LOG = System.getLogger(PreallocatedAtomicFile.class.getName());
  private static final int SPARE_BYTES = 16 << 10;

  /** The amount by which the next version of a large file may exceed the current one. */
  private static final int GROWTH_BYTES = 8 << 10;

  private final Path file;
  private final Path spare;
  private final Path previous;

  PreallocatedAtomicFile(Path file) {
    this.file = file;
    this.spare = file.resolveSibling(file.getFileName() + ".new");
    this.previous = file.resolveSibling(file.getFileName() + ".replaced");
  }

  /** Allocates space for the next version, and logs a warning if that fails. */
  void reserve() {
    try (FileChannel out = openSpare()) {
      long size = out.size();
      long wanted = Math.max(SPARE_BYTES, file.toFile().length() + GROWTH_BYTES);
      write(out.position(size), new byte[(int) Math.max(0, wanted - size)]);
    } catch (IOException e) {
      LOG.log(
          Level.WARNING,
          "cannot reserve space for updates of {0}: {1}; make sure that its file system is writable and has free space",
          file,
          e.getMessage());
    }
  }

  /** Frees the space for the next version. */
  void release() throws IOException {
    Files.deleteIfExists(spare);
    Files.deleteIfExists(previous);
  }

  /** Replaces the content, with the guarantees of {@link SizeLimitedFileIo#replace}. */
  void replace(byte[] content) throws IOException {
    if (overwriteSpare(content)) {
      boolean kept = keepPrevious();
      Files.move(spare, file, StandardCopyOption.ATOMIC_MOVE);
      // The previous version must not be overwritten while a crash could bring it back.
      SizeLimitedFileIo.flushDirectory(file);
      if (kept) {
        Files.move(previous, spare, StandardCopyOption.ATOMIC_MOVE);
      }
    } else {
      SizeLimitedFileIo.replace(file, content);
    }
    reserve();
  }

  private boolean overwriteSpare(byte[] content) {
    try (FileChannel out = openSpare()) {
      write(out, content);
      out.truncate(content.length).force(true);
      return true;
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "cannot overwrite {0} in place: {1}", spare, e);
      return false;
    }
  }

  /**
   * Creates a hard link to the current version of the file, so that the next replacement can reuse
   * its blocks. Returns false if the file does not exist or cannot be reused.
   */
  private boolean keepPrevious() {
    try {
      Files.deleteIfExists(previous);
      if (!Files.isRegularFile(file, LinkOption.NOFOLLOW_LINKS)
          || !Files.isWritable(file)
          || (int) Files.getAttribute(file, "unix:nlink") > 1) {
        // Overwriting the file would change the content of its other hard links, such as a backup.
        return false;
      }
      Files.createLink(previous, file);
      return true;
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "cannot reuse the space of {0}: {1}", file, e);
      return false;
    }
  }

  private FileChannel openSpare() throws IOException {
    return PrivateFiles.open(spare);
  }

  private static void write(FileChannel out, byte[] content) throws IOException {
    ByteBuffer bytes = ByteBuffer.wrap(content);
    while (bytes.hasRemaining()) {
      int _ = out.write(bytes);
    }
  }
}

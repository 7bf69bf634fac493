package io.mirrorctl.node.image;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.nio.file.LinkOption.NOFOLLOW_LINKS;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.copy.DataRuns;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.pool.PoolMarker;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.ByteBuffer;
import java.nio.CharBuffer;
import java.nio.channels.FileChannel;
import java.nio.file.DirectoryStream;
import java.nio.file.FileAlreadyExistsException;
import java.nio.file.FileSystemException;
import java.nio.file.Files;
import java.nio.file.NoSuchFileException;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.nio.file.StandardOpenOption;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.HexFormat;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.regex.Pattern;
import org.jspecify.annotations.Nullable;

/**
 * An export to a sparse file with mode 0600. The image is written under a name that ends in {@code
 * .partial}, and gets its own name only when it is complete and durable.
 *
 * <p>Threading: one thread at a time, apart from {@link #close}.
 */
public final class ExportFile implements ExportTarget {
  /** The amount of data after which writeback starts, so that little remains for the end. */
  private static final long WRITEBACK_BYTES = 32 << 20;

  /** Leaves room for the suffix within 255 bytes. */
  private static final int MAX_PREFIX_BYTES = 230;

  private final Path target;
  private final Path temporary;
  private final boolean replace;
  private final Env env;
  private @Nullable FileChannel channel;
  private boolean closed;
  private CompletableFuture<Boolean> writeback = CompletableFuture.completedFuture(true);
  private long unsyncedBytes;
  private long endOfData;

  /**
   * Checks the destination, but creates no file yet.
   *
   * @param replace whether an existing regular file is replaced
   * @throws ArrayException if the path must not be written
   */
  public ExportFile(Path path, boolean replace, Env env) throws IOException {
    this.replace = replace;
    this.env = env;
    target = resolve(path.toAbsolutePath());
    check();
    CharBuffer name = CharBuffer.wrap(target.getFileName().toString());
    // The encoder stops after the last character that fits.
    var _ = UTF_8.newEncoder().encode(name, ByteBuffer.allocate(MAX_PREFIX_BYTES), true);
    temporary =
        target.resolveSibling(
            "%s.%s.partial"
                .formatted(name.flip(), HexFormat.of().toHexDigits(env.random().nextInt())));
  }

  /** Follows symbolic links, so that the checks apply to the file that would be replaced. */
  private static Path resolve(Path path) throws IOException {
    if (Files.isDirectory(path)) {
      throw ArrayException.failed("%s is a directory; name a file in it".formatted(path));
    }
    if (Files.isRegularFile(path)) {
      return path.toRealPath();
    }
    Path directory = Objects.requireNonNull(path.toAbsolutePath().getParent()).toRealPath();
    return directory.resolve(path.getFileName());
  }

  private void check() throws IOException {
    boolean exists = Files.exists(target, NOFOLLOW_LINKS);
    if ((exists && !Files.isRegularFile(target, NOFOLLOW_LINKS))
        || (target.startsWith("/dev") && !target.startsWith("/dev/shm"))) {
      throw ArrayException.refused(
          "%s is not a regular file, and export never replaces a device, a pipe or a broken link; name a file, or - for standard output"
              .formatted(target));
    }
    for (Path above = target.getParent(); above != null; above = above.getParent()) {
      if (Files.exists(above.resolve(PoolMarker.FILE_NAME), NOFOLLOW_LINKS)) {
        throw ArrayException.refused(
            "%s is in the pool at %s, where export never writes; name a file on other storage"
                .formatted(target, above));
      }
    }
    if (exists && !replace) {
      throw exists();
    }
  }

  private ArrayException exists() {
    return ArrayException.refused(
        "%s already exists; name another file, or add --force to replace it".formatted(target));
  }

  /** Returns the path that the finished image has. */
  public Path path() {
    return target;
  }

  /**
   * Removes the files that killed exports to the same path have left. If such an export is still
   * running, it fails.
   */
  void removeAbandoned() throws IOException {
    Pattern partial =
        Pattern.compile(
            Pattern.quote(target.getFileName().toString()) + "\\.[0-9a-f]{8}\\.partial");
    try (DirectoryStream<Path> files =
        Files.newDirectoryStream(
            target.resolveSibling("."),
            file -> partial.matcher(file.getFileName().toString()).matches())) {
      for (Path file : files) {
        Files.deleteIfExists(file);
      }
    }
  }

  private synchronized FileChannel channel() throws IOException {
    if (closed) {
      throw new IOException("the export was interrupted");
    }
    if (channel == null) {
      channel =
          FileChannel.open(
              temporary,
              Set.of(
                  StandardOpenOption.CREATE_NEW, StandardOpenOption.READ, StandardOpenOption.WRITE),
              PosixFilePermissions.asFileAttribute(PosixFilePermissions.fromString("rw-------")));
    }
    return channel;
  }

  @Override
  public void accept(long offset, ByteBuffer data) throws IOException {
    FileChannel file = channel();
    try {
      DataRuns.forEach(offset, data, (at, run) -> write(file, at, run));
      if (unsyncedBytes >= WRITEBACK_BYTES && writeback.isDone()) {
        // The kernel reports an error of the writeback only once.
        boolean _ = Await.join(writeback);
        unsyncedBytes = 0;
        writeback =
            Await.start(
                env.ioOrHere(),
                () -> {
                  file.force(false);
                  return true;
                });
      }
    } catch (IOException e) {
      throw writeFailure(e);
    }
  }

  private void write(FileChannel file, long offset, ByteBuffer data) throws IOException {
    unsyncedBytes += data.remaining();
    for (endOfData = offset; data.hasRemaining(); ) {
      endOfData += file.write(data, endOfData);
    }
  }

  @Override
  public void finish(long sizeBytes) throws IOException {
    var _ = flush(sizeBytes);
    publish();
  }

  /** Writes and publishes a small file, which need not consist of whole blocks. */
  void finishWith(ByteBuffer contents) throws IOException {
    FileChannel file = channel();
    try {
      write(file, 0, contents);
    } catch (IOException e) {
      throw writeFailure(e);
    }
    finish(endOfData);
  }

  /** Makes the file durable, and returns a view of it that is valid until {@link #publish}. */
  RawFile flush(long sizeBytes) throws IOException {
    FileChannel file = channel();
    try {
      if (endOfData < sizeBytes) {
        // A channel cannot extend a file without writing, and truncating frees the written block.
        write(file, sizeBytes, ByteBuffer.allocate(1));
        file.truncate(sizeBytes);
      }
      boolean _ = Await.join(writeback);
      file.force(true);
      return RawFile.of(temporary, file);
    } catch (IOException e) {
      throw writeFailure(e);
    }
  }

  /** Gives the flushed file its name. */
  void publish() throws IOException {
    try {
      channel().close();
    } catch (IOException e) {
      throw writeFailure(e);
    }
    check();
    rename();
    try (FileChannel directory = FileChannel.open(target.resolveSibling("."))) {
      directory.force(true);
    }
  }

  private void rename() throws IOException {
    if (replace) {
      Files.move(temporary, target, StandardCopyOption.ATOMIC_MOVE);
      return;
    }
    try {
      // Unlike a rename, a link never replaces a file that has appeared since the check.
      Files.createLink(target, temporary);
      Files.deleteIfExists(temporary);
    } catch (FileAlreadyExistsException _) {
      throw exists();
    } catch (NoSuchFileException e) {
      throw ArrayException.failed(
          "%s was removed before it was complete, perhaps by another export of the same snapshot; wait for that export, or repeat the command"
              .formatted(temporary),
          e);
    } catch (FileSystemException noHardLinks) {
      Files.move(temporary, target);
    }
  }

  private IOException writeFailure(IOException cause) {
    return new IOException(
        "%s cannot be written: %s; check the free space and the largest file size of its file system, and repeat the command"
            .formatted(target, cause.getMessage() == null ? "interrupted" : cause.getMessage()),
        cause);
  }

  @Override
  public synchronized void close() {
    closed = true;
    try (FileChannel file = channel) {
      if (file != null) {
        Files.deleteIfExists(temporary);
      }
    } catch (IOException e) {
      System.getLogger(ExportFile.class.getName())
          .log(Level.WARNING, "cannot remove {0}: {1}", temporary, e.getMessage());
    }
  }
}

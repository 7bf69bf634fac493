package io.mirrorctl.core.block;

import static com.google.common.base.Preconditions.checkState;
import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.nio.charset.CharacterCodingException;
import java.nio.file.Files;
import java.nio.file.NoSuchFileException;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;

/**
 * A small file in which a server keeps state across restarts. The file is replaced as a whole, so a
 * crash leaves either the old or the new content. A change is durable when its method returns,
 * because both the file and its directory are flushed.
 *
 * <p>A failed write always throws. The {@link FailurePolicy} determines what the next start of the
 * server finds in that case.
 *
 * <p>Threading: writes to one path must not overlap. Methods block for as long as the file system
 * does.
 */
public final class StateFile {
  /** How a state file behaves when its file system is full or failing. */
  public enum FailurePolicy {
    /**
     * A failed write leaves the old content in place, unless only the final flush failed. Use this
     * policy if the caller refuses the change that it cannot store.
     */
    KEEP_OLD,

    /**
     * Like {@link #KEEP_OLD}, but each write reserves space for a slightly larger one, which then
     * succeeds even on a full file system. Use this policy if clients depend on the write. A
     * copy-on-write file system does not guarantee the reservation.
     */
    RESERVE_SPACE,

    /**
     * A failed write deletes the old content, which is possible even on a full file system. Use
     * this policy if the change takes effect anyway, and outdated content is worse than none.
     */
    DELETE_OLD
  }

  /** Signals that a {@link FailurePolicy#DELETE_OLD} file could be neither replaced nor deleted. */
  public static final class OutdatedException extends IOException {
    private static final long serialVersionUID = 1;

    private OutdatedException(Path file, IOException cause) {
      super(
          "the outdated file %s can be neither replaced nor deleted: %s"
              .formatted(file, cause.getMessage()),
          cause);
    }
  }

  private final Path path;
  private final FailurePolicy policy;

  public StateFile(Path path, FailurePolicy policy) {
    this.path = path;
    this.policy = policy;
  }

  public Path path() {
    return path;
  }

  /**
   * Returns the content as text, or empty if the file does not exist.
   *
   * @throws CharacterCodingException if the file is not valid UTF-8
   * @throws IOException as for {@link SizeLimitedFileIo#read}
   */
  public Optional<String> read() throws IOException {
    try {
      return Optional.of(SizeLimitedFileIo.readText(path));
    } catch (NoSuchFileException _) {
      return Optional.empty();
    }
  }

  /**
   * Durably creates the file's directory and any missing parents, all private. A write does not
   * create them, because for some files a missing directory means that the state has been lost.
   */
  public void createDirectories() throws IOException {
    List<Path> missing = new ArrayList<>();
    for (Path directory = path.toAbsolutePath().getParent();
        directory != null && !Files.isDirectory(directory);
        directory = directory.getParent()) {
      missing.add(directory);
    }
    for (Path directory : missing.reversed()) {
      PrivateFiles.createDirectories(directory);
      SizeLimitedFileIo.flushDirectory(directory);
    }
  }

  /**
   * Reserves space for the first write of a {@link FailurePolicy#RESERVE_SPACE} file, and logs a
   * warning if that fails.
   */
  public void reserve() {
    checkState(policy == FailurePolicy.RESERVE_SPACE, "%s has the policy %s", path, policy);
    new PreallocatedAtomicFile(path).reserve();
  }

  /**
   * Replaces or creates the file.
   *
   * @throws OutdatedException if the old content remains although the policy requires its deletion
   * @throws IOException if the new content is not durable
   */
  public void write(String text) throws IOException {
    byte[] content = text.getBytes(UTF_8);
    switch (policy) {
      case KEEP_OLD -> SizeLimitedFileIo.replace(path, content);
      case RESERVE_SPACE -> new PreallocatedAtomicFile(path).replace(content);
      case DELETE_OLD -> replaceOrDelete(content);
    }
  }

  private void replaceOrDelete(byte[] content) throws IOException {
    try {
      SizeLimitedFileIo.replace(path, content);
    } catch (IOException writeFailure) {
      try {
        // A read-only file system refuses even to delete a file that does not exist.
        if (Files.exists(path)) {
          delete();
        }
      } catch (IOException deleteFailure) {
        deleteFailure.addSuppressed(writeFailure);
        throw new OutdatedException(path, deleteFailure);
      }
      throw writeFailure;
    }
  }

  /** Deletes the file if it exists. */
  public void delete() throws IOException {
    SizeLimitedFileIo.delete(path);
  }

  /** Deletes a file that is never written again, together with the space that it has reserved. */
  public void erase() throws IOException {
    new PreallocatedAtomicFile(path).release();
    delete();
  }
}

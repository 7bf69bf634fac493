package io.mirrorctl.node.daemon.arrays;

import io.mirrorctl.core.block.SizeLimitedFileIo;
import io.mirrorctl.core.readd.FailureRecord;
import io.mirrorctl.core.readd.FailureStore;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Optional;
import java.util.function.UnaryOperator;
import org.jspecify.annotations.Nullable;

/**
 * A store that keeps the {@link FailureRecord} of an unshared array in the node's state directory.
 *
 * <p>If the file cannot be written, for example on a full file system, the record is kept in memory
 * and the outdated file is deleted. An outdated file could permit a re-add that has been cancelled.
 */
final class FileFailureStore implements FailureStore {
  private static final System.Logger LOG = System.getLogger(FileFailureStore.class.getName());

  private final Optional<Path> file;
  private @Nullable FailureRecord record;
  private boolean unsaved;

  /**
   * Creates the store.
   *
   * @param file the file for the record, or empty if the node keeps no state
   */
  FileFailureStore(Optional<Path> file) {
    this.file = file;
  }

  @Override
  public synchronized FailureRecord update(UnaryOperator<FailureRecord> change) throws IOException {
    if (record == null) {
      record = file.filter(Files::exists).map(FileFailureStore::load).orElse(FailureRecord.EMPTY);
    }
    FailureRecord next = change.apply(record);
    if (file.isPresent() && (unsaved || !next.equals(record))) {
      save(file.get(), next);
    }
    record = next;
    return next;
  }

  private static FailureRecord load(Path path) {
    try {
      return FailureRecord.decode(SizeLimitedFileIo.readText(path));
    } catch (IOException e) {
      LOG.log(
          Level.WARNING,
          "cannot read {0} ({1}); disks that are faulty now need mirrorctl re-add",
          path,
          e.getMessage());
      return FailureRecord.EMPTY;
    }
  }

  private void save(Path path, FailureRecord next) throws IOException {
    try {
      Files.createDirectories(path.getParent());
      SizeLimitedFileIo.replace(path, next.encode().getBytes(StandardCharsets.UTF_8));
      unsaved = false;
    } catch (IOException e) {
      deleteOutdated(path);
      if (!unsaved) {
        LOG.log(
            Level.WARNING,
            "cannot write {0} ({1}); after a restart of this node, faulty disks will need mirrorctl re-add",
            path,
            e.getMessage());
      }
      unsaved = true;
    }
  }

  private static void deleteOutdated(Path path) throws IOException {
    try {
      if (Files.exists(path)) {
        SizeLimitedFileIo.delete(path);
      }
    } catch (IOException e) {
      throw new IOException(
          "cannot record in %s which disks must stay out of the array; make its directory writable and try again"
              .formatted(path),
          e);
    }
  }
}

package io.mirrorctl.node.daemon.arrays;

import io.mirrorctl.core.block.SizeLimitedFileIo;
import io.mirrorctl.core.readd.DiskFailureRecord;
import io.mirrorctl.core.readd.DiskFailureRecordStore;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Optional;
import java.util.function.UnaryOperator;
import org.jspecify.annotations.Nullable;

/**
 * A store that keeps the {@link DiskFailureRecord} of an unshared array in the node's state
 * directory.
 *
 * <p>If the file cannot be written, for example on a full file system, the record is kept in memory
 * and the outdated file is deleted. If the outdated file were kept, it could allow a re-add that
 * has since been cancelled.
 */
final class DiskFailureFileStore implements DiskFailureRecordStore {
  private static final System.Logger LOG = System.getLogger(DiskFailureFileStore.class.getName());

  private final Optional<Path> file;
  private @Nullable DiskFailureRecord record;
  private boolean unsaved;

  /**
   * Creates the store.
   *
   * @param file the file for the record, or empty if the node keeps no state
   */
  DiskFailureFileStore(Optional<Path> file) {
    this.file = file;
  }

  @Override
  public synchronized DiskFailureRecord update(UnaryOperator<DiskFailureRecord> change)
      throws IOException {
    if (record == null) {
      record =
          file.filter(Files::exists)
              .map(DiskFailureFileStore::load)
              .orElse(DiskFailureRecord.EMPTY);
    }
    DiskFailureRecord next = change.apply(record);
    if (file.isPresent() && (unsaved || !next.equals(record))) {
      save(file.get(), next);
    }
    record = next;
    return next;
  }

  private static DiskFailureRecord load(Path path) {
    try {
      return DiskFailureRecord.decode(SizeLimitedFileIo.readText(path));
    } catch (IOException e) {
      LOG.log(
          Level.WARNING,
          "cannot read {0} ({1}); use mirrorctl re-add for each disk that is currently faulty",
          path,
          e.getMessage());
      return DiskFailureRecord.EMPTY;
    }
  }

  private void save(Path path, DiskFailureRecord next) throws IOException {
    try {
      Files.createDirectories(path.getParent());
      SizeLimitedFileIo.replace(path, next.encode().getBytes(StandardCharsets.UTF_8));
      unsaved = false;
    } catch (IOException e) {
      deleteOutdated(path);
      if (!unsaved) {
        LOG.log(
            Level.WARNING,
            "cannot write {0} ({1}); if this node restarts, it will not re-add faulty disks automatically, and you must run mirrorctl re-add",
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
          "cannot update %s, which lists the disks that must not be re-added automatically; make that file's directory writable and try again"
              .formatted(path),
          e);
    }
  }
}

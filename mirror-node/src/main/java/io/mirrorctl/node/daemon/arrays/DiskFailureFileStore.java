package io.mirrorctl.node.daemon.arrays;

import io.mirrorctl.core.block.StateFile;
import io.mirrorctl.core.block.StateFile.FailurePolicy;
import io.mirrorctl.core.readd.DiskFailureRecord;
import io.mirrorctl.core.readd.DiskFailureRecordStore;
import java.io.IOException;
import java.lang.System.Logger.Level;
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

  private final Optional<StateFile> file;
  private @Nullable DiskFailureRecord record;
  private boolean unsaved;

  /**
   * Creates the store.
   *
   * @param file the file for the record, or empty if the node keeps no state
   */
  DiskFailureFileStore(Optional<Path> file) {
    this.file = file.map(path -> new StateFile(path, FailurePolicy.DELETE_OLD));
  }

  @Override
  public synchronized DiskFailureRecord update(UnaryOperator<DiskFailureRecord> change)
      throws IOException {
    if (record == null) {
      record = file.flatMap(DiskFailureFileStore::load).orElse(DiskFailureRecord.EMPTY);
    }
    DiskFailureRecord next = change.apply(record);
    if (file.isPresent() && (unsaved || !next.equals(record))) {
      save(file.get(), next);
    }
    record = next;
    return next;
  }

  private static Optional<DiskFailureRecord> load(StateFile from) {
    try {
      return from.read().map(DiskFailureRecord::decode);
    } catch (IOException e) {
      LOG.log(
          Level.WARNING,
          "cannot read {0} ({1}); use mirrorctl re-add for each disk that is currently faulty",
          from.path(),
          e.getMessage());
      return Optional.empty();
    }
  }

  private void save(StateFile to, DiskFailureRecord next) throws IOException {
    try {
      to.createDirectories();
      to.write(next.encode());
      unsaved = false;
    } catch (StateFile.OutdatedException e) {
      throw new IOException(
          "cannot update %s, which lists the disks that must not be re-added automatically; make that file's directory writable and try again"
              .formatted(to.path()),
          e);
    } catch (IOException e) {
      if (!unsaved) {
        LOG.log(
            Level.WARNING,
            "cannot write {0} ({1}); if this node restarts, it will not re-add faulty disks automatically, and you must run mirrorctl re-add",
            to.path(),
            e.getMessage());
      }
      unsaved = true;
    }
  }
}

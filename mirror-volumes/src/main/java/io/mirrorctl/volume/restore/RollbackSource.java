package io.mirrorctl.volume.restore;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.copy.ArrayDifference;
import io.mirrorctl.core.copy.CopyFault;
import io.mirrorctl.core.copy.SnapshotDifference;
import io.mirrorctl.core.copy.SnapshotReader;
import io.mirrorctl.core.pool.SnapshotDescription;
import io.mirrorctl.core.pool.SnapshotId;
import java.io.IOException;
import java.util.List;
import java.util.Optional;
import java.util.stream.Stream;

/**
 * The open snapshots of one rollback, which cannot be deleted or pruned, and the changes that
 * follow from them.
 *
 * <p>Threading: one thread.
 */
final class RollbackSource implements AutoCloseable {
  private final VolumeCopies copies;
  private final String localHost;
  private SnapshotReader target;

  /** The snapshot that has exactly the data from which the rollback starts, if there is one. */
  private Optional<SnapshotReader> undo = Optional.empty();

  RollbackSource(VolumeCopies copies, VolumeCopies.Source source) throws IOException {
    this.copies = copies;
    this.localHost = source.localHost();
    this.target = copies.open(source);
  }

  SnapshotDescription description() {
    return target.description();
  }

  void openUndo(SnapshotId id) throws IOException {
    SnapshotReader reader = open(id);
    closeUndo();
    undo = Optional.of(reader);
  }

  void closeUndo() {
    undo.ifPresent(SnapshotReader::close);
    undo = Optional.empty();
  }

  /** Replaces the readers, so that they use the copies that are available after an outage. */
  void reopen() throws IOException {
    SnapshotReader reader = open(description().id());
    target.close();
    target = reader;
    if (undo.isPresent()) {
      openUndo(undo.get().description().id());
    }
  }

  private SnapshotReader open(SnapshotId id) throws IOException {
    return copies.open(new VolumeCopies.Source(id.volume(), id.uuid().toString(), localHost));
  }

  /** Passes the verified blocks of the target that the array lacks to a sink. */
  void transferChanges(MirrorArray array, SnapshotDifference.Sink sink) throws IOException {
    if (undo.isPresent()) {
      new SnapshotDifference(undo.get(), target).transferTo(sink);
    } else {
      ArrayDifference.transfer(array, target, sink);
    }
  }

  /**
   * Returns whether a transfer has failed only because of the undo snapshot. Both snapshots can
   * have faulty copies, so this may repeat the transfer.
   *
   * @throws ArrayException if that shows the target to be unreadable
   */
  boolean isUndoAtFault(SnapshotDifference.Sink sink) throws IOException {
    if (undo.isEmpty() || undo.get().faults().isEmpty()) {
      return false;
    }
    if (!target.faults().isEmpty()) {
      new SnapshotDifference(undo.get(), target).toleratingDamagedBase().transferTo(sink);
    }
    return true;
  }

  List<CopyFault> faults() {
    return Stream.concat(Stream.of(target), undo.stream())
        .flatMap(reader -> reader.faults().stream())
        .toList();
  }

  @Override
  public void close() {
    closeUndo();
    target.close();
  }
}

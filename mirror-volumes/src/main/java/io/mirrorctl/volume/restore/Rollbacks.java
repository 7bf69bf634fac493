package io.mirrorctl.volume.restore;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.copy.CopyFault;
import io.mirrorctl.core.copy.SnapshotReader;
import io.mirrorctl.core.pool.SnapshotDescription;
import io.mirrorctl.volume.snapshot.Snapshots;
import io.mirrorctl.volume.state.RollbackAdvice;
import io.mirrorctl.volume.state.RollbackRecord;
import io.mirrorctl.volume.state.VolumeContext;
import io.mirrorctl.volume.state.VolumeRecord;
import io.mirrorctl.volume.state.VolumeRecords;
import java.io.Closeable;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.UUID;

/**
 * The commands that return a volume to one of its snapshots; see docs/protocols/rollback.md.
 *
 * <p>Threading: any thread. The methods that throw {@link IOException} block.
 */
public final class Rollbacks {
  /** A stage of a rollback. */
  public enum Phase {
    WAITING,
    UNDO_SNAPSHOT,
    VERIFYING,
    WRITING
  }

  /** The receiver of progress. An exception cancels a rollback that has not begun to write. */
  @FunctionalInterface
  public interface Progress {
    void report(Phase phase, long doneBytes, long totalBytes) throws IOException;
  }

  /** The means of keeping clients away from a volume. */
  @FunctionalInterface
  public interface ClientBar {
    /**
     * Refuses new clients on all nodes until the result is closed or this incarnation ends.
     *
     * @throws ArrayException if the volume has a client or a reservation
     */
    Closeable hold(String volume, UUID array) throws IOException, InterruptedException;
  }

  /**
   * What a rollback would do.
   *
   * @param incomplete whether an earlier rollback was interrupted
   */
  public record Plan(
      SnapshotDescription target, long volumeBytes, boolean incomplete, boolean takesUndo) {}

  /** A finished rollback, with the faults that it has found in the copies of its snapshots. */
  public record Result(
      RollbackRecord snapshots, long writtenBytes, long undoMillis, List<CopyFault> faults) {}

  private final VolumeContext context;
  private final Snapshots snapshots;
  private final VolumeCopies copies;

  /** The records of the incomplete volumes, as they were last read. */
  private volatile Map<UUID, RollbackRecord> unfinished = Map.of();

  public Rollbacks(VolumeContext context, Snapshots snapshots, VolumeCopies copies) {
    this.context = context;
    this.snapshots = snapshots;
    this.copies = copies;
  }

  /** Performs the checks that concern neither the clients nor the data, and changes nothing. */
  public Plan plan(VolumeCopies.Source source, boolean noUndo) throws IOException {
    VolumeRecord volume = context.records().latest().ready(source.volume());
    try (SnapshotReader target = copies.open(source)) {
      Plan plan = RollbackRules.plan(context, volume, target.description(), noUndo);
      if (context.records().isBusy(volume)) {
        throw RollbackRules.refusal(
            volume, "another operation on it is in progress; try again later");
      }
      if (plan.takesUndo()) {
        try {
          var _ =
              snapshots.create(
                  volume.name(), RollbackRules.undoName(context, volume, snapshots.list()), true);
        } catch (ArrayException e) {
          throw RollbackRules.withoutUndo(volume, e);
        }
      }
      return plan;
    }
  }

  /**
   * Gives a volume that is running on this node the data of a snapshot. After a failure, the volume
   * has its old data, has the snapshot's data, or is incomplete and serves no client.
   */
  public Result run(
      VolumeCopies.Source source, boolean noUndo, ClientBar clients, Progress progress)
      throws IOException, InterruptedException {
    VolumeRecord volume = context.records().latest().ready(source.volume());
    progress.report(Phase.WAITING, 0, 0);
    try (var readers = new RollbackSource(copies, source);
        var ownership = context.records().own(volume, VolumeRecords.COMMAND_TIMEOUT)) {
      // A snapshot that began before the ownership must not capture a mixture.
      snapshots.awaitIdle(volume.uuid());
      var _ = RollbackRules.plan(context, ownership.record(), readers.description(), noUndo);
      try (Closeable _ = clients.hold(volume.name(), volume.uuid())) {
        return new RollbackSteps(context, snapshots, ownership, progress).run(readers, noUndo);
      }
    }
  }

  /** Lets clients use an incomplete volume as it is, unless a rollback is still writing to it. */
  public void accept(VolumeRecord volume, Progress progress) throws IOException {
    try (var ownership = context.records().own(volume, VolumeRecords.COMMAND_TIMEOUT)) {
      new RollbackSteps(context, snapshots, ownership, progress).accept();
    }
  }

  /** Reads the records of the incomplete volumes, if there are any. Call this periodically. */
  public void refreshAdvice() throws IOException {
    Map<UUID, RollbackRecord> found = new TreeMap<>();
    for (VolumeRecord volume : context.records().cached().all()) {
      if (context
          .host()
          .running(volume.uuid())
          .filter(one -> one.array().incomplete().isSet())
          .isPresent()) {
        context
            .records()
            .readRollback(volume.uuid())
            .ifPresent(one -> found.put(volume.uuid(), one));
      }
    }
    unfinished = found;
  }

  /** Returns what is recorded about the incomplete volumes, without any I/O. */
  public List<RollbackAdvice> advice() {
    VolumeRecords records = context.records();
    List<RollbackAdvice> all = new ArrayList<>();
    unfinished.forEach((array, record) ->
        all.add(
            new RollbackAdvice(
                array,
                record.target(),
                RollbackRules.existingUndo(record.forOperators(), snapshots.list()),
                records.cached().find(array).filter(records::isBusy).isPresent())));
    return all;
  }
}

package io.mirrorctl.volume.restore;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.array.SnapshotHold.Obstacle;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.copy.DifferenceWriter;
import io.mirrorctl.core.copy.SnapshotDifference;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Backoff;
import io.mirrorctl.core.pool.SnapshotId;
import io.mirrorctl.volume.restore.Rollbacks.Phase;
import io.mirrorctl.volume.snapshot.SnapshotRules;
import io.mirrorctl.volume.snapshot.SnapshotTaker;
import io.mirrorctl.volume.snapshot.Snapshots;
import io.mirrorctl.volume.state.MemberView;
import io.mirrorctl.volume.state.PoolListings;
import io.mirrorctl.volume.state.RollbackRecord;
import io.mirrorctl.volume.state.RunningVolume;
import io.mirrorctl.volume.state.VolumeContext;
import io.mirrorctl.volume.state.VolumeRecord;
import io.mirrorctl.volume.state.VolumeRecords;
import io.mirrorctl.volume.state.Waits;
import io.mirrorctl.volume.state.WorkState;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.lang.System.Logger.Level;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.EnumSet;
import java.util.Optional;
import java.util.Set;

/**
 * The steps of one rollback, from the undo snapshot to the clearing of the incomplete flag; see
 * docs/protocols/rollback.md. The caller owns the volume, and has barred its clients.
 *
 * <p>Threading: one thread.
 */
final class RollbackSteps {
  private static final System.Logger LOG = System.getLogger(RollbackSteps.class.getName());
  private static final Backoff RETRY = new Backoff(Duration.ofMillis(500), Duration.ofSeconds(15));
  private static final int MAX_ATTEMPTS = 8;
  private static final Duration RESYNC_TIMEOUT = Duration.ofMinutes(15);

  private final VolumeContext context;
  private final Snapshots snapshots;
  private final VolumeRecords.Ownership ownership;
  private final Rollbacks.Progress progress;
  private final VolumeRecord volume;

  /** All steps use this run of the array, which ends with the incarnation that bars the clients. */
  private final MirrorArray array;

  private final BlockDevice device;
  private boolean isCancellable = true;

  RollbackSteps(
      VolumeContext context,
      Snapshots snapshots,
      VolumeRecords.Ownership ownership,
      Rollbacks.Progress progress)
      throws IOException {
    this.context = context;
    this.snapshots = snapshots;
    this.ownership = ownership;
    this.progress = progress;
    this.volume = ownership.record();
    RunningVolume running = context.running(volume);
    this.array = running.array();
    this.device = running.maintenanceDevice();
    ownership.check();
  }

  /** Implements {@link Rollbacks#run}. */
  Rollbacks.Result run(RollbackSource source, boolean noUndo) throws IOException {
    // A takeover can still set or clear the flag for a node that has died.
    awaitIdenticalMembers();
    Rollbacks.Plan plan = RollbackRules.plan(context, volume, source.description(), noUndo);
    long start = context.env().millis();
    Optional<SnapshotId> undo = plan.takesUndo() ? Optional.of(takeUndo()) : Optional.empty();
    long undoMillis = context.env().millis() - start;
    Tally changes;
    RollbackRecord advice;
    RollbackSpaceGuard space;
    try {
      changes = verify(source, undo);
      PoolListings pools = context.pools().refresh();
      advice =
          new RollbackRecord(
              plan.target().id().label(),
              plan.incomplete() ? earlierUndo() : undo.map(SnapshotId::label));
      MemberView members = MemberView.of(array);
      RollbackRules.checkSpace(
          volume, members, pools, changes.dataBytes, RollbackRules.overwritten(plan, advice));
      space = new RollbackSpaceGuard(context, volume, members, pools, changes.dataBytes);
      context.records().writeRollback(volume.uuid(), Optional.of(advice));
      report(Phase.WRITING, 0, changes.bytes);
    } catch (IOException e) {
      source.closeUndo();
      undo.ifPresent(id -> discardUndo(id, e));
      throw e;
    }
    isCancellable = false;
    try {
      writeUntilDurable(source, space, changes.bytes);
    } catch (IOException e) {
      throw interrupted(advice.forOperators(), e);
    }
    dropAdvice();
    return new Rollbacks.Result(advice.forOperators(), changes.bytes, undoMillis, source.faults());
  }

  /** Implements {@link Rollbacks#accept}. */
  void accept() throws IOException {
    // The last writes of a dead node must not arrive after those of a client.
    awaitAbsenceOf(EnumSet.of(Obstacle.TAKEOVER));
    if (!array.incomplete().isSet()) {
      throw ArrayException.failed(
          "the rollback of %s has ended meanwhile, so there is nothing to accept"
              .formatted(volume.name()));
    }
    array.incomplete().clear();
    dropAdvice();
  }

  private SnapshotId takeUndo() throws IOException {
    report(Phase.UNDO_SNAPSHOT, 0, 0);
    String name = RollbackRules.undoName(context, volume, snapshots.refresh());
    try {
      return snapshots.createAsOwner(ownership, name).record().id();
    } catch (ArrayException e) {
      throw RollbackRules.withoutUndo(volume, e);
    }
  }

  private Optional<String> earlierUndo() throws IOException {
    return context
        .records()
        .readRollback(volume.uuid())
        .flatMap(earlier -> RollbackRules.existingUndo(earlier, snapshots.list()));
  }

  /** Deletes the undo snapshot of a refused rollback, whose data the volume still has. */
  private void discardUndo(SnapshotId id, IOException refusal) {
    try {
      ownership.check();
      var _ =
          Await.despiteInterrupts(() -> snapshots.delete(id.volume(), id.uuid().toString(), false));
    } catch (IOException e) {
      LOG.log(Level.WARNING, "the unneeded snapshot {0} remains: {1}", id.label(), e.getMessage());
      refusal.addSuppressed(e);
    }
  }

  /** Reads everything that the rollback needs. */
  private Tally verify(RollbackSource source, Optional<SnapshotId> undo) throws IOException {
    if (undo.isPresent()) {
      source.openUndo(undo.get());
    }
    var changes = new Tally();
    try {
      source.transferChanges(array, changes);
    } catch (ArrayException e) {
      throw source.isUndoAtFault(changes) ? RollbackRules.withoutUndo(volume, e) : e;
    }
    return changes;
  }

  /** Starts again after a failure, because an outage can also lose writes that had succeeded. */
  private void writeUntilDurable(RollbackSource source, RollbackSpaceGuard space, long totalBytes)
      throws IOException {
    Duration delay = RETRY.first();
    for (int attempt = 1; ; attempt++) {
      try {
        if (attempt > 1) {
          source.reopen();
          awaitIdenticalMembers();
        }
        write(source, space, totalBytes);
        return;
      } catch (IOException e) {
        if (attempt == MAX_ATTEMPTS
            || e instanceof InterruptedIOException
            || DeviceException.kindOf(e) == IoFailure.NO_SPACE
            || !isRunning()) {
          throw e;
        }
        LOG.log(
            Level.WARNING,
            "{0}: the rollback writes its changes again: {1}",
            volume.name(),
            e.getMessage());
      }
      Waits.sleep(delay, context.env());
      delay = RETRY.after(delay);
    }
  }

  private void write(RollbackSource source, RollbackSpaceGuard space, long totalBytes)
      throws IOException {
    array.incomplete().set();
    try (var writer = new DifferenceWriter(device, context.env())) {
      source.transferChanges(array, new Writes(writer, space, totalBytes));
      writer.finish();
    }
    array.incomplete().clear();
  }

  private void awaitIdenticalMembers() throws IOException {
    awaitAbsenceOf(EnumSet.allOf(Obstacle.class));
  }

  /** Waits until no node reports one of the obstacles. */
  private void awaitAbsenceOf(Set<Obstacle> obstacles) throws IOException {
    long since = context.env().millis();
    for (Duration delay = SnapshotTaker.RETRY.first(); ; delay = SnapshotTaker.RETRY.after(delay)) {
      Optional<Obstacle> obstacle =
          array.control().snapshotHold().onAllNodes(() -> {}).filter(obstacles::contains);
      if (obstacle.isEmpty()) {
        return;
      }
      // The clients of an intact volume are better served by an early refusal.
      Duration timeout =
          obstacle.get() == Obstacle.RESYNC && array.incomplete().isSet()
              ? RESYNC_TIMEOUT
              : SnapshotTaker.RETRY_TIME;
      if (!isRunning() || context.env().millis() - since >= timeout.toMillis()) {
        throw RollbackRules.refusal(volume, SnapshotRules.describe(obstacle.get()));
      }
      report(Phase.WAITING, 0, 0);
      Waits.sleep(delay, context.env());
    }
  }

  private boolean isRunning() {
    return context
        .host()
        .running(volume.uuid())
        .filter(now -> now.array().equals(array))
        .isPresent();
  }

  private void report(Phase phase, long doneBytes, long totalBytes) throws IOException {
    try {
      progress.report(phase, doneBytes, totalBytes);
    } catch (IOException e) {
      if (isCancellable) {
        throw e;
      }
    }
  }

  private void dropAdvice() {
    try {
      context.records().writeRollback(volume.uuid(), Optional.empty());
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "the record of a finished rollback remains, and has no effect", e);
    }
  }

  private IOException interrupted(RollbackRecord advice, IOException cause) {
    String message =
        "the rollback of %s was interrupted: %s. The volume serves no client while it is incomplete. To finish the rollback, run mirrorctl rollback %s --force"
            .formatted(volume.name(), cause.getMessage(), advice.target());
    String undo =
        advice
            .undo()
            .map(label -> "; to undo it, run mirrorctl rollback %s --force".formatted(label))
            .orElse("");
    return WorkState.ENDED.mark(new IOException(message + undo, cause));
  }

  /** Counts the changes. */
  private final class Tally implements SnapshotDifference.Sink {
    private long bytes;
    private long dataBytes;

    @Override
    public void data(long offset, ByteBuffer data) {
      bytes += data.remaining();
      dataBytes += data.remaining();
    }

    @Override
    public void zeroes(long offset, long length) {
      bytes += length;
    }

    @Override
    public void progress(long offset) throws IOException {
      report(Phase.VERIFYING, offset, device.sizeBytes());
    }
  }

  /** Writes the changes, and reports the progress. */
  private final class Writes implements SnapshotDifference.Sink {
    private final DifferenceWriter writer;
    private final RollbackSpaceGuard space;
    private final long totalBytes;
    private long doneBytes;

    Writes(DifferenceWriter writer, RollbackSpaceGuard space, long totalBytes) {
      this.space = space;
      this.writer = writer;
      this.totalBytes = totalBytes;
    }

    @Override
    public void data(long offset, ByteBuffer data) throws IOException {
      space.beforeWriting(data.remaining());
      doneBytes += data.remaining();
      writer.data(offset, data);
    }

    @Override
    public void zeroes(long offset, long length) throws IOException {
      doneBytes += length;
      writer.zeroes(offset, length);
    }

    @Override
    public void progress(long offset) throws IOException {
      report(Phase.WRITING, Math.min(doneBytes, totalBytes), totalBytes);
    }
  }
}

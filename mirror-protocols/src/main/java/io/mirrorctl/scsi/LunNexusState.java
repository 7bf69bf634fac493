package io.mirrorctl.scsi;

import static java.util.Objects.requireNonNull;

import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.LostWriteReporter;
import io.mirrorctl.scsi.protocol.ExtendedCopyResults;
import io.mirrorctl.scsi.protocol.ScsiResult;
import io.mirrorctl.scsi.protocol.ScsiStatusException;
import io.mirrorctl.scsi.state.LunRecord;
import io.mirrorctl.scsi.state.LunRecordAccessor;
import io.mirrorctl.scsi.state.NexusSession;
import io.mirrorctl.scsi.state.Registrant;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.LinkedHashMap;
import java.util.Optional;
import java.util.SequencedMap;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicReference;

/**
 * The state of one nexus with respect to one unit (in SCSI terms, an I_T_L nexus).
 *
 * <p>Threading: safe to call from any thread.
 */
final class LunNexusState {
  private static final System.Logger LOG = System.getLogger(LunNexusState.class.getName());

  private final LogicalUnit unit;
  private final InitiatorTargetNexus nexus;
  private final UnitAttentions attentions = new UnitAttentions();
  private final ExtendedCopyResults copyResults = new ExtendedCopyResults();
  private final AtomicReference<TaskSet> tasks = new AtomicReference<>(new TaskSet());

  private final LostWriteReporter lostWrites;

  /**
   * The number of losses of unflushed writes that the initiator certainly knows about. The report
   * of a loss counts as received once the initiator sends its next flush.
   */
  private volatile long acknowledgedLosses;

  LunNexusState(LogicalUnit unit, InitiatorTargetNexus nexus) {
    this.unit = unit;
    this.nexus = nexus;
    attentions.add(UnitAttentions.NEW_SESSION);
    acknowledgedLosses =
        unit.losses()
            .reportedTo(
                nexus.session().registrant(),
                nexus.kind() == InitiatorTargetNexus.Kind.FORWARDED_RESUMED);
    lostWrites = new LostWriteReporter(unit.device(), acknowledgedLosses);
    unit.addNexus(this);
  }

  LogicalUnit unit() {
    return unit;
  }

  InitiatorTargetNexus nexus() {
    return nexus;
  }

  UnitAttentions attentions() {
    return attentions;
  }

  ExtendedCopyResults copyResults() {
    return copyResults;
  }

  /** Returns the task set to which a newly arriving command belongs. */
  TaskSet tasks() {
    return requireNonNull(tasks.get());
  }

  /**
   * Aborts all commands that have arrived so far.
   *
   * @param result the result that the aborted commands get
   * @return the aborted task set, which lets the caller wait for the commands in flight
   */
  TaskSet abortTasks(ScsiResult result) {
    TaskSet aborted = tasks.getAndSet(new TaskSet());
    aborted.abort(result);
    return aborted;
  }

  /** Makes the earlier writes of this nexus durable; see {@link LostWriteReporter#flush}. */
  void flush() throws IOException {
    acknowledgedLosses = lostWrites.reportedLosses();
    lostWrites.flush();
  }

  /**
   * Releases the session's non-persistent state on the unit; see {@link
   * Nexus#releaseVolatileState}.
   */
  void releaseVolatileState() throws InterruptedException {
    LunRecordAccessor state = unit.state();
    NexusSession session = nexus.session();
    LunRecord now = state.record();
    if (nexus.isForwarded() || now.without(session).equals(now)) {
      return;
    }
    try {
      var change = new LunRecord.Change(LunRecord.Cause.HOLD, Optional.of(session));
      var _ = state.change(change, record -> record.without(session));
    } catch (ScsiStatusException e) {
      LOG.log(
          Level.DEBUG,
          "{0}: the reservations and other resources that this session holds will be"
              + " released later: {1}",
          this,
          e.getMessage());
    }
  }

  /** Handles the loss of the nexus; see {@link Nexus#onNexusLoss}. */
  CompletableFuture<Void> onNexusLoss() {
    unit.removeNexus(this);
    unit.losses().recordDeparture(nexus.session().registrant(), acknowledgedLosses);
    if (nexus.isForwarded()) {
      return CompletableFuture.completedFuture(null);
    }
    CompletableFuture<Void> released = unit.state().onSessionEnded(nexus.session());
    for (LunMasterCommandForwarder other :
        new LunMasterCommandForwarder[] {
          unit.groups().masterForwarder(), unit.groups().peerForwarder()
        }) {
      if (other != null) {
        other.onEnded(nexus.session());
      }
    }
    return released;
  }

  @Override
  public String toString() {
    return "%s, %s".formatted(nexus, unit);
  }

  /**
   * Tracks how often a logical unit has lost unflushed writes. When a session ends, the tracker
   * remembers how many of these losses were reported to its initiator. The number of reported
   * losses must outlive the session, because the initiator still relies on its earlier writes after
   * it reconnects.
   *
   * <p>Threading: safe to call from any thread.
   */
  static final class UnflushedLosses {
    /**
     * The maximum number of disconnected initiators that are remembered. When the limit is
     * exceeded, the initiator that disconnected first is forgotten, and is treated as new if it
     * reconnects. The limit is many times the number of concurrent initiators, so an initiator that
     * merely reconnects is not forgotten.
     */
    static final int MAX_REMEMBERED = 1024;

    private final BlockDevice device;

    /**
     * The number of times that the device had already lost unflushed writes when the logical unit
     * was created.
     */
    private final long initialLosses;

    /**
     * For each disconnected initiator, the number of losses of unflushed writes that were reported
     * to it. The most recently disconnected initiator is last.
     */
    @GuardedBy("this")
    private final SequencedMap<Registrant, Long> departed = new LinkedHashMap<>();

    UnflushedLosses(BlockDevice device) {
      this.device = device;
      this.initialLosses = device.losses();
    }

    /**
     * Records that a nexus has ended. This method also remembers how many losses of unflushed
     * writes have certainly been reported to the initiator.
     */
    synchronized void recordDeparture(Registrant registrant, long reportedLosses) {
      departed.putLast(registrant, reportedLosses);
      if (departed.size() > MAX_REMEMBERED) {
        departed.pollFirstEntry();
      }
    }

    /**
     * Returns the number of losses of unflushed writes that a connecting initiator is assumed to
     * know about already.
     *
     * @param hasWritten whether the initiator may have written to the unit through this head, even
     *     if this tracker has no entry for the initiator
     */
    long reportedTo(Registrant registrant, boolean hasWritten) {
      long ifUnknown = hasWritten ? initialLosses : device.losses();
      synchronized (this) {
        return departed.getOrDefault(registrant, ifUnknown);
      }
    }
  }
}

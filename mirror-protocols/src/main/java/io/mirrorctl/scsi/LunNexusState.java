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
  private final DefaultNexus nexus;
  private final UnitAttentions attentions = new UnitAttentions();
  private final ExtendedCopyResults copies = new ExtendedCopyResults();
  private final AtomicReference<TaskSet> tasks = new AtomicReference<>(new TaskSet());

  private final LostWriteReporter lost;

  /**
   * The number of write-loss events that the initiator is known to have been notified of. A notification counts as received once the initiator sends its next flush.
   */
  private volatile long known;

  LunNexusState(LogicalUnit unit, DefaultNexus nexus) {
    this.unit = unit;
    this.nexus = nexus;
    attentions.add(UnitAttentions.NEW_SESSION);
    known =
        unit.losses()
            .reportedTo(
                nexus.session().registrant(), nexus.kind() == DefaultNexus.Kind.KNOWN_GUEST);
    lost = new LostWriteReporter(unit.device(), known);
    unit.joined(this);
  }

  LogicalUnit unit() {
    return unit;
  }

  DefaultNexus nexus() {
    return nexus;
  }

  UnitAttentions attentions() {
    return attentions;
  }

  ExtendedCopyResults copies() {
    return copies;
  }

  /** Returns the task set to which a newly arriving command belongs. */
  TaskSet tasks() {
    return requireNonNull(tasks.get());
  }

  /**
   * Aborts all commands that have arrived so far.
   *
   * @param with the result that the aborted commands get
   * @return the aborted task set, which lets the caller wait for the commands in flight
   */
  TaskSet abortTasks(ScsiResult with) {
    TaskSet past = tasks.getAndSet(new TaskSet());
    past.abort(with);
    return past;
  }

  /** Makes the earlier writes of this nexus durable; see {@link LostWriteReporter#flush}. */
  void flush() throws IOException {
    known = lost.reportedLosses();
    lost.flush();
  }

  /** Releases the session's non-persistent state on the unit; see {@link Nexus#free}. */
  void free() throws InterruptedException {
    LunRecordAccessor state = unit.state();
    NexusSession session = nexus.session();
    LunRecord now = state.record();
    if (nexus.isGuest() || now.without(session).equals(now)) {
      return;
    }
    try {
      var why = new LunRecord.Change(LunRecord.Cause.HOLD, Optional.of(session));
      var _ = state.change(why, record -> record.without(session));
    } catch (ScsiStatusException e) {
      LOG.log(
          Level.DEBUG,
          "{0}: the reservations and other resources that this session holds will be"
              + " released later: {1}",
          this,
          e.getMessage());
    }
  }

  /** Handles the loss of the nexus; see {@link Nexus#leave}. */
  CompletableFuture<Void> leave() {
    unit.left(this);
    unit.losses().left(nexus.session().registrant(), known);
    if (nexus.isGuest()) {
      return CompletableFuture.completedFuture(null);
    }
    CompletableFuture<Void> free = unit.state().ended(nexus.session());
    for (LunMasterCommandForwarder other :
        new LunMasterCommandForwarder[] {unit.groups().proxy(), unit.groups().neighbour()}) {
      if (other != null) {
        other.ended(nexus.session());
      }
    }
    return free;
  }

  @Override
  public String toString() {
    return "%s, %s".formatted(nexus, unit);
  }

  /**
   * A tracker of the occasions on which a logical unit lost unflushed writes. When a session ends,
   * the tracker remembers how many of these losses were reported to its initiator. The count must
   * outlive the session, because the initiator still relies on its earlier writes after it
   * reconnects.
   *
   * <p>Threading: safe to call from any thread.
   */
  static final class UnflushedLosses {
    /**
     * The maximum number of disconnected initiators that are remembered. When the limit is
     * exceeded, the oldest initiator is forgotten and counts as new when it returns. The limit is
     * many times the number of concurrent initiators, so an initiator that merely reconnects is not
     * forgotten.
     */
    static final int MAX_REMEMBERED = 1024;

    private final BlockDevice device;

    /** The device's count of write-loss events at the time when the logical unit was created. */
    private final long first;

    /** The departed initiators, with the most recent departure last. */
    @GuardedBy("this")
    private final SequencedMap<Registrant, Long> gone = new LinkedHashMap<>();

    UnflushedLosses(BlockDevice device) {
      this.device = device;
      this.first = device.losses();
    }

    /**
     * Records that a nexus has ended. This method also remembers how many losses of unflushed
     * writes have certainly been reported to the initiator.
     */
    synchronized void left(Registrant who, long heard) {
      gone.putLast(who, heard);
      if (gone.size() > MAX_REMEMBERED) {
        gone.pollFirstEntry();
      }
    }

    /**
     * Returns the number of past write losses that a connecting initiator need not be notified of.
     *
     * @param hasWritten whether the initiator may have written to the unit through this head, even
     *     if this tracker has no entry for the initiator
     */
    long reportedTo(Registrant who, boolean hasWritten) {
      long ifUnknown = hasWritten ? first : device.losses();
      synchronized (this) {
        return gone.getOrDefault(who, ifUnknown);
      }
    }
  }
}

package io.mirrorctl.scsi;

import static java.util.Objects.requireNonNull;

import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.LostWrites;
import io.mirrorctl.scsi.protocol.CopyResults;
import io.mirrorctl.scsi.protocol.Refusal;
import io.mirrorctl.scsi.protocol.ScsiResult;
import io.mirrorctl.scsi.state.LunRecord;
import io.mirrorctl.scsi.state.LunState;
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
 * What one nexus has to do with one unit (SCSI: I_T_L nexus).
 *
 * <p>Threading: safe from any thread.
 */
final class UnitNexus {
  private static final System.Logger LOG = System.getLogger(UnitNexus.class.getName());

  private final LogicalUnit unit;
  private final TargetNexus nexus;
  private final UnitAttentions attentions = new UnitAttentions();
  private final CopyResults copies = new CopyResults();
  private final AtomicReference<TaskSet> tasks = new AtomicReference<>(new TaskSet());

  private final LostWrites lost;

  /** Of how many losses the initiator has the answer: it has flushed again since. */
  private volatile long known;

  UnitNexus(LogicalUnit unit, TargetNexus nexus) {
    this.unit = unit;
    this.nexus = nexus;
    attentions.add(UnitAttentions.NEW_SESSION);
    known =
        unit.losses()
            .heardBy(nexus.session().registrant(), nexus.kind() == TargetNexus.Kind.KNOWN_GUEST);
    lost = new LostWrites(unit.device(), known);
    unit.joined(this);
  }

  LogicalUnit unit() {
    return unit;
  }

  TargetNexus nexus() {
    return nexus;
  }

  UnitAttentions attentions() {
    return attentions;
  }

  CopyResults copies() {
    return copies;
  }

  /** To which a command belongs that comes now. */
  TaskSet tasks() {
    return requireNonNull(tasks.get());
  }

  /**
   * Ends all commands that have come so far.
   *
   * @param with their results
   * @return to wait for those that are under way
   */
  TaskSet abortTasks(ScsiResult with) {
    TaskSet past = tasks.getAndSet(new TaskSet());
    past.abort(with);
    return past;
  }

  /** Makes durable what this nexus has written before; see {@link LostWrites#flush}. */
  void flush() throws IOException {
    known = lost.heard();
    lost.flush();
  }

  /** See {@link Nexus#free}. */
  void free() throws InterruptedException {
    LunState state = unit.state();
    NexusSession session = nexus.session();
    LunRecord now = state.record();
    if (nexus.isGuest() || now.without(session).equals(now)) {
      return;
    }
    try {
      var why = new LunRecord.Change(LunRecord.Cause.HOLD, Optional.of(session));
      var _ = state.change(why, record -> record.without(session));
    } catch (Refusal e) {
      LOG.log(Level.DEBUG, "{0}: freed later: {1}", this, e.getMessage());
    }
  }

  /** The nexus is lost; see {@link Nexus#leave}. */
  CompletableFuture<Void> leave() {
    unit.left(this);
    unit.losses().left(nexus.session().registrant(), known);
    if (nexus.isGuest()) {
      return CompletableFuture.completedFuture(null);
    }
    CompletableFuture<Void> free = unit.state().ended(nexus.session());
    for (MasterPath other : new MasterPath[] {unit.groups().proxy(), unit.groups().neighbour()}) {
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
   * The losses of unflushed writes to a unit. Remembers of how many an initiator knew when its
   * session ended: by the next one it goes on with what it has written.
   *
   * <p>Threading: safe from any thread.
   */
  static final class UnflushedLosses {
    /**
     * When more have left, the first of them is forgotten, and counts as new when it comes back.
     * These are many times more than there are at a time, so that none is forgotten that only
     * connects anew.
     */
    static final int MOST_GONE = 1024;

    private final BlockDevice device;

    /** So many there were before the unit was. */
    private final long first;

    /** The last one to leave is the last. */
    @GuardedBy("this")
    private final SequencedMap<Registrant, Long> gone = new LinkedHashMap<>();

    UnflushedLosses(BlockDevice device) {
      this.device = device;
      this.first = device.losses();
    }

    /** A nexus ends whose initiator surely knows of so many. */
    synchronized void left(Registrant who, long heard) {
      gone.putLast(who, heard);
      if (gone.size() > MOST_GONE) {
        gone.pollFirstEntry();
      }
    }

    /**
     * Of how many the initiator of a new nexus need not hear.
     *
     * @param hasWritten whether it may have written something here, also if it is not known here
     */
    long heardBy(Registrant who, boolean hasWritten) {
      long ifUnknown = hasWritten ? first : device.losses();
      synchronized (this) {
        return gone.getOrDefault(who, ifUnknown);
      }
    }
  }
}

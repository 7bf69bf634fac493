package io.mirrorctl.scsi;

import io.mirrorctl.core.block.LostWrites;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.Optional;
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
    return tasks.get();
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
}

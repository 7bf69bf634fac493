package io.mirrorctl.scsi;

import io.mirrorctl.scsi.protocol.Cdb;
import io.mirrorctl.scsi.protocol.InitiatorPort;
import io.mirrorctl.scsi.protocol.LunNumberCodec;
import io.mirrorctl.scsi.protocol.ScsiResult;
import io.mirrorctl.scsi.state.NexusSession;
import java.lang.System.Logger.Level;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import org.jspecify.annotations.Nullable;

/** The {@link Nexus} between an initiator port and a {@link ScsiTarget}. */
final class InitiatorTargetNexus implements Nexus {
  private static final System.Logger LOG = System.getLogger(InitiatorTargetNexus.class.getName());

  private final ScsiTarget target;
  private final NexusSession session;
  private final Kind kind;

  /** The per-unit state of this nexus, for each unit that the nexus has used. */
  private final Map<LogicalUnit, LunNexusState> unitStates = new ConcurrentHashMap<>();

  /** The tasks for commands that address a nonexistent logical unit. */
  private final TaskSet unmappedLunTasks = new TaskSet();

  /** Indicates whether a session belongs to this head or to another one. */
  enum Kind {
    LOCAL,
    /** A session of another head; see {@link ForwardedInitiatorSession}. */
    FORWARDED,
    /**
     * A session of another head, some of whose writes have already been forwarded to this head.
     * Those earlier writes arrived through a previous {@link ForwardedInitiatorSession}, which no
     * longer exists.
     */
    FORWARDED_RESUMED
  }

  InitiatorTargetNexus(ScsiTarget target, NexusSession session, Kind kind) {
    this.target = target;
    this.session = session;
    this.kind = kind;
  }

  Kind kind() {
    return kind;
  }

  /** Returns whether the session belongs to another head. */
  boolean isForwarded() {
    return kind != Kind.LOCAL;
  }

  @Override
  public InitiatorPort initiator() {
    return session.registrant().initiator();
  }

  NexusSession session() {
    return session;
  }

  ScsiTarget target() {
    return target;
  }

  TaskSet unmappedLunTasks() {
    return unmappedLunTasks;
  }

  @Override
  public ScsiCommand accept(long lun, byte[] cdb) {
    var task = new ScsiTask(this, unit(lun), new Cdb(cdb));
    return task.isOversized() ? new OversizedCommandSplitter(task) : new ScsiTaskDispatcher(task);
  }

  private @Nullable LunNexusState unit(long lun) {
    LogicalUnit unit = target.units().get(LunNumberCodec.decode(lun));
    return unit == null ? null : stateFor(unit);
  }

  /**
   * Accepts a command that another head has forwarded; see {@link
   * ForwardedInitiatorSession#accept}.
   */
  ScsiCommand take(UUID identity, byte[] cdb, long version) {
    var task = new ScsiTask(this, unit(identity).map(this::stateFor).orElse(null), new Cdb(cdb));
    task.setForwardedVersion(version);
    return new ScsiTaskDispatcher(task);
  }

  Optional<LogicalUnit> unit(UUID identity) {
    for (LogicalUnit unit : target.units().values()) {
      if (unit.properties().identity().equals(identity)) {
        return Optional.of(unit);
      }
    }
    return Optional.empty();
  }

  private LunNexusState stateFor(LogicalUnit unit) {
    LunNexusState known = unitStates.get(unit);
    return known != null
        ? known
        : unitStates.computeIfAbsent(unit, u -> new LunNexusState(u, this));
  }

  @Override
  public Optional<PendingAbort> abortTasks(long lun) {
    return Optional.ofNullable(unit(lun))
        .map(unit -> unit.abortTasks(ScsiResult.UNANSWERED)::awaitIdle);
  }

  @Override
  public Optional<PendingAbort> reset(long lun) {
    return Optional.ofNullable(unit(lun)).map(unit -> unit.unit().reset(this));
  }

  @Override
  public PendingAbort resetAll() {
    List<PendingAbort> all =
        target.units().values().stream().map(unit -> unit.reset(this)).toList();
    return () -> {
      for (PendingAbort pending : all) {
        pending.await();
      }
    };
  }

  @Override
  public void releaseVolatileState() throws InterruptedException {
    for (LunNexusState unitState : unitStates.values()) {
      unitState.releaseVolatileState();
    }
  }

  @Override
  public CompletableFuture<Void> onNexusLoss() {
    var all = new ArrayList<CompletableFuture<Void>>();
    Throwable failure = null;
    for (LogicalUnit unit : List.copyOf(unitStates.keySet())) {
      LunNexusState unitState = unitStates.remove(unit);
      // A null value means that another thread is already closing this unit's nexus.
      if (unitState != null) {
        try {
          all.add(unitState.onNexusLoss());
        } catch (RuntimeException | Error e) {
          // Continue, so that whatever the session holds on the other units is still released.
          failure = e;
        }
      }
    }
    if (failure != null) {
      LOG.log(Level.ERROR, this + ": some resources may not have been released", failure);
      all.add(CompletableFuture.failedFuture(failure));
    }
    return CompletableFuture.allOf(all.toArray(CompletableFuture[]::new));
  }

  @Override
  public String toString() {
    return initiator() + " at " + target.name();
  }
}

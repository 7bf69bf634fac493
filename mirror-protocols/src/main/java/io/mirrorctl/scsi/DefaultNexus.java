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
final class DefaultNexus implements Nexus {
  private static final System.Logger LOG = System.getLogger(DefaultNexus.class.getName());

  private final ScsiTarget target;
  private final NexusSession session;
  private final Kind kind;

  /** The per-unit state of this nexus, for each unit that it has used. */
  private final Map<LogicalUnit, LunNexusState> used = new ConcurrentHashMap<>();

  /** The tasks for commands that address a nonexistent logical unit. */
  private final TaskSet strays = new TaskSet();

  /** Indicates whether a session belongs to this head or to another one. */
  enum Kind {
    OWN,
    /** A session of another head; see {@link ForwardedInitiatorSession}. */
    GUEST,
    /**
     * A session of another head that has forwarded writes to this head before. Those
     * earlier writes arrived through a previous {@link ForwardedInitiatorSession}, which no longer
     * exists.
     */
    KNOWN_GUEST
  }

  DefaultNexus(ScsiTarget target, NexusSession session, Kind kind) {
    this.target = target;
    this.session = session;
    this.kind = kind;
  }

  Kind kind() {
    return kind;
  }

  /** Returns whether the session belongs to another head. */
  boolean isGuest() {
    return kind != Kind.OWN;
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

  TaskSet strays() {
    return strays;
  }

  @Override
  public ScsiCommand take(long lun, byte[] cdb) {
    var task = new ScsiTask(this, unit(lun), new Cdb(cdb));
    return task.isLong() ? new OversizedCommandSplitter(task) : new ScsiTaskDispatcher(task);
  }

  private @Nullable LunNexusState unit(long lun) {
    LogicalUnit unit = target.units().get(LunNumberCodec.decode(lun));
    return unit == null ? null : used(unit);
  }

  /** See {@link ForwardedInitiatorSession#take}. */
  ScsiCommand take(UUID identity, byte[] cdb, long version) {
    var task = new ScsiTask(this, unit(identity).map(this::used).orElse(null), new Cdb(cdb));
    task.sentAt(version);
    return new ScsiTaskDispatcher(task);
  }

  Optional<LogicalUnit> unit(UUID identity) {
    for (LogicalUnit unit : target.units().values()) {
      if (unit.shape().identity().equals(identity)) {
        return Optional.of(unit);
      }
    }
    return Optional.empty();
  }

  private LunNexusState used(LogicalUnit unit) {
    LunNexusState known = used.get(unit);
    return known != null ? known : used.computeIfAbsent(unit, u -> new LunNexusState(u, this));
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
      for (PendingAbort one : all) {
        one.await();
      }
    };
  }

  @Override
  public void free() throws InterruptedException {
    for (LunNexusState one : used.values()) {
      one.free();
    }
  }

  @Override
  public CompletableFuture<Void> leave() {
    var all = new ArrayList<CompletableFuture<Void>>();
    Throwable failure = null;
    for (LogicalUnit unit : List.copyOf(used.keySet())) {
      LunNexusState one = used.remove(unit);
      // A null value means that another thread is already closing this unit's nexus.
      if (one != null) {
        try {
          all.add(one.leave());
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

package io.mirrorctl.node.targets;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.scsi.Nexus;
import io.mirrorctl.scsi.ScsiCommand;
import io.mirrorctl.scsi.ScsiTarget;
import io.mirrorctl.scsi.protocol.InitiatorPort;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.time.Instant;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.BooleanSupplier;
import java.util.function.Predicate;
import org.jspecify.annotations.Nullable;

/**
 * A target that this node serves, together with the sessions of its initiators.
 *
 * <p>Threading: any thread, but only one thread at a time changes the record.
 */
final class ServedTarget {
  private static final long SESSION_END_TIMEOUT_NANOS = TimeUnit.SECONDS.toNanos(30);

  private final ScsiTarget scsi;
  private final @Nullable BooleanSupplier isAuthoritative;
  private final SessionJournal journal;
  private final Env env;
  private final List<Session> sessions = new CopyOnWriteArrayList<>();

  /** Guards the fields below, and additions to {@link #sessions}. */
  private final ReentrantLock lock = new ReentrantLock();

  private final Condition sessionEnded = lock.newCondition();
  private volatile TargetRecord record;
  private boolean loginsDisabled;

  /**
   * Creates a target without sessions.
   *
   * @param scsi the SCSI target of the same name
   * @param isAuthoritative see {@link ServedTargets}
   */
  ServedTarget(
      TargetRecord record,
      ScsiTarget scsi,
      @Nullable BooleanSupplier isAuthoritative,
      SessionJournal journal,
      Env env) {
    this.journal = journal;
    this.record = record;
    this.isAuthoritative = isAuthoritative;
    this.scsi = scsi;
    this.env = env;
  }

  TargetRecord record() {
    return record;
  }

  ScsiTarget scsi() {
    return scsi;
  }

  /** Returns the sessions, oldest first. */
  List<Session> sessions() {
    return sessions;
  }

  /** Returns the names of the connected initiators. */
  List<String> initiators() {
    return sessions.stream().map(one -> one.initiator().name()).distinct().toList();
  }

  /**
   * Applies a new target record, and ends the sessions of initiators that the new record does not
   * allow.
   *
   * @return whether those sessions have ended, so that none of their commands can still take effect
   */
  boolean applyRecord(TargetRecord updated) throws IOException {
    lock.lock();
    try {
      record = updated;
      List<Session> denied = sessions.stream().filter(Predicate.not(this::isAllowed)).toList();
      denied.forEach(session -> session.terminate.run());
      return awaitEnd(denied);
    } finally {
      lock.unlock();
    }
  }

  private boolean awaitEnd(List<Session> ending) throws IOException {
    long deadline = env.ticker().read() + SESSION_END_TIMEOUT_NANOS;
    try {
      while (ending.stream().anyMatch(sessions::contains)) {
        long remainingNanos = deadline - env.ticker().read();
        if (remainingNanos <= 0) {
          return false;
        }
        env.await(lock, sessionEnded, remainingNanos);
      }
      return true;
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw (IOException) new InterruptedIOException("interrupted").initCause(e);
    }
  }

  /** Waits until no initiator is connected. */
  void awaitNoSessions() throws IOException {
    lock.lock();
    try {
      while (!awaitEnd(List.copyOf(sessions))) {
        // A disk request is still in flight, and the caller must not continue until it completes.
      }
    } finally {
      lock.unlock();
    }
  }

  private boolean isAllowed(Session session) {
    return record.entryFor(session.initiator().name()).isPresent();
  }

  /** Rejects all further logins. Returns false and changes nothing if an initiator is connected. */
  boolean tryDisableLogins() {
    lock.lock();
    try {
      loginsDisabled = sessions.isEmpty();
      return loginsDisabled;
    } finally {
      lock.unlock();
    }
  }

  /** Ends all sessions as if their connections were lost. Does not wait for them to end. */
  void disconnect() {
    sessions.forEach(session -> session.terminate.run());
  }

  /** Undoes {@link #tryDisableLogins}. */
  void enableLogins() {
    lock.lock();
    try {
      loginsDisabled = false;
    } finally {
      lock.unlock();
    }
  }

  /**
   * Creates a session for an initiator that has logged in.
   *
   * @return empty if the initiator is no longer allowed to connect
   */
  Optional<Nexus> connect(InitiatorPort initiator, int group, Runnable terminate) {
    var session = new Session(scsi.connect(initiator, group), env.wallClock().instant(), terminate);
    if (!admit(session)) {
      session.nexus.close();
      return Optional.empty();
    }
    journal.onLogin(initiator.name());
    return Optional.of(session);
  }

  private boolean admit(Session session) {
    lock.lock();
    try {
      return !loginsDisabled && isAllowed(session) && sessions.add(session);
    } finally {
      lock.unlock();
    }
  }

  /**
   * Returns the sessions as {@code target list} shows them. The caller supplies the node's name.
   */
  List<TargetStatus.Session> sessions(String node) {
    return sessions.stream()
        .map(one ->
            new TargetStatus.Session(
                one.initiator().name(),
                "0x%012x".formatted(one.initiator().isid()),
                node,
                one.since().toString()))
        .toList();
  }

  /**
   * The session of a logged-in initiator, which SCSI calls an I_T nexus. The target lists the
   * session until the session is closed.
   */
  final class Session implements Nexus {
    private final Nexus nexus;
    private final Instant since;
    private final Runnable terminate;
    private final AtomicBoolean endRecorded = new AtomicBoolean();

    private Session(Nexus nexus, Instant since, Runnable terminate) {
      this.nexus = nexus;
      this.since = since;
      this.terminate = terminate;
    }

    Instant since() {
      return since;
    }

    @Override
    public InitiatorPort initiator() {
      return nexus.initiator();
    }

    @Override
    public ScsiCommand accept(long lun, byte[] cdb) {
      ScsiCommand command = nexus.accept(lun, cdb);
      return isAuthoritative == null
          ? command
          : new LeaseGuardedScsiCommand(command, isAuthoritative, terminate);
    }

    @Override
    public Optional<PendingAbort> abortTasks(long lun) {
      return nexus.abortTasks(lun);
    }

    @Override
    public Optional<PendingAbort> reset(long lun) {
      return nexus.reset(lun);
    }

    @Override
    public PendingAbort resetAll() {
      return nexus.resetAll();
    }

    @Override
    public void releaseVolatileState() throws InterruptedException {
      // Only a logout calls this method.
      if (!endRecorded.getAndSet(true)) {
        journal.onLogout(initiator().name());
      }
      nexus.releaseVolatileState();
    }

    @Override
    public CompletableFuture<Void> onNexusLoss() {
      try {
        return nexus.onNexusLoss();
      } finally {
        // The session is unregistered even after an error such as running out of memory.
        unregister();
        if (!endRecorded.getAndSet(true)) {
          journal.onLoss(initiator().name());
        }
      }
    }

    private void unregister() {
      lock.lock();
      try {
        sessions.remove(this);
        sessionEnded.signalAll();
      } finally {
        lock.unlock();
      }
    }
  }
}

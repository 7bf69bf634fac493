package io.mirrorctl.dlm.lock;

import io.mirrorctl.core.env.Background;
import io.mirrorctl.dlm.lock.LockRecord.Entry;
import io.mirrorctl.dlm.lock.LockRecord.State;
import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.dlm.store.StoreException;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;

/** A lock and what this node knows of its resource. */
final class HeldLock implements Lock {
  private final LockspaceMember member;
  private final String resource;
  private final Optional<BlockingCallback> blocking;
  private final Tracked<LockRecord> record;
  private final Watching watching;
  private final KeptGrant kept = new KeptGrant(this);
  private volatile Optional<LockMode> granted = Optional.empty();

  /** What is held whether or not a commit that is under way has been done. */
  private volatile Optional<LockMode> sure = Optional.empty();

  private Optional<LockMode> told = Optional.empty();
  private Optional<Run> run = Optional.empty();
  private final List<CompletableFuture<ValueBlock>> reads = new ArrayList<>();
  private boolean contended;
  private boolean givesBack;
  private boolean unlocking;
  private boolean closed;

  HeldLock(LockspaceMember member, String resource, Optional<BlockingCallback> blocking) {
    this.member = member;
    this.resource = resource;
    this.blocking = blocking;
    String path = member.paths().resource(resource);
    record = new Tracked<>(member, path, LockRecordCodec::decode, LockRecord.NEW);
    watching = new Watching(member, path, this::changed, this::watchIsInPlace);
  }

  @Override
  public String resource() {
    return resource;
  }

  @Override
  public Optional<LockMode> granted() {
    Optional<LockMode> mode = sure;
    if (member.over().isPresent()) {
      return Optional.empty(); // the commit that gives it up gives it to another node
    }
    // asked last: a pause before the question counts
    return hasLease() ? mode : Optional.empty();
  }

  boolean hasLease() {
    return member.standing().hasLease();
  }

  Owner owner() {
    return member.owner();
  }

  long millis() {
    return member.millis();
  }

  /** The mode that was granted last, whatever the lease says, and whatever the node has kept. */
  Optional<LockMode> mode() {
    return granted;
  }

  @Override
  public CompletableFuture<LockOutcome> convert(LockRequest request) {
    Optional<Grant> own = kept.convert(request);
    return own.isPresent()
        ? CompletableFuture.completedFuture(new LockOutcome.Granted(own.get()))
        : member.runs().ask(this, request).thenApply(RunOutcome::last);
  }

  @Override
  public void convert(LockRequest request, Consumer<LockOutcome> done) {
    Background.onSuccess(
        convert(request), outcome -> member.onLoop(() -> member.tell(() -> done.accept(outcome))));
  }

  @Override
  public void cancel() {
    member.onLoop(() -> run.ifPresent(Run::cancel));
  }

  @Override
  public CompletableFuture<ValueBlock> read() {
    if (member.isEnded()) {
      return CompletableFuture.failedFuture(over());
    }
    CompletableFuture<ValueBlock> value = new CompletableFuture<>();
    member.onLoop(() -> {
      if (closed || member.isEnded()) {
        value.completeExceptionally(over());
      } else {
        reads.removeIf(CompletableFuture::isDone);
        reads.add(value);
        record.doubt();
        record.read(() -> value.complete(record.content().value()));
      }
    });
    return value;
  }

  private StoreException over() {
    return new StoreException("lock %s of lockspace %s is over".formatted(resource, member.name()));
  }

  @Override
  public CompletableFuture<LockOutcome> unlock() {
    return unlock(Optional.empty());
  }

  @Override
  public CompletableFuture<LockOutcome> unlock(Bytes value) {
    return unlock(Optional.of(value));
  }

  private CompletableFuture<LockOutcome> unlock(Optional<Bytes> value) {
    Optional<LockOutcome> over = member.over();
    if (over.isPresent()) {
      return CompletableFuture.completedFuture(over.get());
    }
    CompletableFuture<LockOutcome> done = new CompletableFuture<>();
    kept.leave();
    member.onLoop(() -> unlock(value, done));
    return done;
  }

  private void unlock(Optional<Bytes> value, CompletableFuture<LockOutcome> done) {
    if (run.isPresent()) {
      CompletableFuture<RunOutcome> first = run.get().outcome();
      run.get().cancel();
      Background.onSuccess(first, _ -> unlock(value, done));
      return;
    }
    kept.arrived();
    if (closed && !member.isEnded()) {
      done.completeExceptionally(
          new IllegalStateException("lock %s was unlocked".formatted(resource)));
    } else if (value.isPresent()
        && member.over().isEmpty()
        && granted.filter(GrantQueue::isWriting).isEmpty()) {
      done.completeExceptionally(
          new IllegalArgumentException(
              "lock %s holds %s: a value block is written from PW or EX"
                  .formatted(resource, granted)));
    } else {
      unlocking = true;
      sure = Optional.empty();
      Background.onSuccess(
          member
              .runs()
              .begin(List.of(new Run.Work(this, new LockOp.Unlock(value), member.runs().next()))),
          outcome -> done.complete(outcome.last()));
    }
  }

  Tracked<LockRecord> record() {
    return record;
  }

  /** Reads the records of one or more locks at once, then goes on. */
  static void readAll(List<HeldLock> locks, Runnable then) {
    int[] left = {locks.size()};
    for (HeldLock lock : locks) {
      lock.record.read(() -> {
        if (--left[0] == 0) {
          then.run();
        }
      });
    }
  }

  Watching watching() {
    return watching;
  }

  /** What may be done with it without the loop. */
  KeptGrant kept() {
    return kept;
  }

  /** Whether the record shows EX, though the lock was given up. */
  boolean isKept() {
    return granted.filter(LockMode.NL::equals).isPresent() && kept.isIn(record.content());
  }

  /** The record as it would be if nothing had been kept: what the next request goes by. */
  LockRecord givenUp() {
    LockRecord now = record.content();
    return isKept()
        ? GrantQueue.apply(
                now,
                member.owner(),
                member.runs().next(),
                new LockOp.Ask(LockRequest.to(LockMode.NL)),
                member.wallMillis())
            .record()
        : now;
  }

  /** This node's commit changed the record. */
  void wrote(LockRecord next) {
    LockRecord before = record.content();
    record.wrote(next);
    kept.wrote(before, next, record.version());
  }

  /** Whether a commit is under way that writes what is really held. */
  void givesBack(boolean now) {
    givesBack = now;
    restWatch();
  }

  boolean isOf(LockspaceMember other) {
    return member == other;
  }

  boolean isClosed() {
    return closed;
  }

  boolean isBusy() {
    return run.isPresent();
  }

  /** Whether it must be notified when it blocks others. */
  boolean hasBlockingCallback() {
    return blocking.isPresent();
  }

  void begin(Run begun) {
    run = Optional.of(begun);
  }

  /**
   * The mode is held from here on, as far as this node acts: by that request.
   *
   * @return the grant to report
   */
  Grant holds(Grant grant, long request) {
    uses(grant.mode());
    told = Optional.empty();
    restWatch();
    return member.keptLocks().isBegun() ? kept.granted(request, grant, record.version()) : grant;
  }

  /** Nobody waits, and what is granted next is not seen on the loop. */
  void mayBeToldAgain() {
    told = Optional.empty();
  }

  /** The mode is held from here on, the record being as it is. */
  void uses(LockMode mode) {
    granted = Optional.of(mode);
    sure = granted;
  }

  /**
   * Without a blocking callback a watch is of use only while the lock waits, and while it may be
   * waited for: a holder that then reads that others are queued can release in one commit. In PW or
   * EX there is one holder, so that a change wakes no herd.
   */
  private void restWatch() {
    if (blocking.isEmpty() && !isWriting() && !waits() && !kept.isIn(record.content())) {
      watching.drop();
    }
  }

  private boolean isWriting() {
    return granted.filter(GrantQueue::isWriting).isPresent();
  }

  /** Whether others waited when it was last held in PW or EX. */
  boolean isContended() {
    return contended;
  }

  /**
   * A commit is about to change its entry in the record as it is known.
   *
   * @param next what is held then
   */
  void changes(LockMode next) {
    sure = unlocking ? Optional.empty() : granted.map(next::common);
    if (isWriting()) {
      contended = Blocking.by(member.owner(), record.content()).isPresent();
    }
  }

  /** The run that had the lock is over. */
  void finish() {
    run = Optional.empty();
    sure = unlocking ? Optional.empty() : granted;
    restWatch();
    if (record.isFresh()) {
      member.keptLocks().look(this);
    }
  }

  void close() {
    closed = true;
    member.keptLocks().forget(this);
    granted = Optional.empty();
    sure = Optional.empty();
    watching.drop();
    reads.forEach(value -> value.completeExceptionally(over()));
  }

  private void changed() {
    record.changed();
    follow();
  }

  private void watchIsInPlace() {
    if (!isCommitting()) {
      record.doubt();
      follow();
    }
  }

  /** Reads on if something is known to have changed that matters, or sees what is there. */
  void follow() {
    if (isCommitting() || closed) {
      return;
    }
    if (record.isFresh()) {
      look();
    } else if (isCurious()) {
      record.read(this::follow);
    }
  }

  boolean isCommitting() {
    return givesBack || (run.isPresent() && run.get().isCommitting(this));
  }

  private boolean isCurious() {
    boolean mayBlock =
        blocking.isPresent()
            && granted.isPresent()
            && granted.get() != LockMode.NL
            && told.filter(LockMode.EX::equals).isEmpty();
    boolean mayBeWaitedFor = blocking.isEmpty() && isWriting() && watching.isWanted();
    return waits() || mayBlock || mayBeWaitedFor || kept.isIn(record.content());
  }

  private boolean waits() {
    return run.isPresent() && run.get().waitsFor(this);
  }

  /** Changes were not reported, for example because the connection was lost. */
  void seeAgain() {
    record.doubt();
    follow();
  }

  /** Acts upon what the record shows, unless grants are frozen. */
  void look() {
    if (closed || !record.isFresh() || !member.mayTell(record.content())) {
      return;
    }
    run.ifPresent(current -> current.look(this));
    if (!closed) {
      member.keptLocks().look(this);
      if (blocking.isPresent()) {
        tellBlocking();
      }
    }
  }

  private void tellBlocking() {
    Optional<Entry> entry = record.content().of(member.owner());
    if (entry.isEmpty()
        || !(entry.get().state() instanceof State.Granted(LockMode mode))
        || !granted.equals(Optional.of(mode))) {
      return;
    }
    Blocking.by(member.owner(), record.content())
        .map(Blocking.Wanted::mode)
        .filter(wanted -> told.isEmpty() || wanted.compareTo(told.get()) > 0)
        .ifPresent(wanted -> {
          told = Optional.of(wanted);
          member.tell(() -> blocking.get().blocking(wanted));
        });
  }
}

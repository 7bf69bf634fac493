package io.mirrorctl.dlm.lock;

import io.mirrorctl.core.env.Invariant;
import io.mirrorctl.dlm.lock.LockRecord.Entry;
import io.mirrorctl.dlm.lock.LockRecord.State;
import io.mirrorctl.dlm.lock.LockRecord.State.Converting;
import io.mirrorctl.dlm.lock.LockRecord.State.Granted;
import io.mirrorctl.dlm.lock.LockRecord.State.Waiting;
import io.mirrorctl.dlm.store.Bytes;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.function.Function;
import java.util.function.Predicate;

/**
 * The rules by which the Linux distributed lock manager (DLM) grants locks, implemented as
 * functions of a lock record. Each operation also grants all waiting requests that it has
 * unblocked. A resulting record therefore never contains a waiting request that could be granted.
 *
 * <p>Source: {@code _can_be_granted}, {@code conversion_deadlock_detect}, {@code
 * grant_pending_locks} and {@code __dlm_lvb_operations} in Linux's fs/dlm/lock.c. A new request for
 * the null (NL) mode never waits, as if it had the Linux flag {@code DLM_LKF_EXPEDITE}.
 */
final class LockGrantRules {

  /** The outcome of an operation. */
  enum Outcome {
    GRANTED,
    QUEUED,
    BUSY,
    DEADLOCK,
    CANCELLED,
    /** The cancellation had no effect, because the request was no longer queued. */
    NOT_QUEUED,
    RELEASED
  }

  /**
   * The result of an operation: the new record and the outcome for the owner. If nothing changed,
   * {@code record} is the same object that was passed in.
   */
  record Result(LockRecord record, Outcome outcome) {}

  private final LockRecord record;
  private final List<Entry> entries;
  private final long millis;
  private ValueBlock value;

  private LockGrantRules(LockRecord record, long millis) {
    this.record = record;
    this.entries = new ArrayList<>(record.entries());
    this.value = record.value();
    this.millis = millis;
  }

  /**
   * Applies an operation to a lock record. If the record already contains the operation's ID, the
   * operation is not applied again, and its outcome is derived from the record.
   *
   * @param requestId the operation's ID, which increases with every operation of the owner
   * @param millis the wall-clock time, which is recorded for information only
   */
  static Result apply(
      LockRecord record, LockOwner owner, long requestId, LockRecordOperation op, long millis) {
    LockGrantRules queue = new LockGrantRules(record, millis);
    Optional<Entry> before = record.entryOf(owner);
    Outcome outcome =
        switch (op) {
          case LockRecordOperation.Acquire(LockRequest lockRequest) ->
              queue.acquire(owner, before, requestId, lockRequest);
          case LockRecordOperation.Cancel _ -> queue.cancel(before, requestId, Entry::note);
          case LockRecordOperation.Withdraw(Bytes note) ->
              queue.cancel(before, requestId, _ -> note);
          case LockRecordOperation.Unlock(Optional<Bytes> written) -> queue.unlock(before, written);
        };
    return new Result(queue.toRecord(), outcome);
  }

  /**
   * Returns the record without its dead owners. If a dead owner held PW or EX, the value block is
   * marked as invalid.
   */
  static LockRecord purge(LockRecord record, Predicate<LockOwner> dead, long millis) {
    LockGrantRules queue = new LockGrantRules(record, millis);
    for (Entry entry : record.entries()) {
      if (dead.test(entry.owner())) {
        queue.entries.remove(entry);
        if (entry.state().heldMode().filter(LockGrantRules::isWriteMode).isPresent()) {
          queue.value = queue.value.invalid();
        }
      }
    }
    queue.grantPending();
    return queue.toRecord();
  }

  /**
   * Returns whether a conversion between the given modes stores the value block that is supplied
   * with the request. The result follows the conversion table of the Linux DLM.
   */
  static boolean writesValueBlock(LockMode held, LockMode granted) {
    return isWriteMode(held) && !(held == LockMode.PW && granted == LockMode.EX);
  }

  /**
   * Returns whether an owner that holds the given mode is allowed to write the value block when it
   * unlocks.
   */
  static boolean isWriteMode(LockMode held) {
    return held == LockMode.PW || held == LockMode.EX;
  }

  private LockRecord toRecord() {
    boolean same = entries.equals(record.entries()) && value.equals(record.value());
    return same ? record : new LockRecord(record.generation(), value, entries);
  }

  private Outcome acquire(
      LockOwner owner, Optional<Entry> before, long requestId, LockRequest lockRequest) {
    if (before.isPresent() && before.get().request() == requestId) {
      return before.get().state() instanceof Granted ? Outcome.GRANTED : Outcome.QUEUED;
    }
    return before.isPresent()
        ? convert(before.get(), requestId, lockRequest)
        : addRequest(
            new Entry(
                owner, new Waiting(lockRequest.mode()), requestId, millis, lockRequest.note()),
            lockRequest);
  }

  private Outcome addRequest(Entry entry, LockRequest lockRequest) {
    boolean queuesAreEmpty = entries.stream().allMatch(e -> e.state() instanceof Granted);
    LockMode wanted = lockRequest.mode();
    if (wanted == LockMode.NL
        || (queuesAreEmpty && isCompatibleWithOthers(wanted, entry.owner()))) {
      entries.add(entry.withState(new Granted(wanted), millis));
      return Outcome.GRANTED;
    }
    if (lockRequest.noQueue()) {
      return Outcome.BUSY;
    }
    entries.add(entry);
    return Outcome.QUEUED;
  }

  private Outcome convert(Entry before, long requestId, LockRequest lockRequest) {
    Invariant.check(
        before.state() instanceof Granted, "%s has a request in progress: %s", lockRequest, before);
    LockMode held = ((Granted) before.state()).mode();
    LockMode wanted = lockRequest.mode();
    if (isCompatibleWithOthers(wanted, before.owner())
        && !(lockRequest.behind() && isAnyConverting())) {
      Entry after =
          new Entry(before.owner(), new Granted(wanted), requestId, millis, lockRequest.note());
      entries.set(entries.indexOf(before), after);
      if (writesValueBlock(held, wanted)) {
        write(lockRequest.value());
      }
      grantPending();
      return Outcome.GRANTED;
    }
    if (lockRequest.noQueue()) {
      return Outcome.BUSY;
    }
    if (blocksQueuedConversion(held)) {
      return Outcome.DEADLOCK;
    }
    entries.remove(before);
    entries.add(
        new Entry(
            before.owner(), new Converting(held, wanted), requestId, millis, lockRequest.note()));
    return Outcome.QUEUED;
  }

  private Outcome cancel(Optional<Entry> before, long requestId, Function<Entry, Bytes> note) {
    if (before.isEmpty() || before.get().request() == requestId) {
      return Outcome.CANCELLED;
    }
    Entry entry = before.get();
    switch (entry.state()) {
      case Granted _ -> {
        return Outcome.NOT_QUEUED;
      }
      case Converting(LockMode held, LockMode _) ->
          entries.set(
              entries.indexOf(entry),
              new Entry(entry.owner(), new Granted(held), requestId, millis, note.apply(entry)));
      case Waiting _ -> entries.remove(entry);
    }
    grantPending();
    return Outcome.CANCELLED;
  }

  private Outcome unlock(Optional<Entry> before, Optional<Bytes> written) {
    if (before.isPresent()) {
      entries.remove(before.get());
      if (before.get().state().heldMode().filter(LockGrantRules::isWriteMode).isPresent()) {
        write(written);
      }
      grantPending();
    }
    return Outcome.RELEASED;
  }

  private void write(Optional<Bytes> written) {
    written.ifPresent(content -> value = new ValueBlock(content, true));
  }

  /**
   * Returns whether the mode is compatible with the modes that all other owners hold, including
   * owners that are converting.
   */
  private boolean isCompatibleWithOthers(LockMode wanted, LockOwner owner) {
    return entries.stream()
        .filter(entry -> !entry.owner().equals(owner))
        .flatMap(entry -> entry.state().heldMode().stream())
        .allMatch(wanted::isCompatibleWith);
  }

  /**
   * Returns whether the held mode blocks a conversion that another owner has queued. If so, the
   * holder must not queue behind that conversion, because the two owners would deadlock.
   */
  private boolean blocksQueuedConversion(LockMode held) {
    return entries.stream()
        .anyMatch(entry ->
            entry.state() instanceof Converting(LockMode _, LockMode wanted)
                && !wanted.isCompatibleWith(held));
  }

  private boolean isAnyConverting() {
    return entries.stream().anyMatch(entry -> entry.state() instanceof Converting);
  }

  private void grantPending() {
    boolean conversionsAreServed = grantFromFront(Converting.class);
    if (conversionsAreServed) {
      grantFromFront(Waiting.class);
    }
  }

  /** Grants requests from the front of a queue, and returns whether the queue is now empty. */
  private boolean grantFromFront(Class<? extends State> queue) {
    for (int i = 0; i < entries.size(); i++) {
      Entry entry = entries.get(i);
      if (queue.isInstance(entry.state())) {
        LockMode wanted = entry.state().wantedMode().orElseThrow();
        if (!isCompatibleWithOthers(wanted, entry.owner())) {
          return false;
        }
        entries.set(i, entry.withState(new Granted(wanted), millis));
      }
    }
    return true;
  }
}

package io.mirrorctl.dlm.lock;

import io.mirrorctl.dlm.lock.LockRecord.Entry;
import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.dlm.store.Op;
import io.mirrorctl.dlm.store.Versions;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;

/** What one commit is to do for a run: worked out from the records as they are known. */
final class Attempt {
  private final LockspaceMember member;
  private final Map<HeldLock, LockRecord> changed = new LinkedHashMap<>();
  private final Map<HeldLock, Run.Work> lastWork = new LinkedHashMap<>();
  private final List<Grant> grants = new ArrayList<>();

  /** A commit checks its record, so that no refusal comes from what is only remembered. */
  private Optional<HeldLock> refused = Optional.empty();

  private GrantQueue.Outcome last = GrantQueue.Outcome.GRANTED;
  private Bytes noteBefore = Bytes.EMPTY;

  Attempt(LockspaceMember member, List<Run.Work> works) {
    this.member = member;
    for (Run.Work work : works) {
      if (last != GrantQueue.Outcome.GRANTED) {
        break;
      }
      add(work);
    }
    long generation = member.generation();
    changed.replaceAll((_, record) -> record.at(generation));
  }

  private void add(Run.Work work) {
    HeldLock lock = work.lock();
    LockRecord before = changed.containsKey(lock) ? changed.get(lock) : lock.givenUp();
    GrantQueue.Result result = apply(before, work, work.op());
    if (result.outcome() == GrantQueue.Outcome.BUSY && isWorthAsking(before)) {
      noteBefore = before.of(member.owner()).map(Entry::note).orElse(Bytes.EMPTY);
      result = apply(before, work, ((LockOp.Ask) work.op()).waiting());
    }
    last = result.outcome();
    if (!result.record().equals(before)) {
      changed.put(lock, result.record());
      lastWork.put(lock, work);
    }
    switch (last) {
      case GRANTED ->
          grants.add(grant(result.record(), Versions.next(lock.record().version()), member));
      case BUSY, DEADLOCK -> refused = Optional.of(lock);
      default -> {}
    }
  }

  private GrantQueue.Result apply(LockRecord before, Run.Work work, LockOp op) {
    return GrantQueue.apply(before, member.owner(), work.id(), op, member.wallMillis());
  }

  /** Whether nobody waits, and the holder of the lock may have given it up. */
  private boolean isWorthAsking(LockRecord record) {
    return RequestMark.mayBeUnused(record, member.owner())
        && record.entries().stream().allMatch(e -> e.state() instanceof LockRecord.State.Granted);
  }

  /** What the owner reads with a grant that the record shows. */
  static Grant grant(LockRecord record, int version, LockspaceMember member) {
    Owner owner = member.owner();
    LockMode mode = record.of(owner).orElseThrow().state().heldMode().orElseThrow();
    Map<Integer, Bytes> notes = new HashMap<>();
    for (Entry entry : record.entries()) {
      if (!entry.owner().equals(owner) && entry.note().size() > 0) {
        notes.put(entry.owner().slot(), entry.note());
      }
    }
    return new Grant(mode, record.value(), member.generation(), member.number(version), notes);
  }

  List<Grant> grants() {
    return grants;
  }

  /** Outcome of the last work that was tried. */
  GrantQueue.Outcome last() {
    return last;
  }

  /** That of this node before it queued only to know whether the lock is in use. */
  Bytes noteBefore() {
    return noteBefore;
  }

  Iterable<HeldLock> locks() {
    return changed.keySet();
  }

  boolean changes(HeldLock lock) {
    return changed.containsKey(lock);
  }

  /** Whether there is nothing to commit: the records show the outcome already. */
  boolean isDone() {
    return changed.isEmpty() && refused.isEmpty();
  }

  /** Watches that the outcome will need, asked for before the commit so that nothing is missed. */
  void wantWatches() {
    changed.forEach((lock, record) -> {
      LockRecord.State state =
          record
              .of(member.owner())
              .<LockRecord.State>map(Entry::state)
              .orElse(new LockRecord.State.Granted(LockMode.NL));
      boolean queues = state.wantedMode().isPresent();
      boolean mayBlock =
          lock.hasBlockingCallback() && !state.equals(new LockRecord.State.Granted(LockMode.NL));
      boolean mayBeWaitedFor =
          lock.isContended() && state.heldMode().filter(GrantQueue::isWriting).isPresent();
      boolean mayBeKept = record.of(member.owner()).filter(RequestMark::mayBeUnused).isPresent();
      LockMode held = state.heldMode().orElse(LockMode.NL);
      // what is queued may be granted before this node hears of it
      lock.changes(state.wantedMode().map(held::common).orElse(held));
      if (queues || mayBlock || mayBeWaitedFor || mayBeKept) {
        lock.watching().want();
      }
    });
  }

  /** The checks of our standing and of the view, then the records. */
  List<Op> ops() {
    List<Op> ops = new ArrayList<>();
    ops.add(member.standing().check());
    ops.add(member.viewCheck());
    changed.forEach((lock, record) -> ops.add(write(lock.record(), record)));
    refused
        .filter(lock -> !changes(lock))
        .ifPresent(lock -> ops.add(new Op.Check(lock.record().path(), lock.record().version())));
    return ops;
  }

  static Op write(Tracked<LockRecord> tracked, LockRecord record) {
    return tracked.write(LockRecordCodec.encode(record));
  }

  /** The commit was done. */
  void wrote() {
    changed.forEach((lock, record) -> {
      lock.wrote(record);
      member.sweep().wrote(lock.resource(), record, lock.record().version());
    });
  }

  /**
   * Whether the records, read again, show that this was done though its answer was lost. All of it
   * is one commit, so any one record shows it; another commit of this owner cannot have come after
   * it. One of checks alone leaves nothing to see, and is made again.
   */
  boolean isShown() {
    if (lastWork.isEmpty()) {
      return false;
    }
    Map.Entry<HeldLock, Run.Work> one = lastWork.entrySet().iterator().next();
    Optional<Entry> entry = one.getKey().record().content().of(member.owner());
    return switch (one.getValue().op()) {
      case LockOp.Unlock _ -> entry.isEmpty();
      case LockOp.Cancel _, LockOp.Withdraw _ ->
          entry.isEmpty() || entry.get().request() == one.getValue().id();
      case LockOp.Ask _ -> entry.isPresent() && entry.get().request() == one.getValue().id();
    };
  }
}

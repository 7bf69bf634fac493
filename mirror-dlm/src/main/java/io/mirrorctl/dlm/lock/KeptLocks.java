package io.mirrorctl.dlm.lock;

import io.mirrorctl.core.env.Loop;
import io.mirrorctl.dlm.lock.LockRecord.Entry;
import java.util.ArrayList;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;

/**
 * Locks that stay with this node when they are given up, where it was asked to ({@link
 * Lockspace#keepLocks}). Their records go on showing EX, so nobody else can have them; a node that
 * wants one queues, as for any held lock, and this node then writes what it really holds. It does
 * so too when a lock was not taken for a while.
 */
final class KeptLocks {
  /** More are not kept at once: each costs a watch. */
  static final int MOST = 1000;

  private final LockspaceMember member;
  private final Set<HeldLock> kept = new LinkedHashSet<>();
  private final Set<HeldLock> due = new LinkedHashSet<>();
  private Optional<Loop.Timer> timer = Optional.empty();
  private boolean begun;
  private boolean committing;

  KeptLocks(LockspaceMember member) {
    this.member = member;
  }

  void begin() {
    begun = true;
  }

  boolean isBegun() {
    return begun;
  }

  /** Whether what is granted by this request may be kept. */
  boolean mayKeep(HeldLock lock, LockRequest request) {
    Tracked<LockRecord> record = lock.record();
    return begun
        && request.mode() == LockMode.EX
        && lock.kept().wouldBeAgain(record.content(), record.version());
  }

  /** Nothing is taken or given up without the loop until the records are looked at again. */
  void close() {
    kept.forEach(lock -> lock.kept().close());
  }

  void stop() {
    close();
    timer.ifPresent(Loop.Timer::cancel);
    timer = Optional.empty();
    begun = false;
  }

  /** The record of a lock is known anew, or its request is over. */
  void look(HeldLock lock) {
    if (!begun || lock.isCommitting()) {
      return; // what is being written may be that it is not held any more
    }
    KeptGrant grant = lock.kept();
    LockRecord record = lock.record().content();
    if (!grant.isIn(record)) {
      forget(lock);
      return;
    }
    kept.add(lock);
    arm();
    if (record.entries().stream().anyMatch(entry -> entry.state().wantedMode().isPresent())) {
      grant.close();
      if (isAskedFor(record)) {
        giveBack(lock);
      }
      giveBackIfKept(lock);
    } else if (!mayOpen(lock, record)) {
      grant.close();
    } else if (!member.sweep().allKnowOfNumbers()) {
      // a node of the first release takes a kept lock for one in use, and numbers its grants anew
      grant.close();
      member.sweep().makeRoom();
      giveBackIfKept(lock);
    } else if (grant.open(
        member.number(lock.record().version()), member.generation(), record.value())) {
      lock.mayBeToldAgain();
    } else {
      grant.close();
      member.sweep().makeRoom();
    }
  }

  /** The lock is over, or its record shows that it is not kept. */
  void forget(HeldLock lock) {
    lock.kept().close();
    kept.remove(lock);
    due.remove(lock);
  }

  private void giveBackIfKept(HeldLock lock) {
    if (lock.isKept()) {
      giveBack(lock);
    }
  }

  /** Whether somebody waits only to know whether the lock is in use. */
  private static boolean isAskedFor(LockRecord record) {
    return record.entries().stream()
        .anyMatch(entry ->
            entry.state().wantedMode().isPresent() && RequestMark.isDoesNotWait(entry.request()));
  }

  /**
   * A value that was written is never kept back, and never made invalid by the death of a node that
   * has given the lock up; nor is a note missed.
   */
  private boolean mayOpen(HeldLock lock, LockRecord record) {
    boolean plain =
        record.value().content().equals(ValueBlock.ZERO.content())
            && record.entries().stream().map(Entry::note).allMatch(note -> note.size() == 0);
    return begun
        && member.isWorking()
        && plain
        && !lock.isBusy()
        && lock.kept().isAgain()
        && lock.watching().isInPlace()
        && kept.size() <= MOST;
  }

  private void arm() {
    if (timer.isEmpty()) {
      timer = Optional.of(member.loop().after(KeptGrant.SOON, () -> member.guarded(this::rest)));
    }
  }

  /** Gives back what was not used for a while. */
  private void rest() {
    timer = Optional.empty();
    for (HeldLock lock : List.copyOf(kept)) {
      if (!lock.kept().isIn(lock.record().content())) {
        forget(lock);
      } else if (lock.kept().isIdle()) {
        giveBack(lock);
      }
    }
    if (!kept.isEmpty()) {
      arm();
    }
  }

  private void giveBack(HeldLock lock) {
    due.add(lock);
    if (!committing) {
      committing = true;
      member.whenReady(this::commit);
    }
  }

  private void commit() {
    List<Run.Work> works = new ArrayList<>();
    for (HeldLock lock : List.copyOf(due)) {
      if (works.size() < Run.MOST_IN_ONE_COMMIT) {
        due.remove(lock);
        lock.kept().close();
        if (member.isWorking()
            && !lock.isCommitting()
            && lock.kept().isIn(lock.record().content())) {
          LockMode inUse = lock.isKept() ? LockMode.NL : LockMode.EX;
          var ask = new LockOp.Ask(LockRequest.to(inUse));
          works.add(new Run.Work(lock, ask, member.runs().next()));
        }
      }
    }
    if (works.isEmpty()) {
      committing = false;
      return;
    }
    Attempt attempt = new Attempt(member, works);
    works.forEach(work -> work.lock().givesBack(true));
    member.commit(
        attempt.ops(),
        "giving locks back",
        () -> {
          attempt.wrote();
          works.forEach(work -> work.lock().kept().gaveBack());
          over(works);
        },
        refused -> {
          if (refused.index() == 1) {
            member.viewMoved();
          }
          doubt(works);
        },
        () -> doubt(works));
  }

  private void doubt(List<Run.Work> works) {
    works.forEach(work -> work.lock().record().doubt());
    over(works);
  }

  private void over(List<Run.Work> works) {
    committing = false;
    for (Run.Work work : works) {
      work.lock().givesBack(false);
      work.lock().follow();
    }
    due.stream().findFirst().ifPresent(this::giveBack);
  }
}

package io.mirrorctl.dlm.lock;

import io.mirrorctl.core.env.Loop;
import io.mirrorctl.dlm.lock.BinaryRecordReader.MalformedRecordException;
import io.mirrorctl.dlm.store.CommitResult;
import io.mirrorctl.dlm.store.EntryVersionArithmetic;
import io.mirrorctl.dlm.store.StoreEntry;
import io.mirrorctl.dlm.store.StoreOp;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;

/**
 * The component that removes the locks of dead nodes from a lockspace. A purge has three steps.
 * First, a new view is committed that freezes the lockspace, which suspends all lock grants.
 * Second, the lock records that contain dead members are rewritten. Third, the lockspace is thawed.
 * The member that freezes the lockspace performs the remaining steps immediately. Another member
 * takes over the purge if the view stays unchanged for too long. Every step is idempotent.
 */
final class DeadMemberLockPurger {
  private static final int BATCH_SIZE = 32;
  private static final Duration TAKEOVER_DELAY = Duration.ofMillis(500);
  private static final Duration TAKEOVER_DELAY_PER_SLOT = Duration.ofMillis(50);

  /** A placeholder for "no version", which never equals a real version. */
  private static final long NO_VERSION = Long.MIN_VALUE;

  private final DefaultLockspace lockspace;
  private final LockspaceViewTracker viewTracker;
  private Optional<Loop.Timer> timer = Optional.empty();

  /**
   * The version of the lockspace view that this node committed to start a purge. That view suspends
   * all lock grants.
   */
  private long ownFreezeVersion = NO_VERSION;

  /** The version of the lockspace view on which the current freeze or purge is based. */
  private long activeVersion = NO_VERSION;

  DeadMemberLockPurger(DefaultLockspace lockspace, LockspaceViewTracker viewTracker) {
    this.lockspace = lockspace;
    this.viewTracker = viewTracker;
  }

  void stop() {
    timer.ifPresent(Loop.Timer::cancel);
    timer = Optional.empty();
    activeVersion = NO_VERSION;
  }

  /** Performs the next step of the purge, according to the latest view that this node has read. */
  void step() {
    int version = viewTracker.viewEntry().version();
    if (version == CachedStoreEntry.ABSENT || version == activeVersion) {
      return;
    }
    stop();
    LockspaceMembershipRecord view = viewTracker.current();
    Set<Integer> dead = view.deadSlots(lockspace::isGone);
    if (!dead.equals(view.dying())) {
      freeze(view.beginRecovery(dead), version);
    } else if (view.isRecovering()) {
      if (version == ownFreezeVersion) {
        purge(version);
      } else {
        Duration wait = TAKEOVER_DELAY.plus(TAKEOVER_DELAY_PER_SLOT.multipliedBy(lockspace.rank()));
        timer = Optional.of(lockspace.loop().after(wait, () -> takeOverStalledPurge(version)));
      }
    }
  }

  private void takeOverStalledPurge(int version) {
    if (!lockspace.isEnded() && isCurrentVersion(version)) {
      purge(version);
    }
  }

  private boolean isCurrentVersion(int version) {
    return viewTracker.viewEntry().version() == version;
  }

  private void freeze(LockspaceMembershipRecord next, int version) {
    activeVersion = version;
    changeView(version, next, () -> ownFreezeVersion = EntryVersionArithmetic.next(version));
  }

  private void purge(int version) {
    activeVersion = version;
    lockspace.onResult(
        lockspace.store().children(lockspace.paths().locks()),
        names -> purge(version, names.stream().sorted().toList(), 0));
  }

  private void purge(int version, List<String> names, int from) {
    if (!isCurrentVersion(version)) {
      return;
    }
    if (from >= names.size()) {
      thaw(version);
      return;
    }
    int end = Math.min(names.size(), from + BATCH_SIZE);
    lockspace.readAll(
        names.subList(from, end),
        lockspace.paths()::resource,
        reads ->
            rewrite(
                version,
                reads,
                () -> purge(version, names, from),
                () -> purge(version, names, end)));
  }

  private void rewrite(
      int version, Map<String, Optional<StoreEntry>> reads, Runnable retry, Runnable next) {
    if (!isCurrentVersion(version)) {
      return;
    }
    LockspaceMembershipRecord view = viewTracker.current();
    List<StoreOp> ops = new ArrayList<>();
    ops.add(new StoreOp.Check(viewTracker.viewEntry().path(), version));
    for (Map.Entry<String, Optional<StoreEntry>> read : reads.entrySet()) {
      if (read.getValue().isEmpty()) {
        continue; // The record was removed after another member thawed the lockspace.
      }
      StoreEntry entry = read.getValue().get();
      String path = lockspace.paths().resource(read.getKey());
      try {
        LockRecord record = LockRecordCodec.decode(entry.data());
        LockRecord purged = LockGrantRules.purge(record, view::isDying, lockspace.wallMillis());
        LockRecord stamped =
            purged.withGeneration(
                purged.equals(record) ? record.generation() : view.generation() + 1);
        lockspace.cleaner().onRecordWritten(read.getKey(), stamped, entry.version());
        if (!purged.equals(record)) {
          ops.add(new StoreOp.Put(path, LockRecordCodec.encode(stamped), entry.version()));
        }
      } catch (MalformedRecordException e) {
        lockspace.halt("%s: %s".formatted(path, e.getMessage()));
        return;
      }
    }
    if (ops.size() == 1) {
      next.run();
    } else {
      commit(version, ops, next, retry);
    }
  }

  private void thaw(int version) {
    changeView(version, viewTracker.current().finishRecovery(), () -> activeVersion = NO_VERSION);
  }

  private void changeView(int version, LockspaceMembershipRecord next, Runnable done) {
    commit(
        version,
        List.of(
            new StoreOp.Put(
                viewTracker.viewEntry().path(), LockspaceViewCodec.encode(next), version)),
        () -> {
          done.run();
          viewTracker.onCommitted(next);
          viewTracker.processView();
        },
        this::rereadView);
  }

  private void rereadView() {
    activeVersion = NO_VERSION;
    viewTracker.refresh();
  }

  /**
   * Commits the operations. The same commit first checks that this node is still in the cluster.
   *
   * @param ops the operations; the first one must be an operation on the view's entry
   * @param retry runs if the commit's outcome is not known, or if a record has changed since it was
   *     read
   */
  private void commit(int version, List<StoreOp> ops, Runnable done, Runnable retry) {
    List<StoreOp> all = new ArrayList<>();
    all.add(lockspace.standing().check());
    all.addAll(ops);
    lockspace.onResult(
        lockspace.store().commit(all),
        result -> {
          if (!isCurrentVersion(version)) {
            return;
          }
          switch (result) {
            case CommitResult.Committed _ -> done.run();
            case CommitResult.Refused refused when refused.index() == 0 ->
                lockspace.onMembershipRevoked(
                    "a purge of lockspace " + lockspace.name() + " was refused");
            case CommitResult.Refused refused when refused.index() == 1 -> rereadView();
            case CommitResult.Refused _ -> retry.run();
          }
        },
        retry);
  }
}

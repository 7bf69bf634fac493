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
 * The component that purges the locks of dead members. A purge has three steps: freeze the
 * lockspace by committing a new view, rewrite the lock records that contain dead members, and thaw
 * the lockspace. The member that freezes the lockspace performs the remaining steps immediately.
 * Another member takes over the purge if the view stays unchanged for too long. Every step is
 * idempotent.
 */
final class DeadMemberLockPurger {
  private static final int BATCH = 32;
  private static final Duration TAKEOVER_DELAY = Duration.ofMillis(500);
  private static final Duration TAKEOVER_DELAY_PER_SLOT = Duration.ofMillis(50);

  /** A value outside the range of versions. */
  private static final long NONE = Long.MIN_VALUE;

  private final DefaultLockspace member;
  private final LockspaceViewTracker follower;
  private Optional<Loop.Timer> timer = Optional.empty();

  /**
   * The version of the lockspace view in which this node froze lock grants, in order to purge the
   * locks of dead members.
   */
  private long frozenByUs = NONE;

  /** The version of the view for which a freeze or purge is in progress. */
  private long working = NONE;

  DeadMemberLockPurger(DefaultLockspace member, LockspaceViewTracker follower) {
    this.member = member;
    this.follower = follower;
  }

  void stop() {
    timer.ifPresent(Loop.Timer::cancel);
    timer = Optional.empty();
    working = NONE;
  }

  /** Performs the next step of the purge, according to the latest view that this node has read. */
  void step() {
    int version = follower.tracked().version();
    if (version == CachedStoreEntry.ABSENT || version == working) {
      return;
    }
    stop();
    LockspaceMembershipRecord now = follower.now();
    Set<Integer> dead = now.dead(member::isGone);
    if (!dead.equals(now.dying())) {
      freeze(now.recovering(dead), version);
    } else if (now.isRecovering()) {
      if (version == frozenByUs) {
        purge(version);
      } else {
        Duration wait = TAKEOVER_DELAY.plus(TAKEOVER_DELAY_PER_SLOT.multipliedBy(member.rank()));
        timer = Optional.of(member.loop().after(wait, () -> takeOverStalledPurge(version)));
      }
    }
  }

  private void takeOverStalledPurge(int version) {
    if (!member.isEnded() && isCurrentVersion(version)) {
      purge(version);
    }
  }

  private boolean isCurrentVersion(int version) {
    return follower.tracked().version() == version;
  }

  private void freeze(LockspaceMembershipRecord next, int version) {
    working = version;
    changeView(version, next, () -> frozenByUs = EntryVersionArithmetic.next(version));
  }

  private void purge(int version) {
    working = version;
    member.onResult(
        member.store().children(member.paths().locks()),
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
    int end = Math.min(names.size(), from + BATCH);
    member.readAll(
        names.subList(from, end),
        member.paths()::resource,
        reads ->
            rewrite(
                version,
                reads,
                () -> purge(version, names, from),
                () -> purge(version, names, end)));
  }

  private void rewrite(
      int version, Map<String, Optional<StoreEntry>> reads, Runnable again, Runnable next) {
    if (!isCurrentVersion(version)) {
      return;
    }
    LockspaceMembershipRecord now = follower.now();
    List<StoreOp> ops = new ArrayList<>();
    ops.add(new StoreOp.Check(follower.tracked().path(), version));
    for (Map.Entry<String, Optional<StoreEntry>> read : reads.entrySet()) {
      if (read.getValue().isEmpty()) {
        continue; // The record was removed after another member thawed the lockspace.
      }
      StoreEntry entry = read.getValue().get();
      String path = member.paths().resource(read.getKey());
      try {
        LockRecord record = LockRecordCodec.decode(entry.data());
        LockRecord purged = LockGrantRules.purge(record, now::isDying, member.wallMillis());
        LockRecord stamped =
            purged.at(purged.equals(record) ? record.generation() : now.generation() + 1);
        member.sweep().wrote(read.getKey(), stamped, entry.version());
        if (!purged.equals(record)) {
          ops.add(new StoreOp.Put(path, LockRecordCodec.encode(stamped), entry.version()));
        }
      } catch (MalformedRecordException e) {
        member.halt("%s: %s".formatted(path, e.getMessage()));
        return;
      }
    }
    if (ops.size() == 1) {
      next.run();
    } else {
      commit(version, ops, next, again);
    }
  }

  private void thaw(int version) {
    changeView(version, follower.now().recovered(), () -> working = NONE);
  }

  private void changeView(int version, LockspaceMembershipRecord next, Runnable done) {
    commit(
        version,
        List.of(
            new StoreOp.Put(follower.tracked().path(), LockspaceViewCodec.encode(next), version)),
        () -> {
          done.run();
          follower.wrote(next);
          follower.accept();
        },
        this::rereadView);
  }

  private void rereadView() {
    working = NONE;
    follower.refresh();
  }

  /**
   * Commits the operations, after adding a check of this node's membership in front of them.
   *
   * @param ops the operations; the first one must concern the view
   * @param again runs if the commit's outcome is not known, or if a record has changed since it was
   *     read
   */
  private void commit(int version, List<StoreOp> ops, Runnable done, Runnable again) {
    List<StoreOp> all = new ArrayList<>();
    all.add(member.standing().check());
    all.addAll(ops);
    member.onResult(
        member.store().commit(all),
        result -> {
          if (!isCurrentVersion(version)) {
            return;
          }
          switch (result) {
            case CommitResult.Committed _ -> done.run();
            case CommitResult.Refused refused when refused.index() == 0 ->
                member.membershipRevoked("a purge of lockspace " + member.name() + " was refused");
            case CommitResult.Refused refused when refused.index() == 1 -> rereadView();
            case CommitResult.Refused _ -> again.run();
          }
        },
        again);
  }
}

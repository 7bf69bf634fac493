package io.mirrorctl.dlm.lock;

import io.mirrorctl.dlm.store.CommitResult;
import io.mirrorctl.dlm.store.StoreOp;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.function.Consumer;
import java.util.function.Function;

/**
 * An update of a lockspace's view by compare-and-set, which is retried until it succeeds or is no
 * longer needed.
 */
final class LockspaceViewUpdate {
  private final DefaultLockspace member;
  private final LockspaceViewTracker follower;
  private final Function<LockspaceMembershipRecord, Optional<LockspaceMembershipRecord>> change;
  private final Consumer<LockspaceMembershipRecord> done;
  private final List<CachedStoreEntry<LockRecord>> zeroed = new ArrayList<>();

  /**
   * Prepares a change of the view.
   *
   * @param change computes the next view, or returns empty if no change is needed. Returning the
   *     same view also changes nothing, but makes the store confirm that the view is still current
   * @param done called with the resulting view
   */
  LockspaceViewUpdate(
      DefaultLockspace member,
      LockspaceViewTracker follower,
      Function<LockspaceMembershipRecord, Optional<LockspaceMembershipRecord>> change,
      Consumer<LockspaceMembershipRecord> done) {
    this.member = member;
    this.follower = follower;
    this.change = change;
    this.done = done;
  }

  /**
   * Makes this update also reset the value blocks of the given resources. The commit that changes
   * the view also fills these value blocks with zeroes and marks them as valid.
   */
  LockspaceViewUpdate zeroing(Set<String> resources) {
    for (String resource : resources) {
      zeroed.add(
          new CachedStoreEntry<>(
              member, member.paths().resource(resource), LockRecordCodec::decode, LockRecord.NEW));
    }
    return this;
  }

  void start() {
    member.whenReady(() -> read(follower.tracked().version(), 0));
  }

  private void read(int version, int index) {
    if (index == zeroed.size()) {
      member.whenReady(() -> commit(version));
    } else if (zeroed.get(index).isFresh()) {
      read(version, index + 1);
    } else {
      zeroed.get(index).read(() -> read(version, index + 1));
    }
  }

  private void commit(int version) {
    if (!zeroed.isEmpty() && follower.tracked().version() != version) {
      // The view has changed, so the lock records may have been recreated since they were read.
      zeroed.forEach(CachedStoreEntry::invalidate);
      start();
      return;
    }
    LockspaceMembershipRecord now = follower.now();
    Optional<LockspaceMembershipRecord> next = change.apply(now);
    if (next.isEmpty()) {
      done.accept(now);
      follower.accept();
      return;
    }
    boolean stays = next.get().equals(now);
    List<StoreOp> ops = new ArrayList<>();
    ops.add(member.standing().check());
    ops.add(
        stays
            ? member.viewCheck()
            : new StoreOp.Put(
                follower.tracked().path(),
                LockspaceViewCodec.encode(next.get()),
                follower.tracked().version()));
    for (CachedStoreEntry<LockRecord> tracked : zeroed) {
      LockRecord record = tracked.content();
      if (tracked.version() != CachedStoreEntry.ABSENT) {
        ops.add(
            LockCommitPlan.write(
                tracked,
                new LockRecord(next.get().generation(), ValueBlock.ZERO, record.entries())));
      }
    }
    member.commit(
        ops,
        "a change of lockspace " + member.name(),
        () -> committed(next.get(), stays),
        this::refused,
        this::unknown);
  }

  private void committed(LockspaceMembershipRecord next, boolean stays) {
    if (!stays) {
      follower.wrote(next);
    }
    done.accept(next);
    follower.accept();
  }

  private void refused(CommitResult.Refused refused) {
    if (refused.index() == 1) {
      follower.refresh();
    }
    zeroed.forEach(CachedStoreEntry::invalidate);
    start();
  }

  private void unknown() {
    zeroed.forEach(CachedStoreEntry::invalidate);
    follower.refresh();
    start();
  }
}

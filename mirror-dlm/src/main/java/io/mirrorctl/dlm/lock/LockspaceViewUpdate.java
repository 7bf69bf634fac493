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
 * An update of a lockspace's view by compare-and-set. The update is retried until it succeeds or is
 * no longer needed.
 */
final class LockspaceViewUpdate {
  private final DefaultLockspace lockspace;
  private final LockspaceViewTracker viewTracker;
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
      DefaultLockspace lockspace,
      LockspaceViewTracker viewTracker,
      Function<LockspaceMembershipRecord, Optional<LockspaceMembershipRecord>> change,
      Consumer<LockspaceMembershipRecord> done) {
    this.lockspace = lockspace;
    this.viewTracker = viewTracker;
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
              lockspace,
              lockspace.paths().resource(resource),
              LockRecordCodec::decode,
              LockRecord.NEW));
    }
    return this;
  }

  void start() {
    lockspace.whenReady(() -> read(viewTracker.viewEntry().version(), 0));
  }

  private void read(int version, int index) {
    if (index == zeroed.size()) {
      lockspace.whenReady(() -> commit(version));
    } else if (zeroed.get(index).isFresh()) {
      read(version, index + 1);
    } else {
      zeroed.get(index).read(() -> read(version, index + 1));
    }
  }

  private void commit(int version) {
    if (!zeroed.isEmpty() && viewTracker.viewEntry().version() != version) {
      // The view has changed, so the lock records may have been recreated since they were read.
      zeroed.forEach(CachedStoreEntry::invalidate);
      start();
      return;
    }
    LockspaceMembershipRecord current = viewTracker.current();
    Optional<LockspaceMembershipRecord> next = change.apply(current);
    if (next.isEmpty()) {
      done.accept(current);
      viewTracker.processView();
      return;
    }
    boolean unchanged = next.get().equals(current);
    List<StoreOp> ops = new ArrayList<>();
    ops.add(lockspace.standing().check());
    ops.add(
        unchanged
            ? lockspace.viewCheck()
            : new StoreOp.Put(
                viewTracker.viewEntry().path(),
                LockspaceViewCodec.encode(next.get()),
                viewTracker.viewEntry().version()));
    for (CachedStoreEntry<LockRecord> tracked : zeroed) {
      LockRecord record = tracked.content();
      if (tracked.version() != CachedStoreEntry.ABSENT) {
        ops.add(
            LockCommitPlan.writeOp(
                tracked,
                new LockRecord(next.get().generation(), ValueBlock.ZERO, record.entries())));
      }
    }
    lockspace.commit(
        ops,
        "a change of lockspace " + lockspace.name(),
        () -> onCommitted(next.get(), unchanged),
        this::onRefused,
        this::onOutcomeUnknown);
  }

  private void onCommitted(LockspaceMembershipRecord next, boolean unchanged) {
    if (!unchanged) {
      viewTracker.onCommitted(next);
    }
    done.accept(next);
    viewTracker.processView();
  }

  private void onRefused(CommitResult.Refused refused) {
    if (refused.index() == 1) {
      viewTracker.refresh();
    }
    zeroed.forEach(CachedStoreEntry::invalidate);
    start();
  }

  private void onOutcomeUnknown() {
    zeroed.forEach(CachedStoreEntry::invalidate);
    viewTracker.refresh();
    start();
  }
}

package io.mirrorctl.dlm.lock;

import io.mirrorctl.dlm.store.CommitResult;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.StoreEntry;
import io.mirrorctl.dlm.store.StoreOp;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;

/** A store with a planted bug that omits part of the procedure for removing lock records. */
final class FaultyCleanupStore extends ForwardingStore {

  /** The omitted part. */
  enum Bug {
    /** Records are removed unconditionally, even while a node holds or waits for the lock. */
    REMOVED_WHILE_IN_USE,
    /**
     * The view is not changed, so other nodes keep using their cached copies of removed records.
     */
    VIEW_STAYS,
    /** The grant numbers of a re-created record start from the beginning. */
    NUMBERS_BEGIN_ANEW
  }

  private final Bug bug;

  FaultyCleanupStore(Store store, Bug bug) {
    super(store);
    this.bug = bug;
  }

  private static boolean removes(List<StoreOp> ops) {
    return ops.stream()
        .anyMatch(op -> op instanceof StoreOp.Delete && op.path().contains("/locks/"));
  }

  @Override
  public CompletableFuture<CommitResult> commit(List<StoreOp> ops) {
    if (!removes(ops)) {
      return super.commit(ops);
    }
    return switch (bug) {
      case REMOVED_WHILE_IN_USE -> commitIgnoringVersions(ops);
      case VIEW_STAYS ->
          super.commit(
              ops.stream()
                  .map(op ->
                      op instanceof StoreOp.Put(var path, var _, var version)
                              && path.endsWith("/view")
                          ? new StoreOp.Check(path, version)
                          : op)
                  .toList());
      case NUMBERS_BEGIN_ANEW ->
          super.commit(
              ops.stream()
                  .map(op ->
                      op.path().endsWith("/numbers")
                          ? new StoreOp.Check(LockRig.UNCHANGING_PATH, 0)
                          : op)
                  .toList());
    };
  }

  private CompletableFuture<CommitResult> commitIgnoringVersions(List<StoreOp> ops) {
    CompletableFuture<List<StoreOp>> rewritten = CompletableFuture.completedFuture(List.of());
    for (StoreOp op : ops) {
      CompletableFuture<Optional<StoreEntry>> now =
          op instanceof StoreOp.Delete
              ? read(op.path())
              : CompletableFuture.completedFuture(Optional.empty());
      rewritten =
          rewritten.thenCombine(
              now,
              (before, entry) -> {
                List<StoreOp> more = new ArrayList<>(before);
                more.add(
                    entry.isPresent() ? new StoreOp.Delete(op.path(), entry.get().version()) : op);
                return more;
              });
    }
    return rewritten.thenCompose(super::commit);
  }
}

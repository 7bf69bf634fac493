package io.mirrorctl.dlm.lock;

import io.mirrorctl.dlm.lock.BinaryRecordReader.MalformedRecordException;
import io.mirrorctl.dlm.store.CommitResult;
import io.mirrorctl.dlm.store.SessionEvent;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.StoreChangeEvent;
import io.mirrorctl.dlm.store.StoreEntry;
import io.mirrorctl.dlm.store.StoreOp;
import io.mirrorctl.dlm.store.StoreWatch;
import io.mirrorctl.dlm.store.WatchDepth;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;

/** A store that plants a bug by removing one of the lock manager's safeguards. */
final class SafeguardRemovingStore extends ForwardingStore {

  /** The safeguard that is removed. */
  enum Bug {
    /** Lock commits do not check that the view is still the one in which they were computed. */
    NO_VIEW_CHECK,
    /** Commits do not check that their node is still in the cluster. */
    NO_STANDING_CHECK,
    /** Records are written regardless of their version. */
    NO_COMPARE,
    /** Every third change notification is dropped. */
    CHANGES_GET_LOST,
    /** A lost connection is not noticed, so nothing is read again. */
    NO_WORD_OF_RECONNECTION,
    /** A purge leaves value blocks valid. */
    VALUES_STAY_VALID
  }

  private final Bug bug;
  private int changes;

  SafeguardRemovingStore(Store store, Bug bug) {
    super(store);
    this.bug = bug;
  }

  @Override
  public CompletableFuture<CommitResult> commit(List<StoreOp> ops) {
    List<StoreOp> left = new ArrayList<>();
    for (StoreOp op : ops) {
      boolean isView = op.path().endsWith("/view");
      switch (op) {
        case StoreOp.Check _ when bug == Bug.NO_VIEW_CHECK && isView -> left.add(noOp());
        case StoreOp.Check _ when bug == Bug.NO_STANDING_CHECK && !isView -> left.add(noOp());
        case StoreOp.Put put when bug == Bug.VALUES_STAY_VALID && !isView -> left.add(valid(put));
        default -> left.add(op);
      }
    }
    if (bug == Bug.NO_COMPARE) {
      return commitIgnoringVersions(ops);
    }
    return super.commit(left);
  }

  /**
   * Returns an operation that always succeeds, so that the other operations keep their positions.
   */
  private static StoreOp noOp() {
    return new StoreOp.Check(LockRig.UNCHANGING_PATH, 0);
  }

  private static StoreOp valid(StoreOp.Put put) {
    try {
      LockRecord record = LockRecordCodec.decode(put.data());
      ValueBlock value = new ValueBlock(record.value().content(), true);
      return new StoreOp.Put(
          put.path(),
          LockRecordCodec.encode(new LockRecord(record.generation(), value, record.entries())),
          put.version());
    } catch (MalformedRecordException e) {
      throw new AssertionError(e);
    }
  }

  private CompletableFuture<CommitResult> commitIgnoringVersions(List<StoreOp> ops) {
    CompletableFuture<List<StoreOp>> rewritten = CompletableFuture.completedFuture(List.of());
    for (StoreOp op : ops) {
      boolean isRecord = op.path().contains("/locks/");
      rewritten =
          rewritten.thenCombine(
              isRecord && op instanceof StoreOp.Put
                  ? read(op.path())
                  : CompletableFuture.completedFuture(Optional.<StoreEntry>empty()),
              (before, entry) -> {
                List<StoreOp> more = new ArrayList<>(before);
                more.add(
                    op instanceof StoreOp.Put put && entry.isPresent()
                        ? new StoreOp.Put(put.path(), put.data(), entry.get().version())
                        : op);
                return more;
              });
    }
    return rewritten.thenCompose(super::commit);
  }

  @Override
  public CompletableFuture<StoreWatch> watch(
      String path, WatchDepth depth, Consumer<StoreChangeEvent> onChange) {
    return super.watch(
        path,
        depth,
        change -> {
          if (bug != Bug.CHANGES_GET_LOST || ++changes % 3 != 0) {
            onChange.accept(change);
          }
        });
  }

  @Override
  public void onSession(Consumer<SessionEvent> listener) {
    super.onSession(event -> {
      if (bug != Bug.NO_WORD_OF_RECONNECTION || event == SessionEvent.LOST) {
        listener.accept(event);
      }
    });
  }
}

package io.mirrorctl.node.cluster;

import io.mirrorctl.core.env.Await;
import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.dlm.store.CommitResult;
import io.mirrorctl.dlm.store.OutcomeUnknownException;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.StoreEntry;
import io.mirrorctl.dlm.store.StoreOp;
import java.io.IOException;
import java.util.List;
import java.util.Optional;

/**
 * The cluster-wide setting {@code fence: none}, which allows members that nothing fences. It is an
 * empty entry, which nodes of earlier releases never read. All methods block.
 */
record FencingOptOut(Store store) {
  private static final String PATH = "/fence-none";
  private static final String WHAT = "the cluster's setting fence: none";

  boolean isSet() throws IOException {
    return read().isPresent();
  }

  private Optional<StoreEntry> read() throws IOException {
    return Await.response(store.read(PATH), WHAT);
  }

  void set(boolean wanted) throws IOException {
    for (Optional<StoreEntry> entry = read(); entry.isPresent() != wanted; entry = read()) {
      StoreOp change =
          entry.isPresent()
              ? new StoreOp.Delete(PATH, entry.get().version())
              : new StoreOp.Create(PATH, Bytes.EMPTY, StoreOp.Lifetime.PERSISTENT);
      try {
        if (Await.response(store.commit(List.of(change)), WHAT) instanceof CommitResult.Committed) {
          return;
        }
      } catch (IOException e) {
        if (!(e.getCause() instanceof OutcomeUnknownException)) {
          throw e;
        }
      }
    }
  }
}

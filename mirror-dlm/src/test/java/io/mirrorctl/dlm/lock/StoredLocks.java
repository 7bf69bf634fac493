package io.mirrorctl.dlm.lock;

import io.mirrorctl.dlm.store.Store;
import java.util.List;

/** Reads the lock table of the {@code Locks} API without joining its lockspace. */
public final class StoredLocks {
  private StoredLocks() {}

  public static List<LockTable.Resource> read(Store store) {
    return new LockTableReader(store, new LockspaceZnodePaths("locks")).read().join().resources();
  }
}

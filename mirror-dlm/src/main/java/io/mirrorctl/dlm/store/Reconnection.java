package io.mirrorctl.dlm.store;

import io.mirrorctl.core.env.Await;
import java.io.IOException;
import java.util.List;

/** Lets a blocking caller outlast a lost connection, as long as its session survives. */
public final class Reconnection {
  private static final String ACTION = "waiting for ZooKeeper";

  private Reconnection() {}

  /**
   * Runs a task, and starts it again after the session has reconnected if the outcome of one of its
   * commits is unknown. That outcome is final by then, and the task must cope with both. In
   * particular, it must read an entry again before it removes one that others can recreate.
   *
   * @throws IOException if the task fails for another reason, or the session ends
   */
  public static <T> T retry(Store store, Await.Task<T> task) throws IOException {
    while (true) {
      try {
        return task.run();
      } catch (IOException e) {
        if (!OutcomeUnknownException.isCauseOf(e)) {
          throw e;
        }
      }
      await(store);
    }
  }

  /** Waits until the session is connected, and fails if it ends first. */
  public static void await(Store store) throws IOException {
    // Unlike a commit, a read waits for the connection.
    var _ = Await.response(store.children(StorePath.ROOT), ACTION);
  }

  /**
   * Commits until a response arrives. The result can be a refusal that an earlier, successful
   * attempt has caused, so the operations must be harmless if they are repeated.
   *
   * @param what describes the operation, as for {@link Await}
   */
  public static CommitResult commit(Store store, List<StoreOp> ops, String what)
      throws IOException {
    return retry(store, () -> Await.response(store.commit(ops), what));
  }
}

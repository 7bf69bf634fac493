package io.mirrorctl.dlm;

import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.member.ClusterRoster;
import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.dlm.store.CommitResult;
import io.mirrorctl.dlm.store.Reconnection;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.StoreOp;
import io.mirrorctl.dlm.store.StorePath;
import java.io.IOException;
import java.util.List;

/**
 * The protocol by which a process reserves a node number for as long as it keeps its ZooKeeper
 * store open.
 *
 * <p>A process creates an ephemeral znode with a unique name, called a claim, and then lists all
 * claims. If two processes claim the same number, the later process is guaranteed to see both
 * claims. A process that sees a conflicting claim tries another number.
 */
final class NodeNumberReservation {
  /**
   * The highest node number. There are far more numbers than processes, so a random number is
   * usually free.
   */
  static final int MAX_NUMBER = 1024;

  private static final String ACTION = "reserving a node number";

  private NodeNumberReservation() {}

  static int reserve(Store store, Env env) throws IOException {
    while (true) {
      int number = 1 + env.random().nextInt(MAX_NUMBER);
      String prefix = "claim-" + number + "-";
      String name = prefix + env.randomUuid();
      var create = new StoreOp.Create("/" + name, Bytes.EMPTY, StoreOp.Lifetime.EPHEMERAL);
      if (commit(store, create) instanceof CommitResult.Refused refused
          && refused.reason() != CommitResult.Reason.EXISTS) {
        throw new IOException(
            "%s failed (%s); check that no other program deletes the root path"
                .formatted(ACTION, refused.reason()));
      }
      boolean contested =
          Await.uninterruptibly(store.children(StorePath.ROOT), ACTION).stream()
              .anyMatch(other -> other.startsWith(prefix) && !other.equals(name));
      // A dead process has no claim, but keeps its number until its lease has expired.
      if (!contested
          && !Await.uninterruptibly(ClusterRoster.read(store), ACTION).nodes().contains(number)) {
        return number;
      }
      var _ = commit(store, new StoreOp.Delete(create.path(), 0));
    }
  }

  /** The name of a claim is unique, so only an earlier attempt can have made the same change. */
  private static CommitResult commit(Store store, StoreOp change) throws IOException {
    return Await.despiteInterrupts(() -> Reconnection.commit(store, List.of(change), ACTION));
  }
}

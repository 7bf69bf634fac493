package io.mirrorctl.node.daemon.inventory;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Backoff;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.dlm.store.CommitResult;
import io.mirrorctl.dlm.store.Reconnection;
import io.mirrorctl.dlm.store.StoreEntry;
import io.mirrorctl.dlm.store.StoreOp;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.time.Duration;
import java.util.List;
import java.util.Optional;

/**
 * A cluster-wide lock that is an ephemeral ZooKeeper entry. It protects only commits of the session
 * that holds it: the lock passes to another node when that session has ended, and an ended session
 * can commit nothing. Unlike a lockspace, it costs nothing while it is free.
 *
 * <p>Threading: one thread of a node at a time.
 *
 * @param parent the path of a top-level entry, which is created if necessary
 */
record ClusterMutex(Lockspace.Node node, String parent, String name) {
  private static final String ACTION = "locking the records of the volumes";
  private static final Backoff POLLS = new Backoff(Duration.ofMillis(5), Duration.ofMillis(100));

  /** Acquires the lock. After a failure, the lock may be held nevertheless. */
  void acquire(Duration timeout) throws IOException {
    long start = node.env().millis();
    for (Duration pause = POLLS.first();
        !Reconnection.retry(node.store(), this::tryAcquire);
        pause = POLLS.after(pause)) {
      if (node.env().millis() - start >= timeout.toMillis()) {
        throw ArrayException.failed(
            "another node has kept the records of the volumes locked for %d s; check the nodes with mirrorctl status, and try again"
                .formatted(timeout.toSeconds()));
      }
      try {
        node.env().sleep(pause);
      } catch (InterruptedException e) {
        Thread.currentThread().interrupt();
        throw new InterruptedIOException("interrupted while " + ACTION);
      }
    }
  }

  private boolean tryAcquire() throws IOException {
    if (!(commit(new StoreOp.Create(path(), holder(), StoreOp.Lifetime.EPHEMERAL))
        instanceof CommitResult.Refused refused)) {
      return true;
    }
    if (refused.reason() == CommitResult.Reason.NO_ENTRY) {
      var _ = commit(new StoreOp.Create(parent, Bytes.EMPTY, StoreOp.Lifetime.PERSISTENT));
      return false;
    }
    return ownEntry().isPresent();
  }

  /** Releases the lock if this incarnation holds it. After a failure, call this method again. */
  void release() throws IOException {
    boolean _ = Reconnection.retry(node.store(), this::removeOwnEntry);
  }

  private boolean removeOwnEntry() throws IOException {
    Optional<StoreEntry> own = ownEntry();
    return own.isPresent()
        && commit(new StoreOp.Delete(path(), own.get().version()))
            instanceof CommitResult.Committed;
  }

  private Optional<StoreEntry> ownEntry() throws IOException {
    return Await.response(node.store().read(path()), ACTION)
        .filter(entry -> entry.data().equals(holder()));
  }

  private CommitResult commit(StoreOp change) throws IOException {
    return Await.response(node.store().commit(List.of(change)), ACTION);
  }

  private Bytes holder() {
    return Bytes.utf8(Long.toString(node.standing().incarnation()));
  }

  private String path() {
    return parent + "/" + name;
  }
}

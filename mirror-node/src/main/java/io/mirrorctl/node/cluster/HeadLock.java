package io.mirrorctl.node.cluster;

import io.mirrorctl.core.env.Await;
import io.mirrorctl.dlm.cluster.ClusterNode;
import io.mirrorctl.dlm.lock.Lock;
import io.mirrorctl.dlm.lock.LockMode;
import io.mirrorctl.dlm.lock.LockOutcome;
import io.mirrorctl.dlm.lock.LockRequest;
import io.mirrorctl.dlm.lock.Lockspace;
import java.io.IOException;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;

/**
 * The lock that makes one node at a time the <em>head</em> of a cluster, which serves those of its
 * iSCSI targets that have one head. Another node gets it when this one has given it up, or can do
 * no harm any more: it is out of the cluster, its lease is over, and it is fenced where that is
 * required.
 *
 * <p>Threading: any thread; one request at a time.
 */
public final class HeadLock {
  private final ClusterNode node;
  private final Lock lock;

  /**
   * @param node this incarnation
   * @param heads where it meets the other nodes that may have it
   */
  public HeadLock(ClusterNode node, Lockspace heads) {
    this.node = node;
    this.lock = heads.lock("head");
  }

  /** Takes it if nobody has it. */
  public boolean tryTake() throws IOException {
    return isGranted(
        Await.answer(
            lock.convert(LockRequest.to(LockMode.EX).orBusy()), "asking who serves iSCSI"));
  }

  /** Complete with true when this node has it, with false when it will not get it any more. */
  public CompletableFuture<Boolean> take() {
    return lock.convert(LockMode.EX).thenApply(HeadLock::isGranted);
  }

  private static boolean isGranted(LockOutcome outcome) {
    return outcome instanceof LockOutcome.Granted;
  }

  /** Whether no other node can have it at this moment, by this node's own clocks. */
  public boolean isHeld() {
    return left().isPositive();
  }

  /** How long that is so, if nothing more is heard of the cluster. */
  public Duration left() {
    return node.lease();
  }

  /**
   * Lets another node have it; nothing is served any more. Complete when that is done, which may
   * take as long as ZooKeeper is away, or when this incarnation is over.
   */
  public CompletableFuture<LockOutcome> release() {
    return node.ended().isPresent()
        ? CompletableFuture.completedFuture(new LockOutcome.Left())
        : lock.convert(LockMode.NL);
  }
}

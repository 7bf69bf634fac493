package io.mirrorctl.node.daemon.failover;

import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.cluster.ClusterNode;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.failover.FailoverAdmission;
import io.mirrorctl.nbd.failover.FailoverRecord;
import io.mirrorctl.nbd.failover.FailoverReply;
import io.mirrorctl.nbd.failover.FailoverRequest;
import io.mirrorctl.nbd.failover.FailoverService;
import io.mirrorctl.nbd.failover.FailoverView;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.cluster.ClusterMembership;
import io.mirrorctl.node.daemon.arrays.RunningArrayRegistry;
import java.io.Closeable;
import java.util.Collections;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;

/**
 * A node's access to the failover records. Each incarnation of the node starts with a new {@link
 * FailoverCoordinator}, and so waits the full time before it replaces a holder.
 *
 * <p>Threading: thread-safe, and no method blocks.
 */
public final class NodeFailover
    implements FailoverService, ClusterMembership.MembershipListener, Closeable {
  private record Current(ClusterNode node, FailoverCoordinator coordinator) {}

  private final ClusterMembership membership;
  private final FailoverCoordinator.Arrays arrays;
  private final Await.Task<List<String>> earlierNodes;
  private final Env env;

  @GuardedBy("this")
  private Optional<Current> current = Optional.empty();

  /**
   * Creates the access without starting to observe.
   *
   * @param earlierNodes returns the nodes of release 0.6, and may block
   */
  public NodeFailover(
      ClusterMembership membership,
      RunningArrayRegistry arrays,
      Await.Task<List<String>> earlierNodes,
      Env env) {
    this.earlierNodes = earlierNodes;
    this.env = env;
    this.membership = membership;
    this.arrays = new ServedArrays(arrays, env);
  }

  /** Starts to observe the records, unless the node is out of the cluster. */
  public void start() {
    try {
      var _ = coordinator();
    } catch (CommandException _) {
      // The next incarnation starts the observation.
    }
  }

  private synchronized FailoverCoordinator coordinator() throws CommandException {
    ClusterNode node = membership.node();
    if (current.filter(known -> known.node().equals(node)).isEmpty()) {
      close();
      current =
          Optional.of(
              new Current(node, FailoverCoordinator.start(node.lockspaceContext(), arrays)));
    }
    return current.orElseThrow().coordinator();
  }

  /**
   * Returns this node's view of an array's record, without any I/O. The result is empty if the
   * array has never used failover, or if the node is out of the cluster.
   */
  public Optional<FailoverView> view(UUID array) {
    try {
      return coordinator().view(array);
    } catch (CommandException _) {
      return Optional.empty();
    }
  }

  /** Returns the access to the record that the attach lock of an array needs. */
  public FailoverAdmission admission(UUID array) {
    return new FailoverAdmission() {
      @Override
      public CompletableFuture<Optional<FailoverRecord>> confirm() {
        try {
          return coordinator().confirm(array);
        } catch (CommandException e) {
          return CompletableFuture.failedFuture(e);
        }
      }

      @Override
      public boolean isKnownToBeInUse() {
        return view(array).filter(view -> view.record().inUse()).isPresent();
      }
    };
  }

  @Override
  public CompletableFuture<List<FailoverReply>> execute(List<FailoverRequest> requests) {
    if (requests.stream().noneMatch(NodeFailover::needsCurrentRelease)) {
      return coordinate(requests);
    }
    return Await.start(env::ioWhenPossible, earlierNodes)
        .thenCompose(earlier ->
            earlier.isEmpty()
                ? coordinate(requests)
                : CompletableFuture.completedFuture(
                    Collections.nCopies(requests.size(), refusal(earlier))))
        .exceptionally(
            e -> Collections.nCopies(requests.size(), FailoverCoordinator.unavailable(e)));
  }

  private static boolean needsCurrentRelease(FailoverRequest request) {
    return request instanceof FailoverRequest.Configure
        || request instanceof FailoverRequest.CheckRelease
        || (request instanceof FailoverRequest.FromOutside(FailoverRequest inner)
            && needsCurrentRelease(inner));
  }

  private static FailoverReply refusal(List<String> earlier) {
    return new FailoverReply.Refused(
        FailoverReply.Refusal.EARLIER_RELEASE,
        "raw devices, mount units, health commands and changes of the settings need this release on all nodes; first upgrade "
            + String.join(", ", earlier));
  }

  private CompletableFuture<List<FailoverReply>> coordinate(List<FailoverRequest> requests) {
    try {
      return coordinator().execute(requests);
    } catch (CommandException e) {
      return CompletableFuture.completedFuture(
          Collections.nCopies(requests.size(), FailoverCoordinator.unavailable(e)));
    }
  }

  @Override
  public void onHalted(String reason) {}

  @Override
  public void onRejoined(ClusterNode node) {
    start();
  }

  @Override
  public synchronized void close() {
    current.ifPresent(known -> known.coordinator().close());
  }
}

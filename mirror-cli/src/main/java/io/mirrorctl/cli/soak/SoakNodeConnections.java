package io.mirrorctl.cli.soak;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.client.NbdDevice;
import io.mirrorctl.node.answer.ReportedState.OfPeer;
import io.mirrorctl.node.answer.ReportedState.OfSlot;
import io.mirrorctl.node.cluster.ClusterMembers;
import io.mirrorctl.node.daemon.ArrayDetail;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.control.NodeClient;
import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;

/**
 * The connections to a set of test nodes that share an array. This class accesses the nodes through
 * their sockets, as clients do. The nodes are named {@code n1}, {@code n2} and so on, but the
 * methods identify them by an index that starts at 0.
 *
 * <p>Threading: queries may come from any thread.
 */
public abstract class SoakNodeConnections implements AutoCloseable {
  /**
   * A generous timeout. The timeout is so long that only a hung operation exceeds it, even on a
   * busy machine.
   */
  public static final Duration TIMEOUT = Duration.ofMinutes(5);

  private static final Duration POLL_INTERVAL = Duration.ofMillis(100);
  private static final long QUERY_TIMEOUT_SECONDS = 5;

  private final String array;
  private final Env env;

  /** One incarnation of a node, which is one period of the node's membership in the cluster. */
  public record Incarnation(int node, long number) {}

  /** A condition to wait for. */
  @FunctionalInterface
  public interface Condition {
    boolean holds() throws InterruptedException;
  }

  /**
   * Creates an accessor for the nodes that share the given array.
   *
   * @param array the name of the array on all nodes
   */
  protected SoakNodeConnections(String array, Env env) {
    this.array = array;
    this.env = env;
  }

  /** Returns the number of nodes, including dead ones. */
  public abstract int count();

  /** Returns the control socket of a node. */
  protected abstract Path controlSocket(int node);

  /** Returns the Unix socket at which a node exports the array. */
  protected abstract Path nbdSocket(int node);

  @Override
  public abstract void close();

  /** Returns the name of a node in the cluster. */
  public static String name(int node) {
    return "n" + (node + 1);
  }

  final Env env() {
    return env;
  }

  /** Returns the NBD URI of the array at a node. */
  public final String uri(int node) {
    return "nbd+unix:///%s?socket=%s".formatted(array, nbdSocket(node));
  }

  /**
   * Connects to the array through a node. Requests on this connection are not retried, so a request
   * fails if the node does not serve it.
   */
  public final NbdDevice open(int node) throws IOException {
    return NbdDevice.connect(
        NbdUri.parse(uri(node)),
        NbdClientConfig.DEFAULT
            .withRetryLimit(Duration.ZERO)
            .withTimeouts(Duration.ofSeconds(10), TIMEOUT),
        env);
  }

  /**
   * Sends a query to a node. Throws an {@link IOException} if the node is down, is stalled or
   * refuses the query.
   */
  public final <T> T query(int node, NodeRequest<T> request)
      throws IOException, InterruptedException {
    // The query needs a timeout, because a stalled node does not even close its socket.
    var task = new FutureTask<>(() -> new NodeClient(controlSocket(node)).call(request));
    Thread.ofVirtual().start(task);
    try {
      return task.get(QUERY_TIMEOUT_SECONDS, TimeUnit.SECONDS);
    } catch (ExecutionException | TimeoutException e) {
      task.cancel(true);
      throw new IOException("%s does not answer: %s".formatted(name(node), e), e);
    }
  }

  /**
   * Sends a node a request that changes the array or the cluster, and waits for the response
   * without a timeout.
   */
  public final <T> T change(int node, NodeRequest<T> request)
      throws IOException, InterruptedException {
    return new NodeClient(controlSocket(node)).call(request);
  }

  /** Returns the array's details as a node sees them. */
  public final ArrayDetail detail(int node) throws IOException, InterruptedException {
    return query(node, new NodeRequest.Detail(array));
  }

  /**
   * Asks a node for its current incarnation. Returns an empty result if the node is not in the
   * cluster.
   */
  public final Optional<Incarnation> incarnation(int node) throws InterruptedException {
    try {
      ClusterMembers members = query(node, new NodeRequest.Members());
      return members.nodes().stream()
          .filter(member -> member.name().equals(name(node)) && OfPeer.UP.matches(member.state()))
          .map(member -> new Incarnation(node, member.incarnation()))
          .findFirst();
    } catch (IOException e) {
      return Optional.empty();
    }
  }

  /**
   * Returns whether any other node reports that the given incarnation has stopped accessing the
   * array. A node stops accessing the array when it leaves the cluster or abandons the array.
   */
  public final boolean hasLeft(Incarnation incarnation) throws InterruptedException {
    for (int other = 0; other < count(); other++) {
      if (other != incarnation.node && hasLeft(incarnation, other)) {
        return true;
      }
    }
    return false;
  }

  private boolean hasLeft(Incarnation incarnation, int observer) throws InterruptedException {
    try {
      ClusterMembers members = query(observer, new NodeRequest.Members());
      String name = name(incarnation.node);
      if (members.epoch() == 0) {
        return false;
      }
      return members.nodes().stream()
              .noneMatch(member ->
                  member.name().equals(name) && member.incarnation() == incarnation.number)
          || detail(observer).slots().stream().noneMatch(slot -> slot.node().equals(name));
    } catch (IOException e) {
      return false; // The state is unknown.
    }
  }

  /**
   * Returns whether the given node sees {@code count} nodes sharing the array, with no takeover
   * pending. The count includes the reporting node.
   */
  public final boolean seesActiveNodes(int node, int count) throws InterruptedException {
    try {
      List<ArrayDetail.Slot> slots = detail(node).slots();
      return slots.size() == count
          && slots.stream().allMatch(slot -> OfSlot.ACTIVE.matches(slot.state()));
    } catch (IOException e) {
      return false;
    }
  }

  /** Waits until all nodes serve the array and no dead node's slot is waiting for a takeover. */
  public final void awaitAllServing() throws InterruptedException {
    await("all nodes share the array", this::isSharedByAll);
  }

  /**
   * Returns whether every node reports that all nodes share the array. Every node is queried,
   * because a node that was cut off from the cluster can report stale state for a while.
   */
  private boolean isSharedByAll() throws InterruptedException {
    for (int node = 0; node < count(); node++) {
      if (!seesActiveNodes(node, count()) || !isServedBy(node)) {
        return false;
      }
    }
    return true;
  }

  /**
   * Returns whether a client can connect through a node. Checking the node's status is not enough,
   * because the status lists an array shortly before the array accepts connections.
   */
  private boolean isServedBy(int node) {
    try (NbdDevice _ = open(node)) {
      return true;
    } catch (IOException e) {
      return false;
    }
  }

  /** Waits until the given node reports that no data remains to be copied. */
  public final void awaitInSync(int node) throws IOException, InterruptedException {
    change(
        node,
        new NodeRequest.Wait(
            array, NodeRequest.Wait.Until.IN_SYNC, OptionalLong.of(TIMEOUT.toMillis())));
  }

  /**
   * Waits for a condition that must eventually hold.
   *
   * @throws GuaranteeViolation if it does not hold within the timeout
   */
  public final void await(String what, Condition condition) throws InterruptedException {
    long since = env.millis();
    while (!condition.holds()) {
      if (env.millis() - since > TIMEOUT.toMillis()) {
        throw new GuaranteeViolation(
            "timed out after %d s waiting until %s", TIMEOUT.toSeconds(), what);
      }
      env.sleep(POLL_INTERVAL);
    }
  }
}

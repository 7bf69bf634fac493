package io.mirrorctl.cli.soak;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.client.NbdDevice;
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
 * Nodes {@code n1} and so on that share an array, as their clients see them: by the sockets at
 * which they answer. Nodes are numbered from 0 here.
 *
 * <p>Threading: questions may come from any thread.
 */
public abstract class ArrayNodes implements AutoCloseable {
  /** Only what hangs takes so long, however busy the machine is. */
  public static final Duration PATIENCE = Duration.ofMinutes(5);

  private static final Duration LOOK_AGAIN = Duration.ofMillis(100);
  private static final long ANSWER_SECONDS = 5;

  private final String array;
  private final Env env;

  /** One life of a node in the cluster. */
  public record Incarnation(int node, long number) {}

  /** Something to wait for. */
  @FunctionalInterface
  public interface Condition {
    boolean holds() throws InterruptedException;
  }

  /**
   * @param array its name on all nodes
   */
  protected ArrayNodes(String array, Env env) {
    this.array = array;
    this.env = env;
  }

  /** How many nodes there are, dead ones included. */
  public abstract int count();

  /** The control socket of a node. */
  protected abstract Path control(int node);

  /** The Unix socket at which a node offers the array. */
  protected abstract Path nbd(int node);

  @Override
  public abstract void close();

  /** The name of a node in the cluster. */
  public static String name(int node) {
    return "n" + (node + 1);
  }

  final Env env() {
    return env;
  }

  /** The NBD URI of the array at a node. */
  public final String uri(int node) {
    return "nbd+unix:///%s?socket=%s".formatted(array, nbd(node));
  }

  /** Connects to the array through a node; requests that the node does not serve fail. */
  public final NbdDevice open(int node) throws IOException {
    return NbdDevice.connect(
        NbdUri.parse(uri(node)),
        NbdClientConfig.DEFAULT
            .withRetryLimit(Duration.ZERO)
            .withTimeouts(Duration.ofSeconds(10), PATIENCE),
        env);
  }

  /** Asks a node; an {@link IOException} if it is not there, stands still or refuses. */
  public final <T> T ask(int node, NodeRequest<T> request)
      throws IOException, InterruptedException {
    // a node that stands still does not even close its socket
    var asking = new FutureTask<>(() -> new NodeClient(control(node)).ask(request));
    Thread.ofVirtual().start(asking);
    try {
      return asking.get(ANSWER_SECONDS, TimeUnit.SECONDS);
    } catch (ExecutionException | TimeoutException e) {
      asking.cancel(true);
      throw new IOException("%s does not answer: %s".formatted(name(node), e), e);
    }
  }

  /** Has a node change the array or the cluster; takes as long as it takes. */
  public final <T> T change(int node, NodeRequest<T> request)
      throws IOException, InterruptedException {
    return new NodeClient(control(node)).ask(request);
  }

  /** The array as a node sees it. */
  public final ArrayDetail detail(int node) throws IOException, InterruptedException {
    return ask(node, new NodeRequest.Detail(array));
  }

  /** As which incarnation a node is in the cluster, by its own words; empty if it is in none. */
  public final Optional<Incarnation> incarnation(int node) throws InterruptedException {
    try {
      ClusterMembers members = ask(node, new NodeRequest.Members());
      return members.nodes().stream()
          .filter(member -> member.name().equals(name(node)) && member.state().equals("up"))
          .map(member -> new Incarnation(node, member.incarnation()))
          .findFirst();
    } catch (IOException e) {
      return Optional.empty();
    }
  }

  /**
   * Whether another node says that this incarnation does nothing more to the array: it is no member
   * of the cluster any more, or has given the array up.
   */
  public final boolean isOut(Incarnation incarnation) throws InterruptedException {
    for (int other = 0; other < count(); other++) {
      if (other != incarnation.node && isOut(incarnation, other)) {
        return true;
      }
    }
    return false;
  }

  private boolean isOut(Incarnation incarnation, int asked) throws InterruptedException {
    try {
      ClusterMembers members = ask(asked, new NodeRequest.Members());
      String name = name(incarnation.node);
      if (members.epoch() == 0) {
        return false;
      }
      return members.nodes().stream()
              .noneMatch(member ->
                  member.name().equals(name) && member.incarnation() == incarnation.number)
          || detail(asked).slots().stream().noneMatch(slot -> slot.node().equals(name));
    } catch (IOException e) {
      return false; // unknown
    }
  }

  /**
   * Whether a node has the array in use with this many, itself among them, and nobody's bits wait.
   */
  public final boolean sharesWith(int node, int count) throws InterruptedException {
    try {
      List<ArrayDetail.Slot> slots = detail(node).slots();
      return slots.size() == count
          && slots.stream().allMatch(slot -> slot.state().equals("active"));
    } catch (IOException e) {
      return false;
    }
  }

  /** Returns when all nodes serve the array and no dead node's bits wait. */
  public final void awaitAll() throws InterruptedException {
    await("all nodes share the array", this::isSharedByAll);
  }

  /** A node that was cut off may report stale state for a while, but then the others do not. */
  private boolean isSharedByAll() throws InterruptedException {
    for (int node = 0; node < count(); node++) {
      if (!sharesWith(node, count()) || !isServedBy(node)) {
        return false;
      }
    }
    return true;
  }

  /** A node reports an array a moment before clients can connect to it. */
  private boolean isServedBy(int node) {
    try (NbdDevice _ = open(node)) {
      return true;
    } catch (IOException e) {
      return false;
    }
  }

  /** Returns when nothing is left to copy, as this node sees it. */
  public final void awaitInSync(int node) throws IOException, InterruptedException {
    change(
        node,
        new NodeRequest.Wait(
            array, NodeRequest.Wait.Until.IN_SYNC, OptionalLong.of(PATIENCE.toMillis())));
  }

  /**
   * Waits for something that has to come.
   *
   * @throws Violation if it does not
   */
  public final void await(String what, Condition condition) throws InterruptedException {
    long since = env.millis();
    while (!condition.holds()) {
      if (env.millis() - since > PATIENCE.toMillis()) {
        throw new Violation("timed out after %d s waiting until %s", PATIENCE.toSeconds(), what);
      }
      env.sleep(LOOK_AGAIN);
    }
  }
}

package io.mirrorctl.cli.soak;

import io.mirrorctl.cli.soak.SoakNodeConnections.Incarnation;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.random.RandomGenerator.SplittableGenerator;

/**
 * A test client that switches to another node when its requests fail. Before switching, the client
 * waits until the cluster reports that the failed node has left. Until then, the failed node could
 * still execute the client's last requests.
 */
public abstract class FailoverTestClient implements AutoCloseable {
  private static final Duration POLL_INTERVAL = Duration.ofMillis(100);

  /**
   * The delay after connecting to a node before the client starts to check whether the node has
   * left the cluster.
   */
  private static final long MEMBERSHIP_CHECK_DELAY_MILLIS = 5_000;

  /** The nodes to which the client can connect. */
  protected final SoakNodeConnections nodes;

  private final Env env;
  private final String name;
  private final SplittableGenerator random;
  private final CompletableFuture<Void> completion = new CompletableFuture<>();
  private volatile boolean stopped;
  private int nodeLosses;
  private int checks;

  protected FailoverTestClient(SoakNodeConnections nodes, String name, SplittableGenerator random) {
    this.nodes = nodes;
    this.env = nodes.env();
    this.name = name;
    this.random = random;
  }

  /** Starts the client's thread. Must be called only once. */
  protected final void start() {
    Thread.ofPlatform()
        .daemon()
        .name(name)
        .start(() -> {
          try {
            runSessions();
            completion.complete(null);
          } catch (IOException | InterruptedException | RuntimeException | Error e) {
            completion.completeExceptionally(e);
          }
        });
  }

  /** The test client's connection to one incarnation of a node. */
  public interface NodeSession extends AutoCloseable {
    /**
     * Runs the client's workload. Returns false if the node failed, and true if the workload has
     * finished. Closing this connection stops the workload.
     */
    boolean work() throws IOException, InterruptedException;

    /** Stops the client's workload immediately, even though the node is not responding. */
    void abandon();

    @Override
    void close() throws IOException;
  }

  /**
   * Connects to a node.
   *
   * @throws IOException if the node is unavailable
   */
  protected abstract NodeSession connect(int node, SplittableGenerator sessionRandom)
      throws IOException, InterruptedException;

  /**
   * Reads through the given node to verify all data that has been acknowledged so far.
   *
   * @throws IOException if the node fails
   */
  public abstract void check(int node) throws IOException, InterruptedException;

  /** Returns a human-readable summary of the client's work. */
  public abstract String summary();

  private void runSessions() throws IOException, InterruptedException {
    while (!stopped) {
      Optional<Incarnation> host = nodes.incarnation(random.nextInt(nodes.count()));
      if (host.isEmpty()) {
        env.sleep(POLL_INTERVAL);
        continue;
      }
      runSession(host.get());
      checkThroughAnother(host.get().node());
    }
  }

  private void runSession(Incarnation host) throws IOException, InterruptedException {
    NodeSession session;
    try {
      session = connect(host.node(), random.split());
    } catch (IOException e) {
      env.sleep(POLL_INTERVAL); // The node is down, or has not assembled the array yet.
      return;
    }
    try (session) {
      if (!nodes.incarnation(host.node()).equals(Optional.of(host))) {
        // The node's incarnation may have changed while the client was connecting. Nothing has been
        // sent yet.
        return;
      }
      var working = CompletableFuture.supplyAsync(() -> work(session), env.io());
      long since = env.millis();
      boolean hasLeft = false;
      while (!working.isDone() && !hasLeft) {
        env.sleep(POLL_INTERVAL);
        hasLeft = env.millis() - since > MEMBERSHIP_CHECK_DELAY_MILLIS && nodes.hasLeft(host);
      }
      if (hasLeft && !working.isDone()) {
        nodeLosses++;
        session.abandon();
      } else if (!working.join()) {
        nodeLosses++;
        nodes.await(
            "%s is out of the cluster, because it failed the requests of %s".formatted(host, name),
            () -> stopped || nodes.hasLeft(host));
      }
    }
  }

  private static boolean work(NodeSession session) {
    try {
      return session.work();
    } catch (IOException e) {
      return false;
    } catch (InterruptedException e) {
      throw new IllegalStateException(e);
    }
  }

  private void checkThroughAnother(int host) throws InterruptedException {
    int[] candidate = {host};
    nodes.await(
        "%s finds a node to read through".formatted(name),
        () -> {
          candidate[0] = (candidate[0] + 1) % nodes.count();
          return stopped || (candidate[0] != host && tryCheck(candidate[0]));
        });
  }

  private boolean tryCheck(int node) throws InterruptedException {
    try {
      check(node);
      checks++;
      return true;
    } catch (IOException e) {
      return false; // The node is unreachable, or died during the check.
    }
  }

  /**
   * Returns the number of times that the node serving this client failed. Must be called only after
   * the client has stopped.
   */
  public final int nodeLosses() {
    return nodeLosses;
  }

  /**
   * Returns the number of times that the client verified all acknowledged data through another
   * node. Must be called only after the client has stopped.
   */
  public final int checks() {
    return checks;
  }

  /** Returns whether the client has been asked to stop. */
  protected final boolean isStopped() {
    return stopped;
  }

  /** Rethrows the exception that stopped the client, if there is one. */
  public final void rethrowFailure() {
    if (completion.isCompletedExceptionally()) {
      rethrow(completion);
    }
  }

  /** Stops the client and waits until it has finished. */
  public final void stop() throws InterruptedException {
    stopped = true;
    nodes.await(name + " has ended", completion::isDone);
    rethrow(completion);
  }

  static void rethrow(CompletableFuture<Void> completion) {
    try {
      completion.join();
    } catch (CompletionException e) {
      if (e.getCause() instanceof RuntimeException cause) {
        throw cause;
      }
      throw e;
    }
  }

  @Override
  public void close() throws IOException {
    stopped = true;
  }
}

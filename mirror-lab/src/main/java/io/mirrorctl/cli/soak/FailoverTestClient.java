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
 * A test client that moves from node to node. If its requests fail on one node, it waits until the other nodes report that the failed node has left the cluster, and then switches to one of them. Until the failed node has left, it may still execute the client's last requests.
 */
public abstract class FailoverTestClient implements AutoCloseable {
  private static final Duration POLL_INTERVAL = Duration.ofMillis(100);

  /**
   * How long the client stays connected to a node before it starts checking whether the node has
   * left the cluster.
   */
  private static final long LONG_VISIT_MILLIS = 5_000;

  /** The nodes to which the client can connect. */
  protected final SoakNodeConnections nodes;

  private final Env env;
  private final String name;
  private final SplittableGenerator random;
  private final CompletableFuture<Void> ended = new CompletableFuture<>();
  private volatile boolean stopped;
  private int losses;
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
            moveAround();
            ended.complete(null);
          } catch (IOException | InterruptedException | RuntimeException | Error e) {
            ended.completeExceptionally(e);
          }
        });
  }

  /**
   * The test client's connection to one incarnation of a node.
   */
  public interface Visit extends AutoCloseable {
    /**
     * Runs the client's workload. Returns false if the node failed, and true if the work is
     * complete. Closing this connection ends the work.
     */
    boolean work() throws IOException, InterruptedException;

    /** Ends the work immediately, even though the node is not responding. */
    void abandon();

    @Override
    void close() throws IOException;
  }

  /**
   * Connects to a node.
   *
   * @throws IOException if the node is unavailable
   */
  protected abstract Visit visit(int node, SplittableGenerator chance)
      throws IOException, InterruptedException;

  /**
   * Uses the given node to verify all data that has been acknowledged so far.
   *
   * @throws IOException if the node fails
   */
  public abstract void check(int node) throws IOException, InterruptedException;

  /** Returns a human-readable summary of the client's work. */
  public abstract String account();

  private void moveAround() throws IOException, InterruptedException {
    while (!stopped) {
      Optional<Incarnation> host = nodes.incarnation(random.nextInt(nodes.count()));
      if (host.isEmpty()) {
        env.sleep(POLL_INTERVAL);
        continue;
      }
      stayWith(host.get());
      checkThroughAnother(host.get().node());
    }
  }

  private void stayWith(Incarnation host) throws IOException, InterruptedException {
    Visit visit;
    try {
      visit = visit(host.node(), random.split());
    } catch (IOException e) {
      env.sleep(POLL_INTERVAL); // The node is down, or has not assembled the array yet.
      return;
    }
    try (visit) {
      if (!nodes.incarnation(host.node()).equals(Optional.of(host))) {
        // The node's incarnation may have changed while the client was connecting. Nothing has been
        // sent yet.
        return;
      }
      var working = CompletableFuture.supplyAsync(() -> work(visit), env.io());
      long since = env.millis();
      boolean out = false;
      while (!working.isDone() && !out) {
        env.sleep(POLL_INTERVAL);
        out = env.millis() - since > LONG_VISIT_MILLIS && nodes.isOut(host);
      }
      if (out && !working.isDone()) {
        losses++;
        visit.abandon();
      } else if (!working.join()) {
        losses++;
        nodes.await(
            "%s is out of the cluster, because it failed the requests of %s".formatted(host, name),
            () -> stopped || nodes.isOut(host));
      }
    }
  }

  private static boolean work(Visit visit) {
    try {
      return visit.work();
    } catch (IOException e) {
      return false;
    } catch (InterruptedException e) {
      throw new IllegalStateException(e);
    }
  }

  private void checkThroughAnother(int host) throws InterruptedException {
    int[] turn = {host};
    nodes.await(
        "%s finds a node to read through".formatted(name),
        () -> {
          turn[0] = (turn[0] + 1) % nodes.count();
          return stopped || (turn[0] != host && isChecked(turn[0]));
        });
  }

  private boolean isChecked(int node) throws InterruptedException {
    try {
      check(node);
      checks++;
      return true;
    } catch (IOException e) {
      return false; // The node is unreachable, or died during the check.
    }
  }

  /** Returns how often the client lost a node. Must be called only after the client has stopped. */
  public final int losses() {
    return losses;
  }

  /**
   * Returns how often all acknowledged data was verified through another node. Must be called only
   * after the client has stopped.
   */
  public final int checks() {
    return checks;
  }

  /** Returns whether the client has been asked to stop. */
  protected final boolean isStopped() {
    return stopped;
  }

  /** Throws the client's failure, if it has failed. */
  public final void rethrowFailure() {
    if (ended.isCompletedExceptionally()) {
      rethrow(ended);
    }
  }

  /** Stops the client and waits until it has finished. */
  public final void stop() throws InterruptedException {
    stopped = true;
    nodes.await(name + " has ended", ended::isDone);
    rethrow(ended);
  }

  static void rethrow(CompletableFuture<Void> ended) {
    try {
      ended.join();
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

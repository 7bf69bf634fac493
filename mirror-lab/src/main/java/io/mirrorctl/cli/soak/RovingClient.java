package io.mirrorctl.cli.soak;

import io.mirrorctl.cli.soak.ArrayNodes.Incarnation;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.random.RandomGenerator.SplittableGenerator;

/**
 * A client that moves from node to node. It leaves a node that fails it for another one, but only
 * once the others say that the incarnation that served it is out of the cluster: until then its
 * last requests may still be carried out.
 */
public abstract class RovingClient implements AutoCloseable {
  private static final Duration LOOK_AGAIN = Duration.ofMillis(100);

  /** Nobody stays so long while all is well. */
  private static final long LONG_MILLIS = 5_000;

  /** Where it goes. */
  protected final ArrayNodes nodes;

  private final Env env;
  private final String name;
  private final SplittableGenerator random;
  private final CompletableFuture<Void> ended = new CompletableFuture<>();
  private volatile boolean stopped;
  private int losses;
  private int checks;

  protected RovingClient(ArrayNodes nodes, String name, SplittableGenerator random) {
    this.nodes = nodes;
    this.env = nodes.env();
    this.name = name;
    this.random = random;
  }

  /** Begins to move; to be called once. */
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

  /** A connection to a node as this incarnation, or what stands for one. */
  public interface Visit extends AutoCloseable {
    /** Does the client's work; false if the node failed, true if it is done. Ends when closed. */
    boolean work() throws IOException, InterruptedException;

    /** Ends the work at once, although the node does not answer. */
    void abandon();

    @Override
    void close() throws IOException;
  }

  /** Goes to a node; an {@link IOException} if it is not to be had. */
  protected abstract Visit visit(int node, SplittableGenerator chance)
      throws IOException, InterruptedException;

  /** Checks, through a node, what was acknowledged by now; an {@link IOException} if it fails. */
  public abstract void check(int node) throws IOException, InterruptedException;

  /** What it did, for people. */
  public abstract String account();

  private void moveAround() throws IOException, InterruptedException {
    while (!stopped) {
      Optional<Incarnation> host = nodes.incarnation(random.nextInt(nodes.count()));
      if (host.isEmpty()) {
        env.sleep(LOOK_AGAIN);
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
      env.sleep(LOOK_AGAIN); // it has gone, or has not got the array yet
      return;
    }
    try (visit) {
      if (!nodes.incarnation(host.node()).equals(Optional.of(host))) {
        return; // unknown which incarnation this connection belongs to; nothing was sent
      }
      var working = CompletableFuture.supplyAsync(() -> work(visit), env.io());
      long since = env.millis();
      boolean out = false;
      while (!working.isDone() && !out) {
        env.sleep(LOOK_AGAIN);
        out = env.millis() - since > LONG_MILLIS && nodes.isOut(host);
      }
      if (out && !working.isDone()) {
        losses++;
        visit.abandon();
      } else if (!working.join()) {
        losses++;
        nodes.await(
            "%s is out, as it failed the requests of %s".formatted(host, name),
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
      return false; // it is not there, or died meanwhile
    }
  }

  /** How often a node was lost to it; to be asked once it has stopped. */
  public final int losses() {
    return losses;
  }

  /** How often all that was acknowledged was read through another node; to be asked as that. */
  public final int checks() {
    return checks;
  }

  /** Whether it is to end what it does. */
  protected final boolean isStopped() {
    return stopped;
  }

  /** Throws what went wrong, if something did. */
  public final void assertWell() {
    if (ended.isCompletedExceptionally()) {
      rethrow(ended);
    }
  }

  /** Lets it end what it is doing. */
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

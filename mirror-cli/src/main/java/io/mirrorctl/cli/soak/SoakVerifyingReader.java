package io.mirrorctl.cli.soak;

import io.mirrorctl.nbd.client.NbdDevice;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.random.RandomGenerator.SplittableGenerator;

/**
 * A soak test client that reads and verifies all data that the other clients write. It repeatedly
 * connects to a random node.
 */
public final class SoakVerifyingReader {
  private static final int READS_PER_CONNECTION = 200;
  private static final Duration RETRY_DELAY = Duration.ofMillis(50);
  private static final Duration READ_INTERVAL = Duration.ofMillis(5);

  private final SoakNodeConnections nodes;
  private final List<SoakWriteClient> writers;
  private final SplittableGenerator random;
  private final CompletableFuture<Void> completion = new CompletableFuture<>();
  private volatile boolean stopped;

  /** Creates the reader and starts reading. */
  public SoakVerifyingReader(
      SoakNodeConnections nodes, List<SoakWriteClient> writers, SplittableGenerator random) {
    this.nodes = nodes;
    this.writers = List.copyOf(writers);
    this.random = random;
    Thread.ofPlatform()
        .daemon()
        .name("ledger-reader")
        .start(() -> {
          try {
            while (!stopped) {
              readThrough(random.nextInt(nodes.count()));
            }
            completion.complete(null);
          } catch (InterruptedException | RuntimeException | Error e) {
            completion.completeExceptionally(e);
          }
        });
  }

  private void readThrough(int node) throws InterruptedException {
    try (NbdDevice connection = nodes.open(node)) {
      for (int read = 0; read < READS_PER_CONNECTION && !stopped; read++) {
        SoakWriteClient writer = writers.get(random.nextInt(writers.size()));
        int stripes = writer.ledger().blocks() / BlockWriteLedger.STRIPE_BLOCKS;
        int first = random.nextInt(stripes) * BlockWriteLedger.STRIPE_BLOCKS;
        writer.readStripe(connection, first, SoakNodeConnections.name(node));
        nodes.env().sleep(READ_INTERVAL);
      }
    } catch (IOException e) {
      nodes.env().sleep(RETRY_DELAY); // The node is unreachable.
    }
  }

  /** Rethrows the exception that stopped the reader, if there is one. */
  public void rethrowFailure() {
    if (completion.isCompletedExceptionally()) {
      FailoverTestClient.rethrow(completion);
    }
  }

  /** Stops the reader and waits until it has finished. */
  public void stop() throws InterruptedException {
    stopped = true;
    nodes.await("the reader has ended", completion::isDone);
    FailoverTestClient.rethrow(completion);
  }
}

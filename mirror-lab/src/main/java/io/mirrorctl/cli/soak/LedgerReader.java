package io.mirrorctl.cli.soak;

import io.mirrorctl.nbd.client.NbdDevice;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.random.RandomGenerator.SplittableGenerator;

/** Reads what others write, through one node after the other, and judges all it gets. */
public final class LedgerReader {
  private static final int STAY = 200;
  private static final Duration LOOK_AGAIN = Duration.ofMillis(50);
  private static final Duration REST = Duration.ofMillis(5);

  private final ArrayNodes nodes;
  private final List<LedgerClient> writers;
  private final SplittableGenerator random;
  private final CompletableFuture<Void> ended = new CompletableFuture<>();
  private volatile boolean stopped;

  /** Starts to read. */
  public LedgerReader(ArrayNodes nodes, List<LedgerClient> writers, SplittableGenerator random) {
    this.nodes = nodes;
    this.writers = List.copyOf(writers);
    this.random = random;
    Thread.ofPlatform()
        .daemon()
        .name("ledger-reader")
        .start(() -> {
          try {
            while (!stopped) {
              visit(random.nextInt(nodes.count()));
            }
            ended.complete(null);
          } catch (InterruptedException | RuntimeException | Error e) {
            ended.completeExceptionally(e);
          }
        });
  }

  private void visit(int node) throws InterruptedException {
    try (NbdDevice connection = nodes.open(node)) {
      for (int read = 0; read < STAY && !stopped; read++) {
        LedgerClient writer = writers.get(random.nextInt(writers.size()));
        int stripes = writer.ledger().blocks() / BlockLedger.STRIPE_BLOCKS;
        int first = random.nextInt(stripes) * BlockLedger.STRIPE_BLOCKS;
        writer.readStripe(connection, first, ArrayNodes.name(node));
        nodes.env().sleep(REST);
      }
    } catch (IOException e) {
      nodes.env().sleep(LOOK_AGAIN); // the node is away
    }
  }

  /** Throws what it found wrong, if it did. */
  public void assertWell() {
    if (ended.isCompletedExceptionally()) {
      RovingClient.rethrow(ended);
    }
  }

  /** Lets it end what it is doing. */
  public void stop() throws InterruptedException {
    stopped = true;
    nodes.await("the reader has ended", ended::isDone);
    RovingClient.rethrow(ended);
  }
}

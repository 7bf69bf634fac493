package io.mirrorctl.cli.soak;

import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.nbd.client.NbdDevice;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicLong;
import java.util.random.RandomGenerator.SplittableGenerator;

/**
 * A soak test client that writes its blocks from several threads over one connection. It sends plain writes, durable writes and flushes, and records which writes were acknowledged. After disconnecting from a node, the client reads all its blocks through another node.
 */
public final class SoakWriteClient extends FailoverTestClient {
  private static final int THREADS = 4;
  private static final int MAX_WRITE_BLOCKS = 8;
  private static final int MAX_VISIT_MILLIS = 20_000;
  private static final int MAX_PAUSE_MILLIS = 40;

  private final BlockWriteLedger ledger;
  private final AtomicLong writes = new AtomicLong();
  private final AtomicLong reads = new AtomicLong();

  /** Creates the client and starts writing. */
  public SoakWriteClient(
      SoakNodeConnections nodes, String name, BlockWriteLedger ledger, SplittableGenerator random) {
    super(nodes, name, random);
    this.ledger = ledger;
    start();
  }

  BlockWriteLedger ledger() {
    return ledger;
  }

  /** Returns the number of acknowledged writes. */
  public long writes() {
    return writes.get();
  }

  /** Returns the number of stripes that were read and verified. */
  public long reads() {
    return reads.get();
  }

  @Override
  protected Visit visit(int node, SplittableGenerator chance) throws IOException {
    return new Writing(nodes.open(node), chance);
  }

  private final class Writing implements Visit {
    private final NbdDevice connection;
    private final SplittableGenerator chance;
    private final long end;

    /**
     * The pause between two requests, in milliseconds. The pause is zero for a random quarter of
     * the connections.
     */
    private final int restMillis;

    private volatile boolean failed;
    private volatile boolean abandoned;

    Writing(NbdDevice connection, SplittableGenerator chance) {
      this.connection = connection;
      this.chance = chance;
      this.end = nodes.env().millis() + chance.nextInt(MAX_VISIT_MILLIS);
      this.restMillis = chance.nextInt(4) == 0 ? 0 : chance.nextInt(MAX_PAUSE_MILLIS);
    }

    @Override
    public boolean work() {
      List<CompletableFuture<Void>> threads = new ArrayList<>();
      for (int thread = 0; thread < THREADS; thread++) {
        int own = thread;
        SplittableGenerator ownChance = chance.split();
        threads.add(CompletableFuture.runAsync(() -> write(own, ownChance), nodes.env().io()));
      }
      CompletableFuture.allOf(threads.toArray(CompletableFuture[]::new)).join();
      if (abandoned) {
        connection.close();
      }
      return !failed;
    }

    /**
     * Writes random blocks. Each thread writes only its own stripes, so two writes to the same
     * block are never in flight together.
     */
    private void write(int thread, SplittableGenerator ownChance) {
      int stripes = ledger.blocks() / BlockWriteLedger.STRIPE_BLOCKS / THREADS;
      try {
        while (!failed && !abandoned && !isStopped() && nodes.env().millis() < end) {
          int stripe = ownChance.nextInt(stripes) * THREADS + thread;
          int count = 1 + ownChance.nextInt(MAX_WRITE_BLOCKS);
          int first =
              stripe * BlockWriteLedger.STRIPE_BLOCKS
                  + ownChance.nextInt(BlockWriteLedger.STRIPE_BLOCKS - count + 1);
          step(first, count, ownChance.nextInt(20));
          nodes.env().sleep(Duration.ofMillis(restMillis));
        }
      } catch (IOException | InterruptedException e) {
        failed = true;
      }
    }

    private void step(int first, int count, int choice) throws IOException {
      if (choice == 0) {
        connection.flush();
        return;
      }
      BlockWriteLedger.Write write = ledger.write(first, count);
      Set<WriteOption> options = choice < 3 ? WriteOption.ONLY_DURABLE : WriteOption.NONE;
      connection.write(ledger.offset(first), ByteBuffer.wrap(ledger.data(write)), options);
      ledger.acknowledged(write);
      writes.incrementAndGet();
    }

    /**
     * Stops writing, but keeps the connection open until the node has resumed or died. A node that
     * resumes must not execute the requests that are still queued in the socket.
     */
    @Override
    public void abandon() {
      abandoned = true;
    }

    @Override
    public void close() {
      if (!abandoned) {
        connection.close();
      }
    }
  }

  @Override
  public void check(int node) throws IOException {
    try (NbdDevice connection = nodes.open(node)) {
      for (int first = 0; first < ledger.blocks(); first += BlockWriteLedger.STRIPE_BLOCKS) {
        readStripe(connection, first, SoakNodeConnections.name(node));
      }
    }
  }

  /** Reads and verifies one stripe. */
  void readStripe(NbdDevice connection, int first, String through) throws IOException {
    byte[] found = new byte[BlockWriteLedger.STRIPE_BLOCKS * BlockWriteLedger.BLOCK];
    BlockWriteLedger.Floor floor = ledger.floor(first, BlockWriteLedger.STRIPE_BLOCKS);
    connection.read(ledger.offset(first), ByteBuffer.wrap(found));
    ledger.check(floor, found, through);
    reads.incrementAndGet();
  }

  @Override
  public String account() {
    return "%d writes acknowledged, %d stripes read, %d nodes lost"
        .formatted(writes.get(), reads.get(), losses());
  }
}

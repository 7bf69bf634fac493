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
 * A soak test client that writes its blocks from several threads over one connection. It sends
 * plain writes, durable writes and flushes, and records which writes were acknowledged. After
 * disconnecting from a node, the client reads all its blocks through another node.
 */
public final class SoakWriteClient extends FailoverTestClient {
  private static final int THREADS = 4;
  private static final int MAX_WRITE_BLOCKS = 8;
  private static final int MAX_SESSION_MILLIS = 20_000;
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
  protected NodeSession connect(int node, SplittableGenerator sessionRandom) throws IOException {
    return new WriteSession(nodes.open(node), sessionRandom);
  }

  private final class WriteSession implements NodeSession {
    private final NbdDevice connection;
    private final SplittableGenerator sessionRandom;
    private final long deadlineMillis;

    /**
     * The pause between two requests, in milliseconds. A quarter of the connections, chosen at
     * random, have no pause.
     */
    private final int pauseMillis;

    private volatile boolean failed;
    private volatile boolean abandoned;

    WriteSession(NbdDevice connection, SplittableGenerator sessionRandom) {
      this.connection = connection;
      this.sessionRandom = sessionRandom;
      this.deadlineMillis = nodes.env().millis() + sessionRandom.nextInt(MAX_SESSION_MILLIS);
      this.pauseMillis =
          sessionRandom.nextInt(4) == 0 ? 0 : sessionRandom.nextInt(MAX_PAUSE_MILLIS);
    }

    @Override
    public boolean work() {
      List<CompletableFuture<Void>> threads = new ArrayList<>();
      for (int thread = 0; thread < THREADS; thread++) {
        int threadIndex = thread;
        SplittableGenerator threadRandom = sessionRandom.split();
        threads.add(
            CompletableFuture.runAsync(() -> write(threadIndex, threadRandom), nodes.env().io()));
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
    private void write(int thread, SplittableGenerator threadRandom) {
      int stripes = ledger.blocks() / BlockWriteLedger.STRIPE_BLOCKS / THREADS;
      try {
        while (!failed && !abandoned && !isStopped() && nodes.env().millis() < deadlineMillis) {
          int stripe = threadRandom.nextInt(stripes) * THREADS + thread;
          int count = 1 + threadRandom.nextInt(MAX_WRITE_BLOCKS);
          int first =
              stripe * BlockWriteLedger.STRIPE_BLOCKS
                  + threadRandom.nextInt(BlockWriteLedger.STRIPE_BLOCKS - count + 1);
          step(first, count, threadRandom.nextInt(20));
          nodes.env().sleep(Duration.ofMillis(pauseMillis));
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
      BlockWriteLedger.Write write = ledger.beginWrite(first, count);
      Set<WriteOption> options = choice < 3 ? WriteOption.ONLY_DURABLE : WriteOption.NONE;
      connection.write(ledger.offset(first), ByteBuffer.wrap(ledger.data(write)), options);
      ledger.acknowledge(write);
      writes.incrementAndGet();
    }

    /**
     * Stops writing, but keeps the connection open until the unresponsive node has resumed or died.
     * If the node resumes, it must not execute the requests that are still queued in the socket.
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
  void readStripe(NbdDevice connection, int first, String nodeName) throws IOException {
    byte[] found = new byte[BlockWriteLedger.STRIPE_BLOCKS * BlockWriteLedger.BLOCK];
    BlockWriteLedger.Floor floor = ledger.floor(first, BlockWriteLedger.STRIPE_BLOCKS);
    connection.read(ledger.offset(first), ByteBuffer.wrap(found));
    ledger.check(floor, found, nodeName);
    reads.incrementAndGet();
  }

  @Override
  public String summary() {
    return "%d writes acknowledged, %d stripes read, %d nodes lost"
        .formatted(writes.get(), reads.get(), nodeLosses());
  }
}

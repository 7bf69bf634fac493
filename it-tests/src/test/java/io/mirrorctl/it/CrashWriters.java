package io.mirrorctl.it;

import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.SplittableRandom;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executors;

/**
 * Clients that write randomly until their node dies. Several threads on two connections issue
 * overlapping writes, both to a few moving hot spots and across the whole array.
 */
final class CrashWriters implements AutoCloseable {
  private static final int THREADS = 6;
  private static final int HOT_BLOCKS = 96;
  private static final int LONG_BLOCKS = 64;

  private final WriteLedger ledger;
  private final List<RawDisk> connections;
  private final List<CompletableFuture<Void>> threads = new ArrayList<>();
  private volatile int hot;
  private volatile boolean stopped;

  private CrashWriters(List<RawDisk> connections, WriteLedger ledger) {
    this.connections = connections;
    this.ledger = ledger;
  }

  /** Starts NBD clients. */
  static CrashWriters start(ServedArray array, WriteLedger ledger, SplittableRandom random)
      throws IOException {
    return start(CrashClients.NBD.connect(array), ledger, random);
  }

  /** Starts clients that write on two connections and take ownership of them. */
  static CrashWriters start(
      List<RawDisk> connections, WriteLedger ledger, SplittableRandom random) {
    var writers = new CrashWriters(connections, ledger);
    var pool = Executors.newThreadPerTaskExecutor(Thread.ofPlatform().daemon().factory());
    for (int i = 0; i < THREADS; i++) {
      RawDisk connection = writers.connections.get(i % 2);
      SplittableRandom own = random.split();
      writers.threads.add(
          CompletableFuture.runAsync(() -> writers.writeUntilStopped(connection, own), pool));
    }
    return writers;
  }

  private void writeUntilStopped(RawDisk connection, SplittableRandom random) {
    try {
      while (!stopped) {
        step(connection, random);
      }
    } catch (IOException e) {
      // The node was killed, as planned.
    }
  }

  private void step(RawDisk connection, SplittableRandom random) throws IOException {
    int choice = random.nextInt(100);
    if (choice < 12) {
      long since = ledger.beforeFlush();
      assertSuccess(connection.flush());
      ledger.flushed(since);
      return;
    }
    if (choice == 12) {
      hot = random.nextInt(ledger.blocks() - HOT_BLOCKS);
    }
    int length = 1 + random.nextInt(random.nextInt(8) == 0 ? LONG_BLOCKS : 3);
    int first =
        random.nextBoolean()
            ? hot + random.nextInt(HOT_BLOCKS - length + 1)
            : random.nextInt(ledger.blocks() - length + 1);
    if (choice < 18) {
      WriteLedger.Write zero = ledger.zero(first, length);
      assertSuccess(connection.writeZeroes(zero.offset(), zero.length()));
      ledger.completed(zero, false);
    } else {
      boolean durable = choice < 35;
      WriteLedger.Write write = ledger.write(first, length);
      assertSuccess(connection.write(write.offset(), write.data(), durable));
      ledger.completed(write, durable);
    }
  }

  private static void assertSuccess(int error) {
    if (error != 0) {
      throw new AssertionError("the node answered with error " + error);
    }
  }

  /**
   * Waits until all writers have noticed that the node is dead. Fails if a writer encountered any
   * other error.
   */
  void join() {
    threads.forEach(CompletableFuture::join);
  }

  /** Lets the requests in flight complete, and starts no new ones. */
  void stop() {
    stopped = true;
    join();
  }

  @Override
  public void close() throws IOException {
    stopped = true;
    for (RawDisk connection : connections) {
      connection.close();
    }
  }
}

package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.it.MultiHeadFixture.Lun;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.SplittableRandom;
import java.util.concurrent.CompletableFuture;

/**
 * Three initiators that use a LUN through both heads concurrently. One writes through the master,
 * one writes through the first head, and one reads through the second. Each fails over if its path
 * is lost.
 */
final class SharedLun implements AutoCloseable {
  private static final String INITIATOR = "iqn.2026-01.com.example:host";
  private static final int MAX_BLOCKS = 16;

  private final Lun lun;
  private final List<MultipathDisk> writerDisks;
  private final MultipathDisk readerDisk;
  private final WriteLedger ledger;
  private final RequestPacer pacer =
      new RequestPacer(Duration.ofMillis(20), Duration.ofMillis(400));
  private CrashWriters writers;
  private CompletableFuture<Void> reader;
  private volatile boolean stopped;

  /** A disk that pauses its caller after each request. */
  private final class ThrottledDisk implements RawDisk {
    private final RawDisk disk;

    ThrottledDisk(RawDisk disk) {
      this.disk = disk;
    }

    private int pauseAfter(int result) throws IOException {
      pacer.pause();
      return result;
    }

    @Override
    public long size() {
      return disk.size();
    }

    @Override
    public int read(long offset, byte[] into) throws IOException {
      return pauseAfter(disk.read(offset, into));
    }

    @Override
    public int write(long offset, byte[] data, boolean durable) throws IOException {
      return pauseAfter(disk.write(offset, data, durable));
    }

    @Override
    public int writeZeroes(long offset, int length) throws IOException {
      return pauseAfter(disk.writeZeroes(offset, length));
    }

    @Override
    public int flush() throws IOException {
      return pauseAfter(disk.flush());
    }

    @Override
    public void close() throws IOException {
      disk.close();
    }
  }

  private SharedLun(Lun lun, List<MultipathDisk> writerDisks, MultipathDisk readerDisk) {
    this.lun = lun;
    this.writerDisks = writerDisks;
    this.readerDisk = readerDisk;
    this.ledger = new WriteLedger(readerDisk.size());
  }

  static SharedLun connect(MultiHeadFixture heads, Lun lun) throws IOException {
    String target = lun.target();
    return new SharedLun(
        lun,
        List.of(
            MultipathDisk.connect(heads.portals(0), target, INITIATOR + 0, 0x10),
            MultipathDisk.connectInOrder(heads.portals(0), target, INITIATOR + 1, 0x20)),
        MultipathDisk.connectInOrder(heads.portals(1), target, INITIATOR + 2, 0x30));
  }

  void start(SplittableRandom random) {
    stopped = false;
    speedUp();
    writers =
        CrashWriters.start(
            writerDisks.stream().<RawDisk>map(ThrottledDisk::new).toList(), ledger, random.split());
    SplittableRandom own = random.split();
    reader = new CompletableFuture<>();
    Thread.ofPlatform()
        .daemon()
        .start(() -> {
          try {
            while (!stopped) {
              read(own);
            }
            reader.complete(null);
          } catch (IOException | AssertionError e) {
            reader.completeExceptionally(e);
          }
        });
  }

  /** Raises the request rate, so that the next fault coincides with many requests. */
  void speedUp() {
    pacer.speedUp();
  }

  private void read(SplittableRandom random) throws IOException {
    byte[] data = new byte[(1 + random.nextInt(MAX_BLOCKS)) * WriteLedger.BLOCK];
    int first = random.nextInt(ledger.blocks() - MAX_BLOCKS);
    long since = ledger.beforeRead();
    assertThat(new ThrottledDisk(readerDisk).read((long) first * WriteLedger.BLOCK, data)).isZero();
    assertThat(ledger.readViolations(since, first, data)).as("read from %s", lun.array()).isEmpty();
  }

  /** Waits until ten more writes are acknowledged as durable, or the reader fails. */
  void awaitWrites() {
    long before = ledger.durableWrites();
    await("writes to " + lun.array())
        .atMost(TestTimeout.AFTER)
        .until(() -> reader.isCompletedExceptionally() || ledger.durableWrites() >= before + 10);
  }

  /** Waits for the requests in flight, and verifies the data through two initiators. */
  void stopAndCheck() throws IOException {
    stopped = true;
    writers.stop();
    reader.join();
    long since = ledger.beforeFlush();
    assertThat(writerDisks.getFirst().flush()).isZero();
    ledger.flushed(since);
    long[] found = CrashRounds.contents(readerDisk);
    assertThat(ledger.violations(found)).as("broken promises in %s", lun.array()).isEmpty();
    assertThat(CrashRounds.contents(writerDisks.getFirst())).isEqualTo(found);
    ledger.resetBaseline(found);
  }

  @Override
  public void close() {
    stopped = true;
    writerDisks.forEach(MultipathDisk::close);
    readerDisk.close();
  }
}

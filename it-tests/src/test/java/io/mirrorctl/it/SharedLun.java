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
 * Three initiators that use a LUN through both heads concurrently. One writes through the master, one writes through the first head, and one reads through the second. Each fails over if its path is lost.
 */
final class SharedLun implements AutoCloseable {
  private static final String INITIATOR = "iqn.2026-01.com.example:host";
  private static final int MAX_BLOCKS = 16;

  private final Lun lun;
  private final List<MultipathDisk> writing;
  private final MultipathDisk reading;
  private final WriteLedger ledger;
  private final SyncRateLimiter pace =
      new SyncRateLimiter(Duration.ofMillis(20), Duration.ofMillis(400));
  private CrashWriters writers;
  private CompletableFuture<Void> reader;
  private volatile boolean stopped;

  /** A disk that pauses its caller after each request. */
  private final class ThrottledDisk implements RawDisk {
    private final RawDisk disk;

    ThrottledDisk(RawDisk disk) {
      this.disk = disk;
    }

    private int think(int result) throws IOException {
      pace.rest();
      return result;
    }

    @Override
    public long size() {
      return disk.size();
    }

    @Override
    public int read(long offset, byte[] into) throws IOException {
      return think(disk.read(offset, into));
    }

    @Override
    public int write(long offset, byte[] data, boolean durable) throws IOException {
      return think(disk.write(offset, data, durable));
    }

    @Override
    public int writeZeroes(long offset, int length) throws IOException {
      return think(disk.writeZeroes(offset, length));
    }

    @Override
    public int flush() throws IOException {
      return think(disk.flush());
    }

    @Override
    public void close() throws IOException {
      disk.close();
    }
  }

  private SharedLun(Lun lun, List<MultipathDisk> writing, MultipathDisk reading) {
    this.lun = lun;
    this.writing = writing;
    this.reading = reading;
    this.ledger = new WriteLedger(reading.size());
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
    hurry();
    writers =
        CrashWriters.start(
            writing.stream().<RawDisk>map(ThrottledDisk::new).toList(), ledger, random.split());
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
  void hurry() {
    pace.hurry();
  }

  private void read(SplittableRandom random) throws IOException {
    byte[] data = new byte[(1 + random.nextInt(MAX_BLOCKS)) * WriteLedger.BLOCK];
    int first = random.nextInt(ledger.blocks() - MAX_BLOCKS);
    long since = ledger.reading();
    assertThat(new ThrottledDisk(reading).read((long) first * WriteLedger.BLOCK, data)).isZero();
    assertThat(ledger.misread(since, first, data)).as("read from %s", lun.array()).isEmpty();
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
    long since = ledger.flushing();
    assertThat(writing.getFirst().flush()).isZero();
    ledger.flushed(since);
    long[] found = CrashRounds.contents(reading);
    assertThat(ledger.violations(found)).as("broken promises in %s", lun.array()).isEmpty();
    assertThat(CrashRounds.contents(writing.getFirst())).isEqualTo(found);
    ledger.settle(found);
  }

  @Override
  public void close() {
    stopped = true;
    writing.forEach(MultipathDisk::close);
    reading.close();
  }
}

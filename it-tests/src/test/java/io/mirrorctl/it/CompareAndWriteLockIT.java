package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.node.targets.IscsiTargetMultipathMode;
import io.mirrorctl.tiers.Repetition;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executors;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/**
 * Tests four initiators on two heads that increment a counter block with COMPARE AND WRITE, as VMFS
 * does to take its locks, while a head is killed.
 */
@Tag("slow")
class CompareAndWriteLockIT {
  private static final String INITIATOR = "iqn.2026-01.com.example:host";
  private static final int COUNTERS = 4;

  @TempDir Path directory;

  @Test
  void fourInitiatorsCountExactlyWhileAHeadIsKilled() throws Exception {
    count(40);
  }

  @Repetition(of = "fourInitiatorsCountExactlyWhileAHeadIsKilled")
  @Test
  void fourInitiatorsCountFourHundredTimes() throws Exception {
    count(100);
  }

  @Tag("nightly")
  @Test
  void fourInitiatorsCountTenThousandTimes() throws Exception {
    count(2500);
  }

  /** An initiator that increments the counter block concurrently with others. */
  private record Counter(MultipathDisk disk, int number) {
    private static final int BLOCK = 512;

    /**
     * Increments the counter the given number of times. The block contains the total, followed by
     * each initiator's share of it.
     */
    void count(int times) throws IOException {
      for (long own = 1; own <= times; own++) {
        boolean done = false;
        while (!done) {
          byte[] now = read();
          ByteBuffer next = ByteBuffer.wrap(now.clone());
          next.putLong(0, next.getLong(0) + 1).putLong(at(), own);
          done =
              ByteBuffer.wrap(now).getLong(at()) == own // The response was lost.
                  || disk.compareAndWrite(0, now, next.array());
        }
      }
    }

    void countAll(int times) {
      try {
        count(times);
      } catch (IOException e) {
        throw new UncheckedIOException(e);
      }
    }

    long total() throws IOException {
      return ByteBuffer.wrap(read()).getLong(0);
    }

    private int at() {
      return Long.BYTES * (1 + number);
    }

    private byte[] read() throws IOException {
      byte[] block = new byte[BLOCK];
      assertThat(disk.read(0, block)).isZero();
      return block;
    }
  }

  /** Runs the count both on a coherent array and through the master alone. */
  private void count(int times) throws Exception {
    List<IscsiTargetMultipathMode> modes =
        List.of(IscsiTargetMultipathMode.BALANCED, IscsiTargetMultipathMode.PROXY);
    var counters = new ArrayList<Counter>();
    try (MultiHeadFixture heads = MultiHeadFixture.start(directory, modes);
        var pool = Executors.newThreadPerTaskExecutor(Thread.ofPlatform().daemon().factory())) {
      for (MultiHeadFixture.Lun lun : heads.luns()) {
        for (int i = 0; i < COUNTERS; i++) {
          List<String> portals = heads.portals(i % 2);
          counters.add(
              new Counter(
                  MultipathDisk.connectInOrder(portals, lun.target(), INITIATOR + i, 0x10), i));
        }
      }
      List<CompletableFuture<Void>> all =
          counters.stream()
              .map(counter -> CompletableFuture.runAsync(() -> counter.countAll(times), pool))
              .toList();
      List<Counter> observers = List.of(counters.get(0), counters.get(COUNTERS));
      for (Counter observer : observers) {
        await().atMost(TestTimeout.AFTER).until(() -> observer.total() > times);
      }
      heads.head(1).node().kill();
      all.forEach(CompletableFuture::join);
      for (Counter observer : observers) {
        assertThat(observer.total()).isEqualTo((long) COUNTERS * times);
      }
    } finally {
      counters.forEach(counter -> counter.disk().close());
    }
  }
}

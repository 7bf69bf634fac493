package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.it.LibiscsiSession.Response;
import io.mirrorctl.it.MultiHeadFixture.Lun;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicLong;

/**
 * A fixture in which several initiators share a reservation on a LUN and write through both heads
 * until another initiator preempts them. They are unaware of the preemption and keep writing.
 */
final class ReservedLun implements AutoCloseable {
  private static final String INITIATOR = "iqn.2026-01.com.example:host";
  private static final int BLOCK = 4096;
  private static final int BLOCKS = 16;
  private static final int TASK_ABORTED = 0x40;

  private static final int RESERVE = 1;
  private static final int CLEAR = 3;
  private static final int PREEMPT = 4;
  private static final int REGISTER = 6;

  private static final int READ_KEYS = 0;
  private static final int READ_RESERVATION = 1;

  /** Reservation keys. Each initiator writes its own key as data. */
  private static final int SURVIVOR = 1;

  private static final int VICTIM = 2;

  private final Lun lun;
  private final MultipathDisk survivor;
  private final List<Victim> victims = new ArrayList<>();

  /** An initiator that keeps writing regardless of the responses. */
  private static final class Victim {
    private final MultipathDisk disk;
    private final RequestPacer pacer =
        new RequestPacer(Duration.ofMillis(2), Duration.ofMillis(50));
    private final AtomicLong written = new AtomicLong();
    private final AtomicLong refused = new AtomicLong();
    private CompletableFuture<Void> completion = CompletableFuture.completedFuture(null);
    private volatile boolean stopped;

    private Victim(MultipathDisk disk) {
      this.disk = disk;
    }

    private void start() {
      stopped = false;
      completion = new CompletableFuture<>();
      Thread.ofPlatform()
          .daemon()
          .start(() -> {
            try {
              for (int block = 0; !stopped; block = (block + 1) % BLOCKS) {
                write(block);
              }
              completion.complete(null);
            } catch (IOException | AssertionError e) {
              completion.completeExceptionally(e);
            }
          });
    }

    private void write(int block) throws IOException {
      int status = disk.write((long) block * BLOCK, filled(1, VICTIM)).status();
      assertThat(status).isIn(RawIscsi.GOOD, RawIscsi.RESERVATION_CONFLICT, TASK_ABORTED);
      (status == RawIscsi.GOOD ? written : refused).incrementAndGet();
      pacer.pause();
    }

    /** Waits until several more writes have ended with the outcome that this counter tracks. */
    private void awaitMore(AtomicLong count) {
      pacer.speedUp();
      long before = count.get();
      await()
          .atMost(TestTimeout.AFTER)
          .until(() -> completion.isCompletedExceptionally() || count.get() >= before + 10);
    }
  }

  private ReservedLun(Lun lun, MultipathDisk survivor) {
    this.lun = lun;
    this.survivor = survivor;
  }

  static ReservedLun connect(MultiHeadFixture heads, Lun lun) throws IOException {
    String target = lun.target();
    var all =
        new ReservedLun(lun, MultipathDisk.connect(heads.portals(0), target, INITIATOR, 0x10));
    for (int head = 0; head < 2; head++) {
      all.victims.add(
          new Victim(
              MultipathDisk.connectInOrder(
                  heads.portals(head), target, INITIATOR + head, 0x20 + 0x10 * head)));
    }
    return all;
  }

  private static byte[] filled(int blocks, int with) {
    byte[] data = new byte[blocks * BLOCK];
    Arrays.fill(data, (byte) with);
    return data;
  }

  /**
   * Returns a PERSISTENT RESERVE OUT CDB for a reservation type that allows registered initiators
   * to write.
   */
  private static String out(int action) {
    return "5f %02x 05 0000 00000018 00".formatted(action);
  }

  private static byte[] keys(long own, long other) {
    return ByteBuffer.allocate(24).putLong(own).putLong(other).array();
  }

  /**
   * Returns whether a change was rejected. The retry of a change that succeeded but whose response
   * was lost is also rejected.
   */
  private static boolean isRefused(Response answer) {
    assertThat(answer.status())
        .as(answer.sense())
        .isIn(RawIscsi.GOOD, RawIscsi.RESERVATION_CONFLICT);
    return answer.status() == RawIscsi.RESERVATION_CONFLICT;
  }

  /** Registers all initiators. Both heads must be up. */
  void reserve() throws IOException {
    survivor.commandOnEachPath(out(REGISTER), keys(0, SURVIVOR));
    if (isRefused(survivor.command(out(CLEAR), keys(SURVIVOR, 0), 0))) {
      assertThat(keys(READ_KEYS)).isEmpty();
    }
    survivor.commandOnEachPath(out(REGISTER), keys(0, SURVIVOR));
    for (Victim victim : victims) {
      victim.disk.commandOnEachPath(out(REGISTER), keys(0, VICTIM));
      victim.disk.failBack(); // One victim is connected to each head.
    }
    if (isRefused(victims.getFirst().disk.command(out(RESERVE), keys(VICTIM, 0), 0))) {
      assertThat(keys(READ_RESERVATION)).first().isEqualTo((long) VICTIM);
    }
  }

  /** Starts the victims' writes. */
  void start() {
    victims.forEach(Victim::start);
  }

  void awaitWrites() {
    victims.forEach(victim -> victim.awaitMore(victim.written));
  }

  /** Speeds up the writes, so that the next event coincides with many of them. */
  void speedUp() {
    victims.forEach(victim -> victim.pacer.speedUp());
  }

  /** Preempts the victims, and overwrites all blocks once the preemption has completed. */
  void preempt() throws IOException {
    speedUp();
    if (isRefused(survivor.command(out(PREEMPT), keys(SURVIVOR, VICTIM), 0))) {
      assertThat(keys(READ_KEYS)).isNotEmpty().containsOnly((long) SURVIVOR);
    }
    assertThat(survivor.write(0, filled(BLOCKS, SURVIVOR), false)).isZero();
  }

  /**
   * Returns the keys from PERSISTENT RESERVE IN. For a reservation, the first key is the holder's.
   */
  private List<Long> keys(int action) throws IOException {
    String cdb = "5e %02x 00 00000000 0100 00".formatted(action);
    ByteBuffer found = survivor.command(cdb, new byte[0], 256).data();
    var keys = new ArrayList<Long>();
    for (int at = 8; at < 8 + found.getInt(4); at += 8) {
      keys.add(found.getLong(at));
    }
    return keys;
  }

  /**
   * Stops the victims, and checks that none of their attempted writes took effect after the
   * preemption.
   */
  void stopAndCheck() throws IOException {
    victims.forEach(victim -> victim.awaitMore(victim.refused));
    victims.forEach(victim -> victim.stopped = true);
    victims.forEach(victim -> victim.completion.join());
    byte[] found = new byte[BLOCKS * BLOCK];
    assertThat(survivor.read(0, found)).isZero();
    assertThat(found).as(lun.array()).containsOnly(SURVIVOR);
  }

  @Override
  public void close() {
    victims.forEach(victim -> victim.stopped = true);
    victims.forEach(victim -> victim.disk.close());
    survivor.close();
  }
}

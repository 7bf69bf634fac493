package io.mirrorctl.attach.worker;

import static io.mirrorctl.nbd.NbdProtocolConstants.CMD_READ;
import static io.mirrorctl.nbd.NbdProtocolConstants.CMD_TRIM;
import static io.mirrorctl.nbd.NbdProtocolConstants.CMD_WRITE;
import static io.mirrorctl.nbd.NbdProtocolConstants.CMD_WRITE_ZEROES;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.nbd.SharedAccess;
import io.mirrorctl.tiers.RepetitionsAfter;
import java.time.Duration;
import java.util.Arrays;
import java.util.Random;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Runs the data paths of two shared attachments against one array, in simulated time. */
class SharedDeviceTest {
  private static final int BLOCKS = 16;
  private static final SharedAccess ACCESS = new SharedAccess(Duration.ofSeconds(60));

  private final VolatileCacheNodes nodes =
      new VolatileCacheNodes(BLOCKS * VolatileCacheNodes.BLOCK);
  private final SimulatedDevice a = new SimulatedDevice(nodes, 1, ACCESS);
  private final SimulatedDevice b = new SimulatedDevice(nodes, 2, ACCESS);

  @AfterEach
  void close() {
    a.close();
    b.close();
  }

  /** Runs a device for a simulated time. */
  private static void run(SimulatedDevice device, int seconds) {
    long end = device.worker.millis() + seconds * 1000L;
    while (device.worker.millis() < end) {
      device.run(1);
    }
  }

  private void assertRevokedWithoutWriting(SimulatedDevice.Call write) {
    boolean succeeded = a.succeeds(write);
    a.run(100);
    assertThat(b.read(0, 1)).as("the other host's data").containsExactly(2);
    assertThat(succeeded).isFalse();
    assertThat(a.succeeds(a.start(CMD_READ, 0, 1, 0))).isFalse();
    assertThat(a.flush()).isFalse();
    a.worker.kill();
    assertThat(a.succeeds(a.start(CMD_WRITE, 0, 1, 3))).isFalse();
    assertThat(b.read(0, 1)).containsExactly(2);
  }

  @ParameterizedTest
  @ValueSource(ints = {CMD_WRITE, CMD_TRIM, CMD_WRITE_ZEROES})
  void anAcknowledgedChangeIsNeverReplayed(int command) {
    assertThat(a.succeeds(a.start(command, 0, 1, 1))).isTrue();
    b.write(0, 1, 2);
    assertThat(b.flush()).isTrue();

    a.worker.loseConnection();
    a.run(100);
    a.worker.kill();
    a.run(100);

    assertThat(b.read(0, 1)).as("the other host's data").containsExactly(2);
    assertThat(a.read(0, 1)).containsExactly(2);
  }

  @ParameterizedTest
  @ValueSource(ints = {CMD_WRITE, CMD_TRIM, CMD_WRITE_ZEROES})
  void anAcknowledgedChangeSurvivesTheLossOfTheCachesWithoutAnyFlush(int command) {
    b.write(0, 1, 2);
    assertThat(a.succeeds(a.start(command, 0, 1, 1))).isTrue();

    nodes.die();

    assertThat(b.read(0, 1)).containsExactly(command == CMD_WRITE ? 1 : 0);
    a.worker.reachable = false;
    a.worker.loseConnection();
    assertThat(a.flush()).isTrue();
    assertThat(nodes.flushes).isZero();
  }

  @Test
  void aWriteThatCannotBeSyncedFails() {
    nodes.failingSyncs = 1;

    assertThat(a.succeeds(a.start(CMD_WRITE, 0, 1, 1))).isFalse();
  }

  /** A host hands over as soon as its kernel has the reply, which its worker may not know yet. */
  @RepetitionsAfter(1)
  @ParameterizedTest
  @ValueSource(longs = {1, 2, 3})
  void hostsTakeTurnsWhileTheirWorkersAreKilledAtEveryStep(long seed) {
    var random = new Random(seed);
    byte[] expected = new byte[BLOCKS];
    for (SimulatedDevice device : new SimulatedDevice[] {a, b}) {
      device.worker.killOneIn = 12;
      device.worker.idleStepNanos = 1_000_000;
      device.worker.maxRequestBytes = 4 * VolatileCacheNodes.BLOCK;
    }
    for (int turn = 0; turn < 200; turn++) {
      SimulatedDevice writer = turn % 2 == 0 ? a : b;
      SimulatedDevice other = turn % 2 == 0 ? b : a;
      int first = random.nextInt(4);
      int blocks = 4 + random.nextInt(8);
      int value = random.nextInt(5) == 0 ? 0 : 1 + random.nextInt(127);
      assertThat(
              writer.succeeds(
                  writer.start(value == 0 ? CMD_TRIM : CMD_WRITE, first, blocks, value)))
          .isTrue();
      Arrays.fill(expected, first, first + blocks, (byte) value);

      assertThat(other.read(0, BLOCKS)).as("turn %d", turn).isEqualTo(expected);
      assertThat(SimulatedDevice.values(nodes.durable())).as("turn %d", turn).isEqualTo(expected);
    }
    assertThat(a.worker.kills + b.worker.kills).isGreaterThan(100);
  }

  @Test
  void anIdleDeviceStaysAttachedByPinging() {
    run(a, 600);

    a.write(0, 1, 1);
    assertThat(a.worker.pings).isBetween(300, 601);
  }

  @Test
  void aWriteWaitsThroughAShorterOutage() {
    run(a, 100);
    a.worker.reachable = false;
    a.worker.loseConnection();
    var write = a.start(CMD_WRITE, 0, 1, 1);
    run(a, 55);
    a.worker.reachable = true;

    assertThat(a.succeeds(write)).isTrue();
  }

  @Test
  void aDeviceWithoutContactIsRevokedEvenIfItIsIdle() {
    a.run(10);
    a.worker.reachable = false;
    a.worker.loseConnection();
    run(a, 61);
    b.write(0, 1, 2);
    a.worker.reachable = true;

    assertRevokedWithoutWriting(a.start(CMD_WRITE, 0, 1, 1));
  }

  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void aWorkerThatWasFrozenOrDeadSendsNothing(boolean killed) {
    a.write(0, 1, 1);
    var write = a.start(CMD_WRITE, 0, 1, 1);
    if (killed) {
      a.worker.kill();
    }
    a.worker.sleep(Duration.ofSeconds(61));
    b.write(0, 1, 2);

    assertRevokedWithoutWriting(write);
  }

  /** The node answers pings, so only the age of the write ends the wait. */
  @Test
  void theAgeOfAWriteSurvivesTheWorker() {
    b.write(0, 1, 2);
    nodes.fullForWrites = true;
    var write = a.start(CMD_WRITE, 0, 1, 1);
    run(a, 40);
    a.worker.kill();
    run(a, 15);
    assertThat(write.done).isFalse();
    run(a, 6);
    nodes.fullForWrites = false;

    assertRevokedWithoutWriting(write);
  }

  @Test
  void theTimeInTheKernelsQueueCounts() {
    b.write(0, 1, 2);
    a.run(10);
    nodes.fullForWrites = true;
    var write = a.start(CMD_WRITE, 0, 1, 1);
    a.worker.sleep(Duration.ofSeconds(40));
    run(a, 21);
    nodes.fullForWrites = false;

    assertRevokedWithoutWriting(write);
  }

  @Test
  void aDeviceWhoseKernelQueueNeverEmptiesIsNotRevoked() {
    a.worker.kernelNeverEmpty = true;
    a.worker.idleStepNanos = 0;
    for (int i = 0; i < 2000; i++) {
      a.worker.sleep(Duration.ofMillis(100));
      a.write(i % BLOCKS, 1, 1);
    }

    assertThat(a.worker.log.isRevoked()).isFalse();
  }
}

package io.mirrorctl.attach.worker;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.nbd.NbdProtocolConstants;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Random;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/**
 * Kills the worker between any two steps, including during a replay, a retirement or a partial
 * transfer. Half of the kills also lose the node and the unflushed writes on its disks.
 */
@Tag("slow")
class WorkerKillTest {
  private static final int BLOCKS = 48;

  @ParameterizedTest
  @ValueSource(longs = {1, 2, 3, 4})
  void everyRequestIsAnsweredOnceAndNoWriteIsLostOrReverted(long seed) {
    var nodes = new VolatileCacheNodes(BLOCKS * VolatileCacheNodes.BLOCK);
    var random = new Random(seed);
    byte[] expected = new byte[BLOCKS];
    try (var device = new SimulatedDevice(nodes, seed)) {
      device.fragment(random);
      device.worker.killOneIn = 40;
      device.worker.maxRequestBytes = 16 * VolatileCacheNodes.BLOCK;
      for (int round = 0; round < 150; round++) {
        changeConcurrently(device, expected, random);
        if (random.nextInt(4) == 0) {
          nodes.die();
        } else if (random.nextInt(4) == 0) {
          nodes.loseWrites(1);
        }
        var whole = device.start(NbdProtocolConstants.CMD_READ, 0, BLOCKS, 0);
        var part = device.start(NbdProtocolConstants.CMD_READ, 0, 16, 0);
        if (random.nextInt(3) == 0) {
          assertThat(device.flush()).isTrue();
          assertThat(SimulatedDevice.values(nodes.durable())).isEqualTo(expected);
        }
        assertThat(device.result(whole)).isEqualTo(expected);
        assertThat(device.result(part)).isEqualTo(Arrays.copyOf(expected, 16));
      }
      assertThat(device.worker.kills).isGreaterThan(100);
    }
  }

  /** Short groups of writes are sent with FUA, and longer groups leave older writes in the log. */
  @ParameterizedTest
  @ValueSource(longs = {1, 2})
  void noSyncedWriteIsLostOrReverted(long seed) {
    var nodes = new VolatileCacheNodes(8 * VolatileCacheNodes.BLOCK);
    var random = new Random(seed);
    byte[] expected = new byte[8];
    try (var device = new SimulatedDevice(nodes, seed)) {
      device.fragment(random);
      device.worker.killOneIn = 400;
      device.worker.maxRequestBytes = 2 * VolatileCacheNodes.BLOCK;
      device.worker.idleStepNanos = 1_000_000;
      for (int round = 0; round < 600; round++) {
        // The first write of such a round falls back from FUA to the cache.
        nodes.failingSyncs = random.nextInt(4) == 0 ? 1 : 0;
        for (int i = random.nextInt(10) == 0 ? 3 : 1 + random.nextInt(2); i > 0; i--) {
          int first = random.nextInt(5);
          int value = 1 + random.nextInt(127);
          device.write(first, 4, value);
          Arrays.fill(expected, first, first + 4, (byte) value);
        }
        if (random.nextInt(4) == 0) {
          nodes.die();
        } else if (random.nextInt(4) == 0) {
          nodes.loseWrites(1);
        }
        assertThat(device.read(0, 8)).isEqualTo(expected);
        assertThat(device.flush()).isTrue();
        assertThat(SimulatedDevice.values(nodes.durable())).isEqualTo(expected);
      }
      assertThat(device.worker.kills).isGreaterThan(20);
      assertThat(nodes.durableWrites).isGreaterThan(100);
    }
  }

  @ParameterizedTest
  @ValueSource(longs = {1, 2})
  void noWriteIsLostWhileTheLogGrowsAndShrinks(long seed) {
    int blocks = 2500;
    var nodes = new VolatileCacheNodes(blocks * VolatileCacheNodes.BLOCK);
    var random = new Random(seed);
    try (var device = new SimulatedDevice(nodes, seed)) {
      SimulatedWorker worker = device.worker;
      worker.killWhileResizing = true;
      worker.idleStepNanos = 1_000;
      for (int round = 1; round <= 6; round++) {
        device.writeEach(0, blocks, round);
        assertThat(worker.log.capacity()).isGreaterThan(RequestLogLayout.ELASTIC.minCapacity);
        if (random.nextBoolean()) {
          worker.kill();
          nodes.die();
        }
        for (int i = 0;
            i < 1000 && worker.log.capacity() > RequestLogLayout.ELASTIC.minCapacity;
            i++) {
          worker.sleep(Duration.ofSeconds(1));
          device.run(50);
        }
        assertThat(worker.log.capacity()).isEqualTo(RequestLogLayout.ELASTIC.minCapacity);
        nodes.die();
        assertThat(device.read(0, blocks)).containsOnly(round);
      }
      assertThat(worker.killsWhileResizing).isGreaterThan(5);
    }
  }

  private static void changeConcurrently(SimulatedDevice device, byte[] expected, Random random) {
    List<SimulatedDevice.Call> calls = new ArrayList<>();
    for (int i = random.nextInt(5); i >= 0; i--) {
      int first = random.nextInt(BLOCKS);
      int blocks = 1 + random.nextInt(Math.min(20, BLOCKS - first));
      int value = random.nextInt(10) == 0 ? 0 : 1 + random.nextInt(127);
      calls.add(
          device.start(
              value == 0 ? NbdProtocolConstants.CMD_TRIM : NbdProtocolConstants.CMD_WRITE,
              first,
              blocks,
              value));
      Arrays.fill(expected, first, first + blocks, (byte) value);
      if (random.nextInt(8) == 0) {
        calls.add(device.start(NbdProtocolConstants.CMD_FLUSH, 0, 0, 0));
      }
    }
    calls.forEach(call -> assertThat(device.succeeds(call)).isTrue());
  }
}

package io.mirrorctl.attach.worker;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.nbd.NbdProtocolConstants;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;

/** Checks how request logs grow and shrink, using the memory that the kernel reports for them. */
class ElasticRequestLogTest {
  private static final int MIB = (1 << 20) / VolatileCacheNodes.BLOCK;
  private static final int MIB_PAGES = (1 << 20) / RequestLog.PAGE_BYTES;
  private static final int IDLE_KIB = 4400;

  private final List<SimulatedDevice> devices = new ArrayList<>();
  private final RequestLogBudget budget = new RequestLogBudget(256 * MIB_PAGES);
  private final VolatileCacheNodes nodes = new VolatileCacheNodes(8 << 20);

  @AfterEach
  void close() {
    devices.forEach(SimulatedDevice::close);
    assertThat(budget.freePages()).as("the budget is returned").isEqualTo(256 * MIB_PAGES);
  }

  private SimulatedDevice attach(VolatileCacheNodes array, RequestLogLayout layout) {
    var device = new SimulatedDevice(array, 1, layout, budget);
    device.worker.idleStepNanos = 1_000;
    devices.add(device);
    return device;
  }

  private SimulatedDevice attach() {
    return attach(nodes, RequestLogLayout.ELASTIC);
  }

  private static long allocatedKib(SimulatedDevice device) throws IOException {
    Process stat =
        new ProcessBuilder("stat", "-Lc", "%b", device.worker.file.path().toString()).start();
    return Long.parseLong(new String(stat.getInputStream().readAllBytes(), UTF_8).strip()) / 2;
  }

  private static void idle(SimulatedDevice device) {
    for (int i = 0; i < 4; i++) {
      device.worker.sleep(Duration.ofSeconds(6));
      device.run(100);
    }
  }

  @Test
  void aBusyLogGrowsAndAnIdleLogIsFlushedAndShrinks() throws IOException {
    SimulatedDevice device = attach();
    assertThat(allocatedKib(device)).isBetween(4096L, (long) IDLE_KIB);

    device.writeEach(0, 3000, 1);
    assertThat(allocatedKib(device)).isGreaterThan(32 << 10);
    assertThat(nodes.flushes).isZero();

    idle(device);
    assertThat(allocatedKib(device)).isLessThan(IDLE_KIB);
    assertThat(budget.freePages()).isEqualTo(256 * MIB_PAGES);
    assertThat(SimulatedDevice.values(nodes.durable())[2999]).isOne();
  }

  @Test
  void sustainedWritesAreFlushedEvery64Mib() {
    var large = new VolatileCacheNodes(70 << 20);
    SimulatedDevice device = attach(large, RequestLogLayout.ELASTIC);
    for (int at = 0; at < 70 * MIB; at += MIB / 4) {
      device.write(at, MIB / 4, 1);
      device.run(10);
    }

    assertThat(device.worker.log.capacity()).isEqualTo(128 * MIB_PAGES);
    assertThat(large.flushes).isOne();
  }

  @Test
  void requestsDoNotWaitForGrowth() {
    SimulatedDevice device = attach();
    device.worker.holdBackgroundTasks = true;
    device.writeEach(0, 3000, 1);
    nodes.die();

    assertThat(device.read(0, 3000)).containsOnly(1);
    assertThat(device.worker.log.capacity()).isEqualTo(2 * MIB_PAGES);
  }

  @Test
  void anExhaustedBudgetOnlyCausesMoreFlushes() throws IOException {
    RequestLogBudget.Share others = budget.newShare();
    others.set(256 * MIB_PAGES);
    SimulatedDevice device = attach();
    device.writeEach(0, 3000, 1);
    assertThat(allocatedKib(device)).isLessThan(IDLE_KIB);
    nodes.die();
    assertThat(device.read(0, 3000)).containsOnly(1);

    // The kernel's NBD client can send requests that are larger than a small log.
    device.write(0, 8 * MIB, 2);
    assertThat(device.read(0, 8 * MIB)).containsOnly(2);
    idle(device);
    assertThat(allocatedKib(device)).isLessThan(IDLE_KIB);
    others.set(0);
  }

  @Test
  void aBusyLogYieldsMemoryToOtherLogs() {
    SimulatedDevice device = attach();
    device.writeEach(0, 3000, 1);
    assertThat(device.worker.log.capacity()).isEqualTo(32 * MIB_PAGES);
    RequestLogBudget.Share others = budget.newShare();
    assertThat(others.tryGrowTo(126 * MIB_PAGES)).isFalse();
    others.set(210 * MIB_PAGES);

    device.worker.sleep(Duration.ofSeconds(6));
    device.run(100);
    device.writeEach(0, 3000, 2);

    assertThat(device.worker.log.capacity()).isEqualTo(16 * MIB_PAGES);
    others.set(0);
  }

  @Test
  void aNewWorkerFindsTheWritesOfAGrownLog() {
    SimulatedDevice device = attach();
    device.writeEach(0, 3000, 1);
    device.worker.kill();
    nodes.die();

    assertThat(device.read(0, 3000)).containsOnly(1);
    assertThat(budget.freePages()).isLessThanOrEqualTo(226 * MIB_PAGES);
  }

  @Test
  void aNewWorkerCompletesAnInterruptedShrink() throws IOException {
    SimulatedDevice device = attach();
    device.writeEach(0, 3000, 1);
    device.worker.holdBackgroundTasks = true;
    idle(device);
    assertThat(allocatedKib(device)).isGreaterThan(32 << 10);

    device.worker.kill();
    device.run(1);
    assertThat(allocatedKib(device)).isLessThan(IDLE_KIB);
  }

  @Test
  void unflushedWritesKeepTheirMemory() {
    SimulatedDevice device = attach();
    device.writeEach(0, 3000, 1);
    device.worker.reachable = false;
    nodes.die();
    idle(device);
    device.worker.kill();
    device.worker.reachable = true;

    assertThat(device.read(0, 3000)).containsOnly(1);
  }

  @Test
  void aPartlyReceivedWriteKeepsItsMemory() {
    SimulatedDevice device = attach();
    device.writeEach(0, 3000, 1);
    var write = device.start(NbdProtocolConstants.CMD_WRITE, 0, 16, 2);
    device.limitTransfers(5000);
    device.run(1);
    device.limitTransfers(0);
    idle(device);
    device.limitTransfers(Integer.MAX_VALUE);

    assertThat(device.succeeds(write)).isTrue();
    assertThat(device.read(0, 16)).containsOnly(2);
  }
}

package io.mirrorctl.attach.worker;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.env.Timeouts;
import io.mirrorctl.nbd.NbdProtocolConstants;
import java.time.Duration;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;

/** Checks what applications see when nodes and disks fail. */
class RequestForwarderTest {
  private static final int BLOCK = VolatileCacheNodes.BLOCK;
  private static final int MIB = (1 << 20) / BLOCK;

  /** The number of idle steps that take five simulated minutes. */
  private static final int LONG_TIME = 3000;

  private final VolatileCacheNodes nodes = new VolatileCacheNodes(32 * BLOCK);
  private SimulatedDevice device = new SimulatedDevice(nodes, 1);

  @AfterEach
  void close() {
    device.close();
  }

  private void useSmallestLog() {
    device.close();
    device = new SimulatedDevice(nodes, 1, RequestLogLayout.ELASTIC, new RequestLogBudget(0));
  }

  private byte[] durable() {
    return SimulatedDevice.values(nodes.durable());
  }

  private void assertFlushLeaves(int... values) {
    assertThat(device.flush()).isTrue();
    assertThat(durable()).startsWith(values);
  }

  private void resize(int blocks) {
    nodes.resize(blocks * BLOCK);
    device.worker.resized((long) blocks * BLOCK);
  }

  @Test
  void acknowledgedWritesSurviveTheWorkerAndTheNode() {
    device.write(0, 4, 1);
    device.write(1, 1, 2);
    device.worker.kill();
    nodes.die();

    assertThat(device.read(0, 5)).containsExactly(1, 2, 1, 1, 0);
    assertFlushLeaves(1, 2, 1, 1, 0);
  }

  @Test
  void theDeviceGrowsButDoesNotShrink() {
    resize(33);
    device.write(32, 1, 1);
    device.worker.kill();
    nodes.die();
    assertThat(device.flush()).isTrue();
    assertThat(durable()).endsWith(1);

    resize(32);
    assertThat(device.worker.log.deviceBytes()).isEqualTo(33 * BLOCK);
    assertThat(device.succeeds(device.start(NbdProtocolConstants.CMD_WRITE, 32, 1, 2))).isFalse();
  }

  @Test
  void requestsWaitWithoutANode() {
    device.worker.reachable = false;
    var write = device.start(NbdProtocolConstants.CMD_WRITE, 0, 1, 1);
    device.run(LONG_TIME);
    assertThat(write.done).isFalse();

    device.worker.reachable = true;
    assertThat(device.succeeds(write)).isTrue();
  }

  @Test
  void writesWaitForSpaceWhileReadsContinue() {
    nodes.fullForWrites = true;
    var write = device.start(NbdProtocolConstants.CMD_WRITE, 0, 1, 1);
    device.run(LONG_TIME);
    assertThat(write.done).isFalse();
    assertThat(device.worker.forwarder.isOutOfSpace()).isTrue();
    assertThat(device.read(1, 1)).containsOnly(0);

    nodes.fullForWrites = false;
    assertThat(device.succeeds(write)).isTrue();
    assertThat(device.worker.forwarder.isOutOfSpace()).isFalse();
    assertThat(nodes.connections).isOne();
  }

  @Test
  void aFlushWaitsForSpace() {
    device.write(0, 1, 1);
    nodes.loseWrites(0);
    nodes.fullForFlushes = true;
    var flush = device.start(NbdProtocolConstants.CMD_FLUSH, 0, 0, 0);
    device.run(LONG_TIME);
    nodes.fullForFlushes = false;

    assertThat(device.succeeds(flush)).isTrue();
    assertThat(durable()).startsWith(1);
  }

  @Test
  void aRequestThatStallsEveryConnectionFailsAlone() {
    nodes.slowBytes = BLOCK;

    assertThat(device.succeeds(device.start(NbdProtocolConstants.CMD_WRITE, 0, 1, 1))).isFalse();
    assertThat(device.read(1, 1)).containsOnly(0);
  }

  @Test
  void aRequestThatEndsConnectionsQuicklyIsRetriedIndefinitely() {
    nodes.fatalWrites = LONG_TIME;
    device.write(0, 1, 1);

    assertFlushLeaves(1);
  }

  @Test
  void aWriteWaitsThroughAnyNumberOfOutages() {
    nodes.stallTime = Duration.ofSeconds(25);
    nodes.fatalWrites = 100;
    device.write(0, 1, 1);

    assertFlushLeaves(1);
  }

  @Test
  void aSlowRequestGetsTimeForItsAnswer() {
    nodes.slowBytes = 2 * BLOCK;
    nodes.slowTime = Duration.ofMinutes(10);
    nodes.refuseBelow(BLOCK);

    assertThat(device.read(1, 1)).containsOnly(0);
    device.write(1, 1, 1);
    assertFlushLeaves(0, 1);
    assertThat(device.succeeds(device.start(NbdProtocolConstants.CMD_READ, 0, 1, 0))).isFalse();
    assertThat(device.worker.forwarder.timeout()).isEqualTo(Timeouts.NODE_REQUEST);
  }

  @Test
  void aReadThatCausesAnOutageOnEveryConnectionFails() {
    nodes.stallTime = Duration.ofSeconds(25);
    nodes.fatalReads = 100;

    assertThat(device.succeeds(device.start(NbdProtocolConstants.CMD_READ, 0, 1, 0))).isFalse();
  }

  @Test
  void aReadThatStallsTogetherWithAWriteWaits() {
    nodes.stallTime = Duration.ofSeconds(25);
    nodes.fatalWrites = 100;
    device.worker.holdReadReplies = true;
    var write = device.start(NbdProtocolConstants.CMD_WRITE, 0, 1, 1);
    var read = device.start(NbdProtocolConstants.CMD_READ, 1, 1, 0);
    assertThat(device.succeeds(write)).isTrue();
    device.worker.holdReadReplies = false;

    assertThat(device.result(read)).containsOnly(0);
  }

  /** A node of an earlier release reports the lost writes of each outage as an error. */
  @Test
  void flushErrorsOfSeparateOutagesDoNotAddUp() {
    device.write(0, 1, 1);
    nodes.loseWrites(10);
    var flush = device.start(NbdProtocolConstants.CMD_FLUSH, 0, 0, 0);
    for (int outage = 0; outage < 10; outage++) {
      int before = nodes.connections;
      while (nodes.connections < before + 2 && !flush.done) {
        device.run(1);
      }
      nodes.die();
    }

    assertThat(device.succeeds(flush)).isTrue();
    assertThat(durable()).startsWith(1);
  }

  @Test
  void anOutageDoesNotUseUpTheRetriesOfARefusedReplay() {
    device.write(0, 1, 1);
    nodes.refusedWrites = 20;
    nodes.die();
    var flush = device.start(NbdProtocolConstants.CMD_FLUSH, 0, 0, 0);
    device.run(20);
    device.worker.reachable = false;
    nodes.die();
    device.run(LONG_TIME);
    device.worker.reachable = true;

    assertThat(device.succeeds(flush)).isTrue();
  }

  /** Another host may have attached the array while the connection was idle. */
  @Test
  void theLogAloneAnswersReadsOnlyShortlyAfterAReplyFromTheNode() {
    device.write(0, 1, 1);
    device.worker.holdReadReplies = true;
    assertThat(device.read(0, 1)).containsOnly(1);

    device.run(LONG_TIME);
    var read = device.start(NbdProtocolConstants.CMD_READ, 0, 1, 0);
    device.run(100);
    assertThat(read.done).isFalse();

    nodes.loseWrites(1);
    device.worker.holdReadReplies = false;
    assertThat(device.result(read)).containsOnly(1);
  }

  @Test
  void aSlowReplayCostsOneTimeoutAndIsLeftToTheNextFlush() {
    for (int i = 0; i < 4; i++) {
      device.write(2 * i, 1, 1);
    }
    nodes.slowBytes = 16 * BLOCK;
    nodes.die();
    device.run(LONG_TIME);

    assertThat(device.read(16, 1)).containsOnly(0);
    assertThat(device.read(0, 1)).containsOnly(1);
    assertThat(nodes.connections).isEqualTo(3);
    assertThat(device.flush()).isFalse();
    nodes.slowBytes = 0;
    assertFlushLeaves(1, 0, 1, 0, 1, 0, 1);
  }

  @Test
  void theTimeoutIsExtendedOnlyWhileFlushesAreSlow() {
    nodes.flushTime = Duration.ofMinutes(2);
    device.write(0, 1, 1);

    assertFlushLeaves(1);
    assertThat(device.worker.forwarder.timeout()).isEqualTo(Timeouts.NODE_REQUEST);
  }

  @Test
  void aRevokedClientFailsEverythingEvenAfterARestart() {
    device.write(0, 1, 1);
    nodes.die();
    device.worker.log.revoke();

    for (int i = 0; i < 2; i++) {
      assertThat(device.succeeds(device.start(NbdProtocolConstants.CMD_READ, 0, 1, 0))).isFalse();
      assertThat(device.succeeds(device.start(NbdProtocolConstants.CMD_WRITE, 0, 1, 2))).isFalse();
      assertThat(device.flush()).isFalse();
      device.worker.kill();
    }
    assertThat(durable()).containsOnly(0);
  }

  @Test
  void aReplayDoesNotUndoZeroing() {
    device.write(0, 3, 1);
    assertThat(device.succeeds(device.start(NbdProtocolConstants.CMD_WRITE_ZEROES, 1, 1, 0)))
        .isTrue();
    assertThat(device.succeeds(device.start(NbdProtocolConstants.CMD_TRIM, 2, 1, 0))).isTrue();
    nodes.die();

    assertThat(device.read(0, 3)).containsExactly(1, 0, 0);
    assertFlushLeaves(1, 0, 0);
  }

  @Test
  void lostWritesAreReadFromTheLogAndReplayedWhenAFlushReportsTheLoss() {
    device.write(1, 2, 1);
    nodes.loseWrites(2);

    assertThat(device.read(0, 4)).containsExactly(0, 1, 1, 0);
    assertFlushLeaves(0, 1, 1, 0);
  }

  @Test
  void aReadThatOvertookAReplayIsRepeated() {
    device.write(1, 1, 1);
    nodes.fullForWrites = true;
    nodes.die();
    device.worker.holdReadReplies = true;
    var read = device.start(NbdProtocolConstants.CMD_READ, 0, 2, 0);
    device.run(100);
    nodes.fullForWrites = false;
    assertFlushLeaves(0, 1);
    device.worker.holdReadReplies = false;

    assertThat(device.result(read)).containsExactly(0, 1);
  }

  @Test
  void aFlushThatKeepsFailingIsAnErrorButLosesNothing() {
    device.write(0, 1, 1);
    nodes.loseWrites(3);

    assertThat(device.flush()).isFalse();
    assertFlushLeaves(1);
  }

  @Test
  void aBrieflyRefusedReplayCausesNoError() {
    device.write(0, 1, 1);
    nodes.refusedWrites = 20;
    nodes.die();

    assertFlushLeaves(1);
  }

  @Test
  void aRefusedReplayFailsEveryFlushAndNothingElse() {
    device.write(0, 1, 1);
    device.write(1, 1, 2);
    nodes.refuseBelow(BLOCK);
    for (int i = 0; i < 3; i++) {
      nodes.die();
      device.write(2, 1, 3);
      assertThat(device.flush()).isFalse();
      assertThat(device.read(0, 4)).containsExactly(1, 2, 3, 0);
    }
    assertThat(durable()).startsWith(0, 2, 3);

    nodes.refuseBelow(0);
    assertFlushLeaves(1, 2, 3);
  }

  @Test
  void aReadSkipsAnUnreadableSectorThatTheLogCanSupply() {
    device.write(1, 1, 1);
    nodes.unreadableOffset = BLOCK;

    assertThat(device.read(0, 3)).containsExactly(0, 1, 0);
  }

  @Test
  void aRefusedWriteNeverReplacesNewerData() {
    device.write(0, 4, 1);
    nodes.refuseBelow(BLOCK);
    nodes.die();
    device.write(1, 1, 2);
    assertThat(device.succeeds(device.start(NbdProtocolConstants.CMD_TRIM, 2, 1, 0))).isTrue();
    assertThat(device.read(0, 4)).containsExactly(1, 2, 0, 1);

    nodes.refuseBelow(0);
    device.write(0, 1, 3);
    device.worker.kill();
    assertFlushLeaves(3, 2, 0, 1);
  }

  @Test
  void writesAreDurableImmediatelyWhileTheLogIsFullOfRefusedOnes() {
    useSmallestLog();
    resize(2 * MIB + 1);
    nodes.loseWrites(3); // This suspends background flushes.
    device.write(0, 2 * MIB, 1);
    device.run(LONG_TIME);
    nodes.refuseBelow(BLOCK);
    nodes.die();
    device.write(2 * MIB, 1, 2);

    assertThat(durable()[0]).isZero();
    assertThat(durable()[2 * MIB]).isEqualTo((byte) 2);
  }

  @Test
  void theLogIsFlushedWhenItIsHalfFull() {
    useSmallestLog();
    resize(MIB);
    device.write(0, 15 * MIB / 16, 1);
    device.run(100);
    assertThat(nodes.flushes).isZero();
    device.write(15 * MIB / 16, MIB / 16, 1);
    device.run(100);
    assertThat(nodes.flushes).isOne();
  }

  @Test
  void theLogIsFlushedWhenItHasNoGap() {
    useSmallestLog();
    device.worker.idleStepNanos = 0; // A review of the capacity would flush the log too.
    resize(8 * MIB);
    var _ = device.read(0, 8 * MIB); // The log grows to the size of this request.
    device.write(0, 3 * MIB, 2);
    assertThat(nodes.flushes).isZero();

    assertThat(device.read(0, 8 * MIB)[0]).isEqualTo((byte) 2);
    assertThat(nodes.flushes).isOne();
  }
}

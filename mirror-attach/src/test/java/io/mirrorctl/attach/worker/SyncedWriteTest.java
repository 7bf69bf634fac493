package io.mirrorctl.attach.worker;

import static org.assertj.core.api.Assertions.assertThat;

import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;

/** Checks when a write and its flush need only one round trip. */
class SyncedWriteTest {
  private static final int BLOCK = VolatileCacheNodes.BLOCK;

  private final VolatileCacheNodes nodes = new VolatileCacheNodes(32 * BLOCK);
  private final SimulatedDevice device = new SimulatedDevice(nodes, 1);

  @AfterEach
  void close() {
    device.close();
  }

  private byte[] durable() {
    return SimulatedDevice.values(nodes.durable());
  }

  private void syncGroups(int groups, int writes) {
    for (int group = 1; group <= groups; group++) {
      for (int block = 0; block < writes; block++) {
        device.write(block, 1, group);
      }
      assertThat(device.flush()).isTrue();
      assertThat(durable()[writes - 1]).isEqualTo((byte) group);
    }
  }

  @Test
  void onlyTheFirstTwoFlushesOfShortGroupsReachTheNode() {
    syncGroups(10, 2);

    assertThat(nodes.flushes).isEqualTo(2);
    assertThat(nodes.durableWrites).isEqualTo(16);
  }

  @Test
  void aLongGroupEndsThePrediction() {
    syncGroups(2, 1);
    syncGroups(5, 3);

    assertThat(nodes.durableWrites).isEqualTo(2);
  }

  @Test
  void aNodeWithoutFuaReceivesEveryFlush() {
    nodes.supportsDurableWrites = false;
    syncGroups(5, 1);

    assertThat(nodes.flushes).isEqualTo(5);
  }

  @Test
  void slowDisksAreSyncedAtMostOnceForEachFlush() {
    var predictor = new SyncedWritePredictor();
    predictor.onSynced(8);
    for (int group = 0; group < 5; group++) {
      assertThat(predictor.onChange()).isFalse();
      assertThat(predictor.onChange()).isFalse();
      predictor.onFlushRequested();
    }
    for (int group = 0; group < 5; group++) {
      assertThat(predictor.onChange()).isEqualTo(group >= 2);
      predictor.onFlushRequested();
    }
  }

  @Test
  void aFailedSyncIsRepeatedAsAWriteAndAFlush() {
    syncGroups(2, 1);
    nodes.failingSyncs = 100;
    syncGroups(1, 1);

    assertThat(nodes.failingSyncs).isEqualTo(99);
    assertThat(nodes.flushes).isEqualTo(3);
  }

  @Test
  void aRefusedWriteDoesNotUndoASyncedWrite() {
    device.write(0, 2, 1);
    nodes.refuseBelow(BLOCK);
    nodes.die();
    assertThat(device.flush()).isFalse();
    device.write(5, 1, 1);
    assertThat(device.flush()).isFalse();
    device.write(6, 1, 1);
    assertThat(device.flush()).isFalse();
    assertThat(nodes.durableWrites).isOne();

    device.write(1, 1, 2);
    nodes.refuseBelow(0);
    assertThat(device.flush()).isTrue();
    assertThat(durable()).startsWith(1, 2);
  }
}

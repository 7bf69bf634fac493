package io.mirrorctl.node.daemon.failover;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.nbd.failover.FailoverLease.Phase;
import io.mirrorctl.nbd.failover.FailoverRecord;
import io.mirrorctl.nbd.failover.FailoverReply;
import io.mirrorctl.nbd.failover.FailoverView;
import io.mirrorctl.node.simulation.SimulatesNodes;
import java.time.Duration;
import org.junit.jupiter.api.Test;

/** Tests a holder whose nodes all answer from a ZooKeeper server that lags far behind. */
@SimulatesNodes
class FailoverLeaseTest {
  private final FailoverSimulation world = FailoverSimulation.start(0);
  private final SimulatedCandidate holder = world.holder();

  private void answerWith(FailoverRecord outdated) {
    world.replies = _ -> new FailoverReply.Accepted(new FailoverView(outdated, false), false, true);
  }

  @Test
  void anOutdatedRecordDoesNotDisplaceTheHolder() {
    answerWith(FailoverRecord.NONE);
    world.run(Duration.ofSeconds(5));

    assertThat(holder.aborts).as("aborts").isZero();
    assertThat(holder.serves()).isTrue();
  }

  @Test
  void anOutdatedRecordDoesNotExtendTheLease() {
    answerWith(world.record());
    world.run(FailoverSimulation.LEASE.plusMillis(100));

    assertThat(holder.lease.checkpoint().phase()).as("phase").isEqualTo(Phase.LAPSED);
  }
}

package io.mirrorctl.dlm.member;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.dlm.simulation.SimulatedNode;
import io.mirrorctl.dlm.simulation.SimulatedZooKeeper;
import io.mirrorctl.dlm.simulation.Simulation;
import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.dlm.store.CommitResult;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.StoreOp;
import java.time.Duration;
import java.util.List;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

/** Tests how a survivor that reconnects to ZooKeeper determines the age of a dead node's lease. */
class LeaseVersionTrackerTest {
  private static final Incarnation PEER = new Incarnation(2, 7);
  private static final String LEASE = MembershipZnodes.lease(PEER);
  private static final Duration STEP = Duration.ofSeconds(1);
  private static final Duration OUTAGE = Duration.ofSeconds(5);

  private final Simulation simulation = new Simulation(1);
  private final SimulatedNode node = simulation.node("survivor");
  private final Store store =
      new SimulatedZooKeeper(simulation).waitFullTimeout().connect(node, Duration.ofMinutes(1));
  private final LeaseVersionTracker versions =
      new LeaseVersionTracker(
          store, new FailStopEventLoop(node.loop(), _ -> {}), node.env().ticker(), () -> {});

  @BeforeEach
  void observeOneRenewal() {
    for (int end = LEASE.indexOf('/', 1); end > 0; end = LEASE.indexOf('/', end + 1)) {
      commit(new StoreOp.Create(LEASE.substring(0, end), Bytes.EMPTY, StoreOp.Lifetime.PERSISTENT));
    }
    commit(new StoreOp.Create(LEASE, Bytes.EMPTY, StoreOp.Lifetime.EPHEMERAL));
    versions.read(PEER);
    commit(new StoreOp.Put(LEASE, Bytes.EMPTY, 0));
    versions.onRenewed(PEER);
    simulation.run(OUTAGE);
  }

  private void commit(StoreOp op) {
    var result = store.commit(List.of(op));
    simulation.run(STEP);
    assertThat(result.resultNow()).isInstanceOf(CommitResult.Committed.class);
  }

  private Duration ageAfterReconnecting() {
    versions.onReconnected();
    versions.read(PEER);
    simulation.run(STEP);
    return versions.unchangedFor(PEER);
  }

  @Test
  void anUnchangedLeaseKeepsItsAge() {
    assertThat(ageAfterReconnecting()).isEqualTo(OUTAGE.plus(STEP));
  }

  @Test
  void aMissedRenewalRestartsTheWait() {
    commit(new StoreOp.Put(LEASE, Bytes.EMPTY, 1));

    assertThat(ageAfterReconnecting()).as("lease age").isLessThanOrEqualTo(STEP);
  }

  @Test
  void aDeletedEntryProvesNothing() {
    commit(new StoreOp.Delete(LEASE, 1));

    assertThat(ageAfterReconnecting()).as("lease age").isZero();
  }
}

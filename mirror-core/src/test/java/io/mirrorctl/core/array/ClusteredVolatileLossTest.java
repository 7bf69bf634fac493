package io.mirrorctl.core.array;

import static io.mirrorctl.core.array.ClusteredArrayRig.CHUNK;
import static io.mirrorctl.core.array.ClusteredArrayRig.assertEqual;
import static io.mirrorctl.core.array.ClusteredArrayRig.awaitInSync;
import static io.mirrorctl.core.array.ClusteredArrayRig.awaitThat;
import static io.mirrorctl.core.array.ClusteredArrayRig.clustered;
import static io.mirrorctl.core.array.ClusteredArrayRig.filled;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.simulation.SimDisk;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** Tests several nodes with a disk whose server restarts and may have lost unflushed writes. */
@Timeout(value = TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class ClusteredVolatileLossTest {

  private static void restart(InProcessTestCluster cluster, int disk) {
    cluster.nodes().forEach(node -> node.disk(disk).failWith(IoFailure.VOLATILE_LOSS));
  }

  private static void assertAllServe(InProcessTestCluster cluster, int nodes) throws Exception {
    assertThat(cluster.nodes()).hasSize(nodes);
    for (TestNode node : cluster.nodes()) {
      assertThat(node.causeOfDeath()).isNull();
      assertThat(node.read(0, CHUNK)).isEqualTo(filled(1));
    }
  }

  @Test
  void aDiskThatMayHaveLostWritesIsRebuiltAndNoNodeIsLost() throws Exception {
    List<SimDisk> disks = clustered(2);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      TestNode two = cluster.join();
      two.write(0, 1, CHUNK);
      restart(cluster, 1);
      one.write(CHUNK, 2, CHUNK);
      assertAllServe(cluster, 2);
      awaitInSync(one);
      awaitInSync(two);
      assertEqual(disks);
    }
  }

  @Test
  void aChangeSucceedsEvenIfTheOnlyDiskWasRestarted() throws Exception {
    List<SimDisk> disks = clustered(2);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      TestNode two = cluster.join();
      two.write(0, 1, CHUNK);
      two.fail(0);
      restart(cluster, 1);
      one.array().members().growMembers(3);
      assertAllServe(cluster, 2);
      assertThat(two.state(1)).isInstanceOf(MemberState.InSync.class);
    }
  }

  @Test
  void aWriteLossDetectedDuringAnotherNodesChangeIsRepairedAfterwards() throws Exception {
    List<SimDisk> disks = clustered(3);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      TestNode two = cluster.join();
      two.write(0, 1, CHUNK);
      var lost = new CopyOnWriteArrayList<ArrayEvent>();
      two.array().listen(lost::add);
      two.disk(1).failWith(IoFailure.VOLATILE_LOSS);
      disks.get(1).corrupt(ArrayRig.dataStart(disks.get(1)), filled(0));
      one.fail(2);
      awaitThat("it is filled again", () -> lost.contains(new ArrayEvent.MemberInSync("disk1")));
      assertAllServe(cluster, 2);
      assertEqual(disks.subList(0, 2));
    }
  }

  @Test
  void aFailedDiskWhoseServerWasRestartedComesBackOnAllNodes() throws Exception {
    List<SimDisk> disks = clustered(2);
    try (InProcessTestCluster cluster = new InProcessTestCluster(disks)) {
      TestNode one = cluster.join();
      TestNode two = cluster.join();
      one.fail(1);
      two.write(0, 1, CHUNK);
      restart(cluster, 1);
      one.reAdd(1);
      awaitInSync(one);
      awaitInSync(two);
      assertAllServe(cluster, 2);
      assertEqual(disks);
    }
  }
}

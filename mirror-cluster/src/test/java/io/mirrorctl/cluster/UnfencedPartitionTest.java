package io.mirrorctl.cluster;

import static io.mirrorctl.cluster.ClusterRig.AWAIT_TIMEOUT;
import static io.mirrorctl.cluster.ClusterRig.CHUNK;
import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import com.google.common.util.concurrent.Uninterruptibles;
import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import java.io.IOException;
import java.nio.file.Path;
import java.util.concurrent.CountDownLatch;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests a partition between nodes whose disks cannot stop a write that is in flight. */
@Tag("slow")
class UnfencedPartitionTest {
  private static final String STAYS = "the node with the hung write stays";

  /** One client that cannot fail over. */
  private static final ArrayClients BOUND_CLIENT =
      new ArrayClients() {
        @Override
        public int count() {
          return 1;
        }

        @Override
        public boolean canUse(int node) {
          return false;
        }
      };

  @TempDir private Path directory;

  @Test
  void aNodeWithAHungWriteIsNotMadeToLeaveThatDiskToTheWinner() throws Exception {
    try (var rig = ClusterRig.start(directory, 4)) {
      rig.paths(PathPolicy.DEFAULT);
      ClusterRig.Node busy = rig.node(1);
      ClusterRig.Node hung = rig.node(2);
      busy.array().setClients(BOUND_CLIENT);
      var arrived = new CountDownLatch(1);
      var released = new CountDownLatch(1);
      hung.member(0)
          .hook((_, _) -> {
            arrived.countDown();
            Uninterruptibles.awaitUninterruptibly(released);
          });
      try {
        var _ = hung.tryWriting(0, 2);
        arrived.await();

        busy.member(1).fail();
        var _ = busy.tryWriting(CHUNK, 1);

        await().atMost(AWAIT_TIMEOUT).until(() -> hasLeft(busy) || hasLeft(hung));
        assertThat(hung.array().haltReason()).as(STAYS).isEmpty();
      } finally {
        released.countDown();
      }
    }
  }

  private static boolean hasLeft(ClusterRig.Node node) {
    return node.array().haltReason().isPresent();
  }

  @PlantsBugs
  @Test
  void hungWritesAreIgnored() throws IOException, ReflectiveOperationException {
    PlantedBug.of(
            "the loser of a partition leaves while its write to an unfenced disk hangs",
            "cluster/PartitionResolver",
            "if (hasUnstoppableRequests(array, report)) {",
            "if (false) {")
        .assertFoundBy(
            "cluster.UnfencedPartitionTest#aNodeWithAHungWriteIsNotMadeToLeaveThatDiskToTheWinner",
            STAYS);
  }
}

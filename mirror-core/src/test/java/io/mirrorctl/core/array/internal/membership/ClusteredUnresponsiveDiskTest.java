package io.mirrorctl.core.array.internal.membership;

import static io.mirrorctl.core.array.ClusteredArrayRig.CHUNK;
import static io.mirrorctl.core.array.ClusteredArrayRig.assertEqual;
import static io.mirrorctl.core.array.ClusteredArrayRig.awaitInSync;
import static io.mirrorctl.core.array.ClusteredArrayRig.awaitThat;
import static io.mirrorctl.core.array.ClusteredArrayRig.clustered;
import static io.mirrorctl.core.array.ClusteredArrayRig.filled;
import static io.mirrorctl.core.array.ClusteredArrayRig.finish;
import static io.mirrorctl.core.array.ClusteredArrayRig.start;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.ArrayEvent;
import io.mirrorctl.core.array.ArrayInternals;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.array.ClusteredArrayRig;
import io.mirrorctl.core.array.InProcessTestCluster;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.ReAddRig;
import io.mirrorctl.core.array.TestNode;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.simulation.SimDisk;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/**
 * Tests a disk that is unresponsive to one of several nodes for long enough that the node suspects
 * it.
 */
@Timeout(value = TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class ClusteredUnresponsiveDiskTest {
  private List<SimDisk> disks;
  private InProcessTestCluster cluster;
  private TestNode one;
  private TestNode two;
  private final List<ArrayEvent> failures = new CopyOnWriteArrayList<>();

  @BeforeEach
  void join() throws Exception {
    disks = clustered(2);
    cluster = new InProcessTestCluster(disks);
    cluster.probesPaths = true;
    one = cluster.join();
    two = cluster.join();
    var reAdd = new ReAddRig();
    cluster.nodes().forEach(node -> reAdd.start(node.array()));
    two.array()
        .listen(event -> {
          if (event instanceof ArrayEvent.MemberFailed) {
            failures.add(event);
          }
        });
  }

  @AfterEach
  void leave() throws Exception {
    cluster.close();
  }

  /**
   * Starts a write on the first node, which the second disk holds until the node has suspected the
   * disk and probes it.
   */
  private CompletableFuture<Void> writeToUnresponsiveDisk(ClusteredArrayRig.Work duringProbe)
      throws Exception {
    var stop = new ClusteredArrayRig.WriteBlocker(disks.get(1), one.disk(1).remote(), 0, CHUNK);
    CompletableFuture<Void> write = start(() -> one.write(0, 1, CHUNK));
    stop.awaitReached();
    cluster.steps((_, step) -> {
      if (step.equals("looks")) {
        cluster.steps((_, _) -> {});
        try {
          duringProbe.run();
        } catch (Exception e) {
          throw new IllegalStateException(e);
        }
        stop.release();
      }
    });
    ArrayInternals.of(one.array())
        .unresponsivePolicy()
        .onTimeout(
            ArrayInternals.of(one.array()).members().current().inSync().getLast().member().device(),
            "test");
    return write;
  }

  /** Asserts that the disk was failed once and was re-added without an operator. */
  private void assertRebuilt() throws Exception {
    for (TestNode node : cluster.nodes()) {
      awaitThat(
          "it is re-added", () -> node.isDead() || node.state(1) instanceof MemberState.InSync);
    }
    awaitInSync(one);
    for (TestNode node : cluster.nodes()) {
      assertThat(node.causeOfDeath()).isNull();
      assertThat(node.state(1)).isInstanceOf(MemberState.InSync.class);
    }
    assertThat(failures).hasSize(1);
    assertEqual(disks);
  }

  @Tag("slow")
  @Test
  void aDiskThatHasCompletedAllRequestsIsReAddedAndReceivesTheMissedWrites() throws Exception {
    long data = ArrayRig.dataStart(disks.get(0));
    var other = new CompletableFuture<Void>();
    finish(
        writeToUnresponsiveDisk(() -> {
          var _ = start(() -> one.write(4L * CHUNK, 2, CHUNK)).thenRun(() -> other.complete(null));
          awaitThat("one disk has it", () -> disks.get(0).peek(data + 4L * CHUNK, 1)[0] == 2);
          assertThat(disks.get(1).peek(data + 4L * CHUNK, 1)[0]).isZero();
          assertThat(other).isNotDone();
        }));
    finish(other);
    assertRebuilt();
    assertThat(two.read(4L * CHUNK, CHUNK)).isEqualTo(filled(2));
  }

  /** That node has not reconnected yet. */
  @Tag("slow")
  @Test
  void aNodeWithAWriteInFlightContinuesAndTheDiskIsReAddedAfterThatWrite() throws Exception {
    two.write(4L * CHUNK, 1, CHUNK); // This sets the bit.
    var parked =
        new ClusteredArrayRig.WriteBlocker(disks.get(1), two.disk(1).remote(), 4L * CHUNK, CHUNK);
    CompletableFuture<Void> other = start(() -> two.write(4L * CHUNK, 2, CHUNK));
    parked.awaitReached();
    try {
      finish(writeToUnresponsiveDisk(() -> {}));
      assertThat(two.causeOfDeath()).isNull();
      finish(other);
      two.write(4L * CHUNK, 3, CHUNK);
      awaitThat("a re-add is refused", () -> cluster.refusals() > 0);
      assertThat(two.state(1)).isInstanceOf(MemberState.Faulty.class);
    } finally {
      parked.release();
    }
    assertRebuilt();
    assertThat(one.read(4L * CHUNK, CHUNK)).isEqualTo(filled(3));
  }

  /** The disk's host was rebooted, which takes longer than the array's timeout. */
  @Tag("slow")
  @Test
  void aDiskThatHasLostUnflushedWritesIsAlsoReAdded() throws Exception {
    finish(
        writeToUnresponsiveDisk(
            () -> cluster.nodes().forEach(node -> node.disk(1).failWith(IoFailure.VOLATILE_LOSS))));
    assertRebuilt();
  }

  @Test
  void onlyTheLastDiskGetsExtraTimeAndOnlyWhileNoOtherNodeWaits() throws Exception {
    var last =
        ArrayInternals.of(one.array()).members().current().inSync().getFirst().member().device();
    finish(writeToUnresponsiveDisk(() -> one.disk(1).failWith(IoFailure.GONE)));
    assertThat(one.disk(1).wasRetryExtensionCancelled()).isTrue();

    // This runs after the change that failed the other disk.
    ArrayInternals.of(one.array()).members().change(set -> set);
    ArrayInternals.of(one.array()).unresponsivePolicy().onTimeout(last, "test");
    assertThat(one.disk(0).wasRetryExtensionCancelled()).isFalse();

    one.control().hold(Set.of(), false);
    ArrayInternals.of(one.array()).unresponsivePolicy().onTimeout(last, "test");
    one.control().resume();
    assertThat(one.disk(0).wasRetryExtensionCancelled()).isTrue();
  }

  @Test
  void anUnreachableDiskFails() throws Exception {
    finish(writeToUnresponsiveDisk(() -> one.disk(1).failWith(IoFailure.GONE)));
    assertThat(two.state(1)).isInstanceOf(MemberState.Faulty.class);
  }
}

package io.mirrorctl.core.array;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.internal.sync.SyncCopyPass;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimOperation;
import java.io.IOException;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.BooleanSupplier;
import org.awaitility.Awaitility;
import org.awaitility.core.ConditionTimeoutException;

/** Common helpers for the tests of clustered arrays. */
public final class ClusteredArrayRig {
  public static final int CHUNK = (int) ArrayRig.CHUNK;

  private ClusteredArrayRig() {}

  /**
   * Returns the disks of a clustered array. The UUIDs are the same in each run, because they
   * determine which member serves which reads.
   */
  public static List<SimDisk> clustered(int count) throws IOException {
    List<SimDisk> disks = ArrayRig.disks(count);
    Env system = Env.system();
    var seeded =
        new Env(system.ticker(), system.wallClock(), Env.seeded(1), system.io(), system.timer());
    ArrayRig.createArray(seeded, BitmapKind.CLUSTERED, ArrayRig.CHUNK, true, disks, List.of());
    return disks;
  }

  /** Work that may fail. */
  @FunctionalInterface
  public interface Work {
    void run() throws Exception;
  }

  public static CompletableFuture<Void> start(Work work) {
    CompletableFuture<Void> done = new CompletableFuture<>();
    Thread.ofPlatform()
        .daemon()
        .start(() -> {
          try {
            work.run();
            done.complete(null);
          } catch (Throwable e) {
            done.completeExceptionally(e);
          }
        });
    return done;
  }

  public static void finish(CompletableFuture<?> work) {
    try {
      work.orTimeout(TestTimeout.SECONDS, TimeUnit.SECONDS).join();
    } catch (CompletionException e) {
      throw new AssertionError("the work failed: " + e.getCause(), e.getCause());
    }
  }

  /** Waits for the work to end, whatever its outcome. */
  public static void awaitAnyOutcome(CompletableFuture<?> work) {
    work.handle((_, _) -> "ended").orTimeout(TestTimeout.SECONDS, TimeUnit.SECONDS).join();
  }

  public static void awaitThat(String what, BooleanSupplier condition) {
    Awaitility.await(what)
        .atMost(TestTimeout.AFTER)
        .pollInterval(Duration.ofMillis(1))
        .until(condition::getAsBoolean);
  }

  /** Asserts that the work is blocked, after giving incorrect code time to proceed. */
  public static void assertWaits(CompletableFuture<?> work) throws InterruptedException {
    Thread.sleep(30);
    assertThat(work).isNotDone();
  }

  /** Waits until the node has finished copying and every node has been notified. */
  public static void awaitInSync(TestNode node) {
    try {
      awaitThat(
          node + " has copied all",
          () ->
              node.sync().isIdle()
                  && node.cluster().nodes().stream()
                      .noneMatch(one -> one.array().status().degraded()));
    } catch (ConditionTimeoutException e) {
      throw new AssertionError(node + " has not copied all: " + node.array().status(), e);
    }
  }

  /** Blocks the first write that a node sends to a disk for the given bytes of the array. */
  public static final class WriteBlocker {
    private final CountDownLatch reached = new CountDownLatch(1);
    private final CountDownLatch released = new CountDownLatch(1);

    public WriteBlocker(SimDisk disk, NodeDisk path, long offset, long length) throws IOException {
      var range = ArrayRig.onDisk(disk, offset, length);
      path.hook(operation -> {
        if (operation.changes(range)) {
          reached.countDown();
          awaitUninterruptibly(released);
        }
      });
    }

    WriteBlocker(NodeDisk path, SimOperation.Kind kind) {
      path.hook(operation -> {
        if (operation.kind() == kind) {
          reached.countDown();
          awaitUninterruptibly(released);
        }
      });
    }

    public void awaitReached() throws InterruptedException {
      assertThat(reached.await(TestTimeout.SECONDS, TimeUnit.SECONDS))
          .as("the operation began")
          .isTrue();
    }

    public void release() {
      released.countDown();
    }
  }

  /** Kills the node after the given number of further requests to the first two disks. */
  static void dieAtOperation(TestNode node, int operations) {
    AtomicInteger left = new AtomicInteger(operations);
    for (int disk = 0; disk < 2; disk++) {
      node.disk(disk)
          .hook(_ -> {
            if (left.decrementAndGet() == 0) {
              node.die("killed at an operation");
            }
          });
    }
  }

  public static void awaitUninterruptibly(CountDownLatch latch) {
    boolean interrupted = false;
    while (true) {
      try {
        latch.await();
        break;
      } catch (InterruptedException e) {
        interrupted = true;
      }
    }
    if (interrupted) {
      Thread.currentThread().interrupt();
    }
  }

  public static byte[] filled(int fill) {
    byte[] data = new byte[CHUNK];
    Arrays.fill(data, (byte) fill);
    return data;
  }

  /** Kills the node when it has taken the given step of a member change. */
  public static void dieAt(InProcessTestCluster cluster, TestNode node, String step) {
    cluster.steps((sender, at) -> {
      if (sender == node && at.equals(step)) {
        node.die("killed when it had " + at);
      }
    });
  }

  /** Asserts the state of the disk on all nodes. */
  public static void assertState(InProcessTestCluster cluster, SimDisk disk, Class<?> state) {
    for (TestNode node : cluster.nodes()) {
      assertThat(node.state(disk.name())).as("on %s", node).isInstanceOf(state);
    }
  }

  /**
   * Makes every node clear its idle bits, which is possible when all members are identical, and
   * asserts that none remain.
   */
  public static void assertClean(InProcessTestCluster cluster, List<SimDisk> disks)
      throws IOException {
    for (TestNode node : cluster.nodes()) {
      node.array().clearIdleBits();
    }
    for (int disk = 0; disk < disks.size(); disk++) {
      for (int slot = 0; slot < InProcessTestCluster.SLOTS; slot++) {
        assertThat(cluster.slot(disk, slot).dirtyRanges())
            .as("bits set in slot %d of disk %d", slot, disk)
            .isEmpty();
      }
    }
  }

  public static void assertEqual(List<SimDisk> disks) throws IOException {
    ArrayRig.assertEqualData(
        disks.getFirst(), disks.subList(1, disks.size()).toArray(SimDisk[]::new));
  }

  /** Starts a copy pass if there is anything to copy. */
  public static Optional<SyncCopyPass> begin(TestNode node) throws IOException {
    return node.array().sync().begin();
  }

  /** Completes a copy pass while other nodes write elsewhere. */
  public static void copyAll(TestNode node, SyncCopyPass pass)
      throws IOException, InterruptedException {
    try (ClusterPort.Permit permit = node.beginResync()) {
      Optional<SectorRange> next = pass.next(0);
      while (next.isPresent()) {
        permit.announce(List.of(ClusterPort.Window.of(next.get())));
        assertThat(pass.copy(next.get())).isTrue();
        next = pass.next(next.get().end());
      }
      permit.announce(List.of());
    }
  }
}

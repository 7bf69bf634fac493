package io.mirrorctl.core.block;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimFault;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

@Timeout(value = TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class LeasedDeviceTest {
  private final SimDisk disk = new SimDisk("disk", 1 << 20);
  private final TestLease lease = new TestLease();
  private final LeasedDevice device = new LeasedDevice(disk, lease);

  /** A lease that is valid, has expired but may be renewed, or has ended permanently. */
  private static final class TestLease implements IoLease {
    private enum State {
      VALID,
      LAPSED,
      OVER
    }

    private final List<String> lateWrites = new ArrayList<>();
    private State state = State.VALID;
    private int waiting;

    synchronized void state(State next) {
      state = next;
      notifyAll();
    }

    synchronized void awaitWaiting() throws InterruptedException {
      while (waiting == 0) {
        wait();
      }
    }

    @Override
    public synchronized void await() throws DeviceException {
      waiting++;
      notifyAll();
      try {
        while (state == State.LAPSED) {
          wait();
        }
      } catch (InterruptedException e) {
        throw new AssertionError(e);
      } finally {
        waiting--;
      }
      if (state == State.OVER) {
        throw new DeviceException(IoFailure.CLOSED, "the lease is over");
      }
    }

    @Override
    public synchronized boolean isValid() {
      return state == State.VALID;
    }

    @Override
    public synchronized void reportLateWrite(String name, SectorRange range) {
      lateWrites.add(name + " " + range);
    }

    synchronized List<String> reportLateWrite() {
      return List.copyOf(lateWrites);
    }
  }

  private interface Request {
    void runOn(BlockDevice device) throws IOException;
  }

  private static List<Request> changes() {
    return List.of(
        d -> d.write(512, ByteBuffer.allocate(1024), WriteOption.NONE),
        d -> d.writeZeroes(512, 1024, WriteOption.NONE),
        d -> d.discard(512, 1024, WriteOption.NONE));
  }

  private static List<Request> all() {
    List<Request> all = new ArrayList<>(changes());
    all.add(d -> d.read(0, ByteBuffer.allocate(512)));
    all.add(BlockDevice::flush);
    return all;
  }

  private CompletableFuture<Void> start(Request request) {
    CompletableFuture<Void> done = new CompletableFuture<>();
    Thread.ofPlatform()
        .daemon()
        .start(() -> {
          try {
            request.runOn(device);
            done.complete(null);
          } catch (Throwable e) {
            done.completeExceptionally(e);
          }
        });
    return done;
  }

  private static void assertClosed(CompletableFuture<Void> request) {
    assertThat(request)
        .failsWithin(TestTimeout.AFTER)
        .withThrowableOfType(ExecutionException.class)
        .havingCause()
        .isInstanceOfSatisfying(
            DeviceException.class, e -> assertThat(e.failure()).isEqualTo(IoFailure.CLOSED));
  }

  /**
   * Covers bug R7, in which a request reaches the disk long after the lease was checked, or
   * metadata is written without a check.
   */
  @Test
  void nothingIsSubmittedAfterTheLeaseHasEnded() {
    lease.state(TestLease.State.OVER);
    for (Request request : all()) {
      assertThatThrownBy(() -> request.runOn(device))
          .isInstanceOfSatisfying(
              DeviceException.class, e -> assertThat(e.failure()).isEqualTo(IoFailure.CLOSED));
    }
    assertThatThrownBy(() -> device.extents(0, 512)).isInstanceOf(DeviceException.class);
    assertThat(disk.log()).isEmpty();
    assertThat(lease.reportLateWrite()).as("nothing was written").isEmpty();
  }

  @Test
  void requestsAreHeldUntilTheLeaseIsRenewed() throws Exception {
    for (Request request : all()) {
      disk.clearLog();
      lease.state(TestLease.State.LAPSED);
      var held = start(request);
      lease.awaitWaiting();
      Thread.sleep(10);
      assertThat(held).isNotDone();
      assertThat(disk.log()).isEmpty();
      lease.state(TestLease.State.VALID);
      assertThat(held).succeedsWithin(TestTimeout.AFTER);
      assertThat(disk.log()).hasSize(1);
    }
  }

  @Test
  void noResultIsUsedWhenTheLeaseEndedMeanwhileAndLateWritesAreReported() throws Exception {
    int expectedLateWrites = 0;
    for (Request request : all()) {
      lease.state(TestLease.State.VALID);
      CountDownLatch begun = new CountDownLatch(1);
      CountDownLatch go = new CountDownLatch(1);
      disk.setHook(_ -> {
        begun.countDown();
        try {
          go.await();
        } catch (InterruptedException e) {
          throw new AssertionError(e);
        }
      });
      var inFlight = start(request);
      assertThat(begun.await(TestTimeout.SECONDS, TimeUnit.SECONDS)).isTrue();
      lease.state(TestLease.State.OVER);
      go.countDown();
      assertClosed(inFlight);
      expectedLateWrites = Math.min(changes().size(), expectedLateWrites + 1);
      assertThat(lease.reportLateWrite()).hasSize(expectedLateWrites);
    }
    assertThat(lease.reportLateWrite()).containsOnly("disk 1..2");
  }

  /** Covers bug R7. */
  @Test
  void aResultIsHeldUntilTheLeaseIsRenewed() throws Exception {
    CountDownLatch begun = new CountDownLatch(1);
    CountDownLatch go = new CountDownLatch(1);
    disk.setHook(_ -> {
      begun.countDown();
      try {
        go.await();
      } catch (InterruptedException e) {
        throw new AssertionError(e);
      }
    });
    var read = start(d -> d.read(0, ByteBuffer.allocate(512)));
    assertThat(begun.await(TestTimeout.SECONDS, TimeUnit.SECONDS)).isTrue();
    lease.state(TestLease.State.LAPSED);
    go.countDown();
    lease.awaitWaiting();
    Thread.sleep(10);
    assertThat(read).isNotDone();
    lease.state(TestLease.State.VALID);
    assertThat(read).succeedsWithin(TestTimeout.AFTER);
  }

  @Test
  void aWriteThatFailedAfterTheLeaseEndedIsAlsoReported() throws Exception {
    disk.setHook(_ -> lease.state(TestLease.State.OVER));
    disk.inject(SimFault.writes(new SectorRange(0, 8), IoFailure.MEDIUM));
    assertClosed(start(changes().getFirst()));
    assertThat(lease.reportLateWrite()).containsExactly("disk 1..2");
  }
}

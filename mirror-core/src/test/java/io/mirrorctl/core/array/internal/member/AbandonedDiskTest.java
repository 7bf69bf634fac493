package io.mirrorctl.core.array.internal.member;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.ForwardingDevice;
import io.mirrorctl.core.block.Transfer;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimOperation;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.CyclicBarrier;
import java.util.concurrent.atomic.AtomicReference;
import java.util.concurrent.locks.LockSupport;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** Tests requests that are being started when their disk is abandoned. */
@Timeout(value = TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class AbandonedDiskTest {
  private static final int BLOCK = 4096;

  private final SimDisk disk = new SimDisk("disk", 1 << 20);
  private final Batch batch = Batch.withoutFiles();
  private final List<Optional<Throwable>> outcomes = new CopyOnWriteArrayList<>();

  /** The behavior of a disk when a transfer is started on it. */
  private interface StartBehavior {
    boolean run(Batch batch, Transfer transfer);
  }

  private AbandonableDevice device(StartBehavior start) {
    var asyncDisk =
        new ForwardingDevice(disk) {
          @Override
          public boolean start(
              Batch targetBatch, long offset, ByteBuffer buffer, Transfer transfer) {
            return start.run(targetBatch, transfer);
          }
        };
    Env env = Env.system();
    return new AbandonableDevice(asyncDisk, new DiskWatchdog(Duration.ofHours(1), false, env), env);
  }

  private void submitWrite(AbandonableDevice device) {
    var bytes = new SharedWriteBuffer(ArrayRig.filled(1, BLOCK), AlignedBuffers.shared());
    device
        .newWriteRequest(0, bytes, WriteOption.NONE, () -> {})
        .submit(batch, false, failure -> outcomes.add(Optional.ofNullable(failure)));
  }

  /** Submits the batch and waits until no request is in flight. */
  private void finish(AbandonableDevice device) {
    batch.submit();
    while (device.pendingWritesError().isPresent() || outcomes.isEmpty()) {
      LockSupport.parkNanos(50_000);
    }
  }

  /**
   * If its completion were reported twice, a write would count as complete while it is still
   * pending on the other disk.
   */
  @Test
  void aRequestThatIsAbandonedDuringSubmissionCompletesOnce() {
    var deviceRef = new AtomicReference<AbandonableDevice>();
    deviceRef.set(
        device((_, _) -> {
          deviceRef.get().abandon("planted");
          return false;
        }));
    submitWrite(deviceRef.get());
    finish(deviceRef.get());
    assertThat(outcomes).hasSize(1).allMatch(Optional::isPresent);
    assertThat(disk.count(SimOperation.Kind.WRITE)).isZero();
  }

  @Test
  void aRequestThatIsAbandonedAtAnyMomentCompletesOnce() throws Exception {
    var together = new CyclicBarrier(2);
    for (int i = 0; i < 5000; i++) {
      AbandonableDevice device = device((_, _) -> false);
      Thread other =
          Thread.ofVirtual()
              .start(() -> {
                await(together);
                device.abandon("planted");
              });
      await(together);
      submitWrite(device);
      other.join();
      finish(device);
      assertThat(outcomes).hasSize(1).allMatch(Optional::isPresent);
      outcomes.clear();
    }
  }

  private static void await(CyclicBarrier barrier) {
    try {
      barrier.await();
    } catch (Exception e) {
      throw new AssertionError(e);
    }
  }

  /** Otherwise the disk would be considered unresponsive and would be failed. */
  @Test
  void aRequestThatCannotBeStartedRunsOnAThread() {
    AbandonableDevice device =
        device((_, _) -> {
          throw new IllegalStateException("planted");
        });
    submitWrite(device);
    finish(device);
    assertThat(outcomes).containsExactly(Optional.empty());
    assertThat(disk.count(SimOperation.Kind.WRITE)).isEqualTo(1);
    assertThat(device.isBusy()).isFalse();
  }

  /** Otherwise the request could reach the disk at any later time. */
  @Test
  void aRequestThatIsNotYetSubmittedIsNotSent() throws Exception {
    AbandonableDevice device =
        device((targetBatch, transfer) -> {
          targetBatch.onSubmit(() -> {
            if (!transfer.mayBegin()) {
              transfer.ended(Transfer.Outcome.UNFINISHED);
            }
          });
          return true;
        });
    submitWrite(device);
    device.abandon("planted");
    assertThat(outcomes).hasSize(1);
    assertThat(outcomes.getFirst()).containsInstanceOf(DeviceException.class);
    assertThat(device.pendingWritesError()).isPresent();

    batch.submit();
    Awaitility.await().until(() -> device.pendingWritesError().isEmpty());
    assertThat(disk.count(SimOperation.Kind.WRITE)).isZero();
    assertThat(outcomes).hasSize(1);
  }

  @Test
  void anAwaitedDiskCountsAsWorkingUntilItHasBeenSilentForItsTimeout() {
    Env env = Env.system();
    var watchdog = new DiskWatchdog(Duration.ofHours(1), false, env);
    watchdog.setTimeoutHandler((_, _) -> {});
    var device = new AbandonableDevice(disk, watchdog, env);
    assertThat(watchdog.isWaitingForWorkingDisks()).isFalse();

    submitWrite(device);
    assertThat(watchdog.isWaitingForWorkingDisks()).isTrue();
    while (watchdog.isWaitingForWorkingDisks()) {
      device.advanceTime(Duration.ofHours(1).toNanos());
    }
    assertThat(device.isBusy()).isTrue();
    finish(device);
  }
}

package io.mirrorctl.dlm.cluster;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.PostLeaseWriteRange;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.LeasedDevice;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.simulation.SimDisk;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.ByteBuffer;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicBoolean;
import org.junit.jupiter.api.Test;

class IoLeaseGateTest {
  private final AtomicBoolean valid = new AtomicBoolean(true);
  private final IoLeaseGate gate = new IoLeaseGate(valid::get, Env.system());

  private CompletableFuture<Thread> waiting() {
    return CompletableFuture.supplyAsync(() -> {
      try {
        gate.await();
      } catch (DeviceException e) {
        throw new IllegalStateException(e);
      }
      return Thread.currentThread();
    });
  }

  @Test
  void aRequestAfterLeaseExpiryWaitsForTheRenewal() throws Exception {
    gate.await();
    valid.set(false);
    var waits = waiting();
    assertThatThrownBy(() -> waits.get(200, TimeUnit.MILLISECONDS))
        .isInstanceOf(TimeoutException.class);
    valid.set(true);
    gate.resume();
    assertThat(waits.get(TestTimeout.SECONDS, TimeUnit.SECONDS)).isNotNull();
  }

  /** R7: the lease is checked when a request is submitted, however long ago the request arrived. */
  @Test
  void nothingIsSubmittedFromTheEndOfTheLeaseToItsRenewal() throws Exception {
    gate.submit();
    gate.returned();
    valid.set(false);
    var submitted =
        CompletableFuture.supplyAsync(() -> {
          try {
            gate.submit();
            return valid.get();
          } catch (DeviceException e) {
            throw new IllegalStateException(e);
          }
        });
    assertThatThrownBy(() -> submitted.get(200, TimeUnit.MILLISECONDS))
        .isInstanceOf(TimeoutException.class);
    // A waiting request is not counted.
    assertThat(gate.drained().get(TestTimeout.SECONDS, TimeUnit.SECONDS)).isNull();
    valid.set(true);
    assertThat(submitted.get(TestTimeout.SECONDS, TimeUnit.SECONDS)).isTrue();
    gate.returned();
  }

  @Test
  void aHoldIsCompleteWhenWhatWasSubmittedHasReturnedAndLetsNothingMoreThrough() throws Exception {
    gate.submit();
    gate.submit();
    var held = gate.hold();
    assertThat(held).isNotDone();
    gate.returned();
    assertThat(held).isNotDone();

    var waits =
        CompletableFuture.supplyAsync(() -> {
          try {
            gate.submit();
            return true;
          } catch (DeviceException e) {
            throw new IllegalStateException(e);
          }
        });
    gate.returned();
    assertThat(held.get(TestTimeout.SECONDS, TimeUnit.SECONDS)).isNull();
    // A waiting request is not counted.
    assertThat(gate.hold().get(TestTimeout.SECONDS, TimeUnit.SECONDS)).isNull();
    assertThat(waits).isNotDone();

    gate.resume();
    assertThat(waits.get(TestTimeout.SECONDS, TimeUnit.SECONDS)).isTrue();
    assertThat(gate.hold()).isNotDone();
    gate.returned();
  }

  @Test
  void theEndIsCompleteWhenWhatWasSubmittedHasReturned() throws Exception {
    gate.submit();
    gate.end("it was ejected");
    var drained = gate.drained();
    assertThat(drained).isNotDone();
    gate.returned();
    assertThat(drained.get(TestTimeout.SECONDS, TimeUnit.SECONDS)).isNull();
    assertThatThrownBy(gate::submit).isInstanceOf(DeviceException.class);
    assertThat(gate.drained().get(TestTimeout.SECONDS, TimeUnit.SECONDS)).isNull();
  }

  /** The disk may return before the abandoned requests have taken effect on it. */
  @Test
  void aNodeIsNotSilentBeforeWhatItLeftBehindHasReturned() throws Exception {
    gate.submit();
    gate.abandoned(1);
    gate.returned();
    gate.end("test");
    assertThat(gate.drained().get(TestTimeout.SECONDS, TimeUnit.SECONDS)).isNull();
    var silent = gate.quiescent();
    assertThat(silent).isNotDone();
    gate.abandonedReturned();
    assertThat(silent.get(TestTimeout.SECONDS, TimeUnit.SECONDS)).isNull();
  }

  /** This happens when the disks hang one after another. */
  @Test
  void whatIsLeftBehindAfterTheEndCountsAsWell() throws Exception {
    gate.submit();
    gate.submit();
    gate.end("test");
    var silent = gate.quiescent();
    for (int i = 0; i < 2; i++) {
      assertThat(silent).isNotDone();
      gate.abandoned(1);
      gate.returned();
      assertThat(silent).isNotDone();
      gate.abandonedReturned();
    }
    assertThat(silent.get(TestTimeout.SECONDS, TimeUnit.SECONDS)).isNull();
  }

  @Test
  void itIsNotSilentEitherBeforeADiskThatIsOutHasAnswered() throws Exception {
    var begun = new CompletableFuture<Void>();
    var answers = new CompletableFuture<Void>();
    var disk = new SimDisk("disk", 1 << 20);
    disk.hook(_ -> {
      begun.complete(null);
      answers.join();
    });
    try (var device =
        new LeasedDevice(disk, new ArrayIoLease(gate, new PostLeaseWriteRegistry()))) {
      var write =
          CompletableFuture.runAsync(() -> {
            try {
              device.write(0, ByteBuffer.allocate(512), WriteOption.NONE);
            } catch (IOException e) {
              throw new UncheckedIOException(e);
            }
          });
      begun.get(TestTimeout.SECONDS, TimeUnit.SECONDS);
      device.leaveBehind();
      gate.end("test");
      assertThat(gate.drained().get(TestTimeout.SECONDS, TimeUnit.SECONDS)).isNull();
      var silent = gate.quiescent();
      boolean early = silent.isDone();
      answers.complete(null);
      assertThat(early).isFalse();
      assertThat(silent.get(TestTimeout.SECONDS, TimeUnit.SECONDS)).isNull();
      assertThat(write).failsWithin(TestTimeout.AFTER);
    }
  }

  @Test
  void aRenewalThatNobodyToldOfIsNoticed() throws Exception {
    valid.set(false);
    var waits = waiting();
    valid.set(true);
    assertThat(waits.get(TestTimeout.SECONDS, TimeUnit.SECONDS)).isNotNull();
  }

  @Test
  void theEndOfTheIncarnationFailsEverybodyWhateverTheLeaseSays() {
    valid.set(false);
    var waits = waiting();
    gate.end("it was ejected");
    await().until(waits::isDone);
    valid.set(true);
    gate.end("another reason");
    assertThatThrownBy(gate::await)
        .isInstanceOfSatisfying(
            DeviceException.class, e -> assertThat(e.failure()).isEqualTo(IoFailure.CLOSED))
        .hasMessage("the node left the cluster: it was ejected");
    assertThat(waits).isCompletedExceptionally();
  }

  @Test
  void anInterruptIsKeptForLater() throws Exception {
    valid.set(false);
    var interrupted = new CompletableFuture<Boolean>();
    Thread thread =
        Thread.ofPlatform()
            .start(() -> {
              try {
                gate.await();
                interrupted.complete(Thread.currentThread().isInterrupted());
              } catch (DeviceException e) {
                interrupted.completeExceptionally(e);
              }
            });
    thread.interrupt();
    assertThatThrownBy(() -> interrupted.get(200, TimeUnit.MILLISECONDS))
        .isInstanceOf(TimeoutException.class);
    valid.set(true);
    assertThat(interrupted.get(TestTimeout.SECONDS, TimeUnit.SECONDS)).isTrue();
  }

  @Test
  void writesThatCameBackTooLateAreRemembered() {
    for (int i = 0; i < 200; i++) {
      gate.reportLateWrite("a", SectorRange.ofLength(i, 1));
    }
    assertThat(gate.lateWrites())
        .hasSize(100)
        .startsWith(new PostLeaseWriteRange("a", new SectorRange(0, 1)));
  }
}

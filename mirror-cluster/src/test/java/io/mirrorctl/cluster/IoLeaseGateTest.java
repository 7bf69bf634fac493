package io.mirrorctl.cluster;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.LateWriteRange;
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

  private CompletableFuture<Thread> awaitAsync() {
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
    var waiter = awaitAsync();
    assertThatThrownBy(() -> waiter.get(200, TimeUnit.MILLISECONDS))
        .isInstanceOf(TimeoutException.class);
    valid.set(true);
    gate.resume();
    assertThat(waiter.get(TestTimeout.SECONDS, TimeUnit.SECONDS)).isNotNull();
  }

  /** R7: the lease is checked when a request is submitted, however long ago the request arrived. */
  @Test
  void nothingIsSubmittedBetweenLeaseExpiryAndRenewal() throws Exception {
    gate.admit();
    gate.onCompleted();
    valid.set(false);
    var submitted =
        CompletableFuture.supplyAsync(() -> {
          try {
            gate.admit();
            return valid.get();
          } catch (DeviceException e) {
            throw new IllegalStateException(e);
          }
        });
    assertThatThrownBy(() -> submitted.get(200, TimeUnit.MILLISECONDS))
        .isInstanceOf(TimeoutException.class);
    // A waiting request is not counted.
    assertThat(gate.whenDrained().get(TestTimeout.SECONDS, TimeUnit.SECONDS)).isNull();
    valid.set(true);
    assertThat(submitted.get(TestTimeout.SECONDS, TimeUnit.SECONDS)).isTrue();
    gate.onCompleted();
  }

  @Test
  void aHoldDrainsRequestsInFlightAndBlocksNewOnes() throws Exception {
    gate.admit();
    gate.admit();
    var held = gate.pause();
    assertThat(held).isNotDone();
    gate.onCompleted();
    assertThat(held).isNotDone();

    var waiter =
        CompletableFuture.supplyAsync(() -> {
          try {
            gate.admit();
            return true;
          } catch (DeviceException e) {
            throw new IllegalStateException(e);
          }
        });
    gate.onCompleted();
    assertThat(held.get(TestTimeout.SECONDS, TimeUnit.SECONDS)).isNull();
    // A waiting request is not counted.
    assertThat(gate.pause().get(TestTimeout.SECONDS, TimeUnit.SECONDS)).isNull();
    assertThat(waiter).isNotDone();

    gate.resume();
    assertThat(waiter.get(TestTimeout.SECONDS, TimeUnit.SECONDS)).isTrue();
    assertThat(gate.pause()).isNotDone();
    gate.onCompleted();
  }

  @Test
  void anEndedGateIsDrainedWhenItsRequestsHaveCompleted() throws Exception {
    gate.admit();
    gate.end("it was ejected");
    var drained = gate.whenDrained();
    assertThat(drained).isNotDone();
    gate.onCompleted();
    assertThat(drained.get(TestTimeout.SECONDS, TimeUnit.SECONDS)).isNull();
    assertThatThrownBy(gate::admit).isInstanceOf(DeviceException.class);
    assertThat(gate.whenDrained().get(TestTimeout.SECONDS, TimeUnit.SECONDS)).isNull();
  }

  /** The disk may return before the abandoned requests have taken effect on it. */
  @Test
  void aNodeIsNotQuiescentUntilItsAbandonedRequestsComplete() throws Exception {
    gate.admit();
    gate.onAbandoned(1);
    gate.onCompleted();
    gate.end("test");
    assertThat(gate.whenDrained().get(TestTimeout.SECONDS, TimeUnit.SECONDS)).isNull();
    var quiescent = gate.whenQuiescent();
    assertThat(quiescent).isNotDone();
    gate.onAbandonedCompleted();
    assertThat(quiescent.get(TestTimeout.SECONDS, TimeUnit.SECONDS)).isNull();
  }

  /** This happens when the disks hang one after another. */
  @Test
  void requestsAbandonedAfterTheGateEndsAlsoDelayQuiescence() throws Exception {
    gate.admit();
    gate.admit();
    gate.end("test");
    var quiescent = gate.whenQuiescent();
    for (int i = 0; i < 2; i++) {
      assertThat(quiescent).isNotDone();
      gate.onAbandoned(1);
      gate.onCompleted();
      assertThat(quiescent).isNotDone();
      gate.onAbandonedCompleted();
    }
    assertThat(quiescent.get(TestTimeout.SECONDS, TimeUnit.SECONDS)).isNull();
  }

  @Test
  void aNodeIsNotQuiescentUntilAnAbandonedDiskResponds() throws Exception {
    var begun = new CompletableFuture<Void>();
    var response = new CompletableFuture<Void>();
    var disk = new SimDisk("disk", 1 << 20);
    disk.setHook(_ -> {
      begun.complete(null);
      response.join();
    });
    try (var device = new LeasedDevice(disk, new ArrayIoLease(gate, new LateWriteRegistry()))) {
      var write =
          CompletableFuture.runAsync(() -> {
            try {
              device.write(0, ByteBuffer.allocate(512), WriteOption.NONE);
            } catch (IOException e) {
              throw new UncheckedIOException(e);
            }
          });
      begun.get(TestTimeout.SECONDS, TimeUnit.SECONDS);
      device.abandonRequests();
      gate.end("test");
      assertThat(gate.whenDrained().get(TestTimeout.SECONDS, TimeUnit.SECONDS)).isNull();
      var quiescent = gate.whenQuiescent();
      boolean early = quiescent.isDone();
      response.complete(null);
      assertThat(early).isFalse();
      assertThat(quiescent.get(TestTimeout.SECONDS, TimeUnit.SECONDS)).isNull();
      assertThat(write).failsWithin(TestTimeout.AFTER);
    }
  }

  @Test
  void aRenewalIsDetectedWithoutANotification() throws Exception {
    valid.set(false);
    var waiter = awaitAsync();
    valid.set(true);
    assertThat(waiter.get(TestTimeout.SECONDS, TimeUnit.SECONDS)).isNotNull();
  }

  @Test
  void allRequestsFailAfterTheIncarnationEndsEvenWithAValidLease() {
    valid.set(false);
    var waiter = awaitAsync();
    gate.end("it was ejected");
    await().until(waiter::isDone);
    valid.set(true);
    gate.end("another reason");
    assertThatThrownBy(gate::await)
        .isInstanceOfSatisfying(
            DeviceException.class, e -> assertThat(e.failure()).isEqualTo(IoFailure.CLOSED))
        .hasMessage("the node left the cluster: it was ejected");
    assertThat(waiter).isCompletedExceptionally();
  }

  @Test
  void anInterruptIsPreservedAndDoesNotEndTheWait() throws Exception {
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
  void lateWritesAreRecordedUpToALimit() {
    for (int i = 0; i < 200; i++) {
      gate.reportLateWrite("a", SectorRange.ofLength(i, 1));
    }
    assertThat(gate.lateWrites())
        .hasSize(100)
        .startsWith(new LateWriteRange("a", new SectorRange(0, 1)));
  }
}

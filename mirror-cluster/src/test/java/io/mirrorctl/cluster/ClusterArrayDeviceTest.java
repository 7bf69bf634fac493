package io.mirrorctl.cluster;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.cluster.DiskPathFailureDiagnoser.RetryDiagnosis;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.LostWriteReporter;
import io.mirrorctl.core.block.RetryOnAnyNodeException;
import io.mirrorctl.core.block.Transfer;
import io.mirrorctl.core.block.Transfer.Failed;
import io.mirrorctl.core.block.Transfer.Outcome;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimFault;
import io.mirrorctl.core.simulation.SimOperation;
import java.io.IOException;
import java.lang.reflect.Proxy;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.Test;

/** Tests the errors that clients receive for requests that their node cannot execute. */
class ClusterArrayDeviceTest {
  private static final ClusterArrayDevice.Admission ADMIT_ALL =
      new ClusterArrayDevice.Admission() {
        @Override
        public boolean tryAdmit(boolean isWrite) {
          return true;
        }

        @Override
        public void admit(boolean isWrite) {}
      };

  private final CompletableFuture<RetryDiagnosis> outlook = new CompletableFuture<>();
  private final List<Outcome> outcomes = new ArrayList<>();

  /** Starts a write as part of a batch, which the array fails immediately. */
  private void startWrite(IoFailure failure) {
    var cause = new DeviceException(failure, "cannot");
    var array =
        (BlockDevice)
            Proxy.newProxyInstance(
                BlockDevice.class.getClassLoader(),
                new Class<?>[] {BlockDevice.class},
                (_, method, arguments) -> {
                  assertThat(method.getName()).isEqualTo("start");
                  ((Transfer) arguments[3]).ended(new Failed(cause));
                  return true;
                });
    var device = new ClusterArrayDevice(array, ADMIT_ALL, Optional.empty(), () -> outlook);
    Batch batch = Batch.withoutFiles();
    assertThat(
            device.start(batch, 0, ByteBuffer.allocate(512), Transfer.write(false, outcomes::add)))
        .isTrue();
    device.drain("is stopped"); // This does not wait until the client has been notified.
  }

  /** Sends a flush that the array fails. */
  private void flush(IoFailure failure) throws IOException {
    var array =
        (BlockDevice)
            Proxy.newProxyInstance(
                BlockDevice.class.getClassLoader(),
                new Class<?>[] {BlockDevice.class},
                (_, _, _) -> {
                  throw new DeviceException(failure, "cannot");
                });
    new ClusterArrayDevice(array, ADMIT_ALL, Optional.empty(), () -> outlook).flush();
  }

  /** No data is lost on the disks. */
  @Test
  void aFlushThatFailsOnlyOnThisNodeIsToBeRetriedOnAnother() {
    outlook.complete(RetryDiagnosis.RETRY_ELSEWHERE);
    assertThatThrownBy(() -> flush(IoFailure.VOLATILE_LOSS))
        .isInstanceOf(RetryOnAnyNodeException.class);
  }

  /** A repeated flush would succeed even though data was lost. */
  @Test
  void aFlushThatFailsBecauseNoDiskIsReachableIsNotToBeRetried() {
    outlook.complete(RetryDiagnosis.RETRY_LATER);
    assertThatThrownBy(() -> flush(IoFailure.MEDIUM))
        .isInstanceOfSatisfying(
            DeviceException.class, e -> assertThat(e.failure()).isEqualTo(IoFailure.VOLATILE_LOSS));
  }

  /** An attached host then waits, instead of passing the error on to its program. */
  @Test
  void aFlushThatFailsDuringAnOutageNamesTheOutageAsItsCause() {
    outlook.complete(RetryDiagnosis.RETRY_LATER);
    assertThatThrownBy(() -> flush(IoFailure.MEDIUM))
        .cause()
        .hasFieldOrPropertyWithValue("failure", IoFailure.GONE);
  }

  /** The array reported the loss to the first flush, whose client has to wait for the response. */
  @Test
  void aLossIsVisibleToOtherClientsWhileItsCauseIsBeingDetermined() throws Exception {
    var disk = new SimDisk("disk", 4096);
    var device = new ClusterArrayDevice(disk, ADMIT_ALL, Optional.empty(), () -> outlook);
    var one = new LostWriteReporter(device);
    var other = new LostWriteReporter(device);
    disk.inject(SimFault.flushes(IoFailure.OTHER));
    CompletableFuture<Void> first =
        CompletableFuture.runAsync(() ->
            assertThatThrownBy(one::flush)
                .hasFieldOrPropertyWithValue("failure", IoFailure.VOLATILE_LOSS));
    Awaitility.await().until(() -> disk.count(SimOperation.Kind.FLUSH) == 1);
    disk.heal();

    assertThatThrownBy(other::flush)
        .hasFieldOrPropertyWithValue("failure", IoFailure.VOLATILE_LOSS);
    assertThat(first).isNotDone();
    outlook.complete(RetryDiagnosis.NO_RETRY);
    first.get();
    one.flush();
    other.flush();
  }

  private DeviceException reportedError() {
    assertThat(outcomes).hasSize(1);
    return ((Failed) outcomes.getFirst()).cause();
  }

  @Test
  void aStartedWriteFailsAsRetryableOnceAnotherNodeIsKnownToReachTheDisks() {
    startWrite(IoFailure.MEDIUM);
    assertThat(outcomes).isEmpty();
    outlook.complete(RetryDiagnosis.RETRY_ELSEWHERE);
    assertThat(reportedError()).isInstanceOf(RetryOnAnyNodeException.class);
    assertThat(reportedError().failure()).isEqualTo(IoFailure.GONE);
  }

  @Test
  void aRequestThatThisNodeCanSoonExecuteFailsAsBusy() {
    startWrite(IoFailure.MEDIUM);
    outlook.complete(RetryDiagnosis.RETRY_NOW);
    assertThat(reportedError()).isInstanceOf(RetryOnAnyNodeException.class);
    assertThat(reportedError().failure()).isEqualTo(IoFailure.BUSY);
  }

  @Test
  void aRequestThatNoNodeCanExecuteKeepsItsError() {
    startWrite(IoFailure.MEDIUM);
    outlook.complete(RetryDiagnosis.NO_RETRY);
    assertThat(reportedError().failure()).isEqualTo(IoFailure.MEDIUM);
  }

  /** Initiators retry a command in that case, whereas they give up after a medium error. */
  @Test
  void aFailureBecauseNoDiskIsReachableIsNotAMediumError() {
    startWrite(IoFailure.MEDIUM);
    outlook.complete(RetryDiagnosis.RETRY_LATER);
    assertThat(reportedError().failure()).isEqualTo(IoFailure.GONE);
  }

  @Test
  void anInvalidRequestFailsImmediately() {
    startWrite(IoFailure.INVALID);
    assertThat(reportedError().failure()).isEqualTo(IoFailure.INVALID);
  }
}

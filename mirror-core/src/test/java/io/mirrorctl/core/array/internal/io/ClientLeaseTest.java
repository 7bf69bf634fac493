package io.mirrorctl.core.array.internal.io;

import static io.mirrorctl.core.array.ArrayRig.assertEqualData;
import static io.mirrorctl.core.array.ArrayRig.bytes;
import static io.mirrorctl.core.array.ArrayRig.filled;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import com.google.common.util.concurrent.Uninterruptibles;
import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.array.AsyncBatchDisk;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.ClientLivenessCheck;
import io.mirrorctl.core.block.DeviceFeature;
import io.mirrorctl.core.block.Transfer;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimOperation;
import java.io.IOException;
import java.util.EnumSet;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.stream.Stream;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;

/**
 * Tests a client that abandons a connection while its requests on that connection are still queued.
 */
class ClientLeaseTest {
  private static final int BLOCK = 4096;

  private final List<SimDisk> disks = ArrayRig.disks(2);
  private final AtomicBoolean valid = new AtomicBoolean(true);
  private final ClientLivenessCheck lease = new ClientLivenessCheck(valid::get);
  private final ExecutorService threads = Executors.newCachedThreadPool();
  private LocalMirror mirror;

  @BeforeEach
  void assemble() throws IOException {
    disks.forEach(
        disk -> disk.features(EnumSet.of(DeviceFeature.DISCARD, DeviceFeature.DISCARD_ZEROES)));
    ArrayRig.createArray(BitmapKind.INTERNAL, disks);
    mirror =
        ArrayRig.assemble(disks.stream().map(disk -> new AsyncBatchDisk(disk, threads)).toList());
    ArrayRig.write(mirror, 0, 1, 4 * BLOCK);
  }

  @AfterEach
  void close() throws IOException {
    mirror.close();
    threads.shutdownNow();
  }

  /** A modification of the second block, and possibly of other blocks. */
  interface Change {
    void applyTo(BlockDevice device) throws IOException;
  }

  static Stream<Change> changes() {
    return Stream.of(
        device -> device.write(BLOCK, filled(9, BLOCK)),
        device -> device.write(BLOCK + 1, filled(9, 100)),
        device -> device.writeZeroes(BLOCK, BLOCK, WriteOption.NONE),
        device -> device.discard(BLOCK, BLOCK, WriteOption.NONE),
        device ->
            device.update(
                BLOCK,
                BLOCK,
                held -> {
                  held.put(bytes(9, BLOCK));
                  return true;
                },
                WriteOption.NONE));
  }

  @ParameterizedTest
  @MethodSource("changes")
  void anExpiredRequestDoesNotOverwriteNewerData(Change change) throws Exception {
    var writeEntered = new CountDownLatch(1);
    var releaseWrite = new CountDownLatch(1);
    disks
        .getFirst()
        .setHook(operation -> {
          if (operation.kind() == SimOperation.Kind.WRITE && writeEntered.getCount() > 0) {
            writeEntered.countDown();
            Uninterruptibles.awaitUninterruptibly(releaseWrite);
          }
        });
    CompletableFuture<Void> first = applyAsync(device -> device.write(0, filled(2, 4 * BLOCK)));
    writeEntered.await();
    Thread[] late = new Thread[1];
    CompletableFuture<Void> queuedRequest =
        applyAsync(device -> {
          late[0] = Thread.currentThread();
          Void _ =
              lease.run(() -> {
                change.applyTo(device);
                return null;
              });
        });
    Awaitility.await().until(() -> late[0] != null && late[0].getState() == Thread.State.WAITING);
    valid.set(false);
    CompletableFuture<Void> newer = applyAsync(device -> device.write(BLOCK, filled(3, BLOCK)));
    releaseWrite.countDown();

    first.get(TestTimeout.SECONDS, TimeUnit.SECONDS);
    newer.get(TestTimeout.SECONDS, TimeUnit.SECONDS);
    assertThatThrownBy(() -> queuedRequest.get(TestTimeout.SECONDS, TimeUnit.SECONDS))
        .rootCause()
        .isInstanceOf(ClientLivenessCheck.ExpiredException.class);
    assertThat(ArrayRig.read(mirror, BLOCK, BLOCK)).isEqualTo(bytes(3, BLOCK));
    assertThat(ArrayRig.read(mirror, 0, BLOCK)).isEqualTo(bytes(2, BLOCK));
    assertEqualData(disks.get(0), disks.get(1));
  }

  private CompletableFuture<Void> applyAsync(Change change) {
    return CompletableFuture.runAsync(
        () -> {
          try {
            change.applyTo(mirror.device());
          } catch (IOException e) {
            throw new IllegalStateException(e);
          }
        },
        task -> Thread.ofPlatform().start(task));
  }

  @ParameterizedTest
  @MethodSource("changes")
  void aRequestWithAValidLeaseIsExecuted(Change change) throws Exception {
    Void _ =
        lease.run(() -> {
          change.applyTo(mirror.device());
          return null;
        });
    assertThat(ArrayRig.read(mirror, BLOCK, BLOCK)).isNotEqualTo(bytes(1, BLOCK));
  }

  /** The lease is checked while the range is locked, so that no other request can intervene. */
  @Test
  void aStartedWriteAlsoChecksTheLeaseOnceItHoldsItsRange() throws Exception {
    Batch batch = Batch.withoutFiles();
    var ended = new LinkedBlockingQueue<Transfer.Outcome>();
    Transfer other = Transfer.write(false, ended::add);
    var late =
        new Transfer.Write(false) {
          private boolean othersWait;

          @Override
          public boolean mayBegin() {
            othersWait = !mirror.device().start(batch, BLOCK, filled(3, BLOCK), other);
            return false;
          }

          @Override
          public void ended(Outcome outcome) {
            throw new AssertionError("it was never started");
          }
        };
    assertThat(mirror.device().start(batch, BLOCK, filled(2, BLOCK), late)).isFalse();
    assertThat(late.othersWait).isTrue();
    batch.submit();
    assertThat(ArrayRig.read(mirror, BLOCK, BLOCK)).isEqualTo(bytes(1, BLOCK));

    assertThat(mirror.device().start(batch, BLOCK, filled(4, BLOCK), other)).isTrue();
    batch.submit();
    assertThat(ended.take()).isEqualTo(Transfer.Outcome.DONE);
    assertThat(ArrayRig.read(mirror, BLOCK, BLOCK)).isEqualTo(bytes(4, BLOCK));
  }
}

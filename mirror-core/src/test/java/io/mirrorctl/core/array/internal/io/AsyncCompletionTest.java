package io.mirrorctl.core.array.internal.io;

import static io.mirrorctl.core.array.ArrayRig.bytes;
import static io.mirrorctl.core.array.ArrayRig.createArray;
import static io.mirrorctl.core.array.ArrayRig.dataStart;
import static io.mirrorctl.core.array.ArrayRig.disks;
import static io.mirrorctl.core.array.ArrayRig.filled;
import static io.mirrorctl.core.array.ArrayRig.onDisk;
import static io.mirrorctl.core.array.ArrayRig.read;
import static io.mirrorctl.core.array.ArrayRig.write;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.array.AsyncBatchDisk;
import io.mirrorctl.core.array.StuckDisk;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.ForwardingDevice;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.Transfer;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimFault;
import io.mirrorctl.core.simulation.SimOperation;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.LinkedBlockingQueue;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/**
 * Tests that the caller of an asynchronous request is notified of its completion and that the array
 * can stop, whatever fails.
 */
@Timeout(value = TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class AsyncCompletionTest {
  private static final int BLOCK = 4096;

  private final ExecutorService threads = Executors.newCachedThreadPool();
  private final Batch batch = Batch.withoutFiles();
  private final BlockingQueue<Transfer.Outcome> outcomes = new LinkedBlockingQueue<>();
  private final List<SimDisk> disks = disks(2);

  @BeforeEach
  void create() throws IOException {
    createArray(BitmapKind.INTERNAL, disks);
  }

  @AfterEach
  void shutDownThreads() {
    threads.shutdownNow();
  }

  private LocalMirror assemble() throws IOException {
    LocalMirror mirror =
        ArrayRig.assemble(disks.stream().map(disk -> new AsyncBatchDisk(disk, threads)).toList());
    write(mirror, 0, 1, BLOCK); // This sets the chunk's bitmap bit.
    return mirror;
  }

  private static void addThrowingListener(LocalMirror mirror) {
    mirror
        .array()
        .listen(event -> {
          throw new IllegalStateException("planted");
        });
  }

  @Test
  void aReadCompletesEvenIfAListenerThrows() throws Exception {
    try (LocalMirror mirror = assemble()) {
      addThrowingListener(mirror);
      for (SimDisk disk : disks) {
        disk.inject(SimFault.reads(onDisk(disk, 0, BLOCK), IoFailure.MEDIUM));
      }
      Transfer transfer = Transfer.read(outcomes::add);
      assertThat(mirror.device().start(batch, 0, ByteBuffer.allocate(BLOCK), transfer)).isTrue();
      batch.submit();
      assertThat(outcomes.take()).isInstanceOf(Transfer.Failed.class);
    }
  }

  @Test
  void aWriteCompletesEvenIfAListenerThrows() throws Exception {
    try (LocalMirror mirror = assemble()) {
      addThrowingListener(mirror);
      for (SimDisk disk : disks) {
        disk.inject(SimFault.writes(onDisk(disk, 0, BLOCK), IoFailure.MEDIUM));
      }
      Transfer transfer = Transfer.write(false, outcomes::add);
      assertThat(mirror.device().start(batch, 0, filled(2, BLOCK), transfer)).isTrue();
      batch.submit();
      assertThat(outcomes.take()).isInstanceOf(Transfer.Failed.class);
      disks.forEach(SimDisk::heal);
      write(mirror, 0, 3, BLOCK);
      assertThat(read(mirror, 0, BLOCK)).isEqualTo(bytes(3, BLOCK));
    }
  }

  @Test
  void aReadIntoABufferThatCannotBeFilledDoesNotBegin() throws Exception {
    try (LocalMirror mirror = assemble()) {
      ByteBuffer readOnlyBuffer = ByteBuffer.allocate(BLOCK).asReadOnlyBuffer();
      assertThat(mirror.device().start(batch, 0, readOnlyBuffer, Transfer.read(outcomes::add)))
          .isFalse();
      batch.submit();
    }
    assertThat(outcomes).isEmpty();
  }

  /** The first disk is slow to respond to the read, and the driver of the other disk has a bug. */
  @Test
  void aReadCompletesEvenIfItHitsABug() throws Exception {
    SimDisk slowDisk;
    try (LocalMirror mirror = ArrayRig.assemble(disks)) {
      write(mirror, 0, 1, BLOCK);
      slowDisk = ArrayRig.readerOf(mirror, disks, 0);
    }
    List<BlockDevice> devices = new ArrayList<>();
    boolean[] broken = new boolean[1];
    SimDisk reader = slowDisk.reopen();
    for (SimDisk disk : disks) {
      devices.add(
          disk == slowDisk ? new AsyncBatchDisk(reader, threads) : throwingDevice(disk, broken));
    }
    try (LocalMirror mirror = ArrayRig.assemble(devices)) {
      long data = dataStart(reader);
      broken[0] = true;
      try (var _ =
          new StuckDisk(reader, o -> o.kind() == SimOperation.Kind.READ && o.offset() >= data)) {
        Transfer transfer = Transfer.read(outcomes::add);
        assertThat(mirror.device().start(batch, 0, ByteBuffer.allocate(BLOCK), transfer)).isTrue();
        batch.submit();
        assertThat(outcomes.take()).isInstanceOf(Transfer.Failed.class);
      } finally {
        broken[0] = false;
      }
    }
  }

  private static BlockDevice throwingDevice(SimDisk disk, boolean[] shouldThrow) {
    return new ForwardingDevice(disk.reopen()) {
      @Override
      public void read(long offset, ByteBuffer into) throws IOException {
        if (shouldThrow[0]) {
          throw new IllegalStateException("planted");
        }
        super.read(offset, into);
      }
    };
  }
}

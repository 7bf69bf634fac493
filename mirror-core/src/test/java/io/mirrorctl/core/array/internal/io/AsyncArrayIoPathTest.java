package io.mirrorctl.core.array.internal.io;

import static io.mirrorctl.core.array.ArrayRig.assertEqualData;
import static io.mirrorctl.core.array.ArrayRig.bytes;
import static io.mirrorctl.core.array.ArrayRig.createArray;
import static io.mirrorctl.core.array.ArrayRig.dataStart;
import static io.mirrorctl.core.array.ArrayRig.disks;
import static io.mirrorctl.core.array.ArrayRig.filled;
import static io.mirrorctl.core.array.ArrayRig.onDisk;
import static io.mirrorctl.core.array.ArrayRig.read;
import static io.mirrorctl.core.array.ArrayRig.state;
import static io.mirrorctl.core.array.ArrayRig.write;
import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.util.concurrent.Uninterruptibles;
import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.array.AsyncBatchDisk;
import io.mirrorctl.core.array.ClusteredArrayRig;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.StuckDisk;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.block.Transfer;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimFault;
import io.mirrorctl.core.simulation.SimOperation;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.atomic.AtomicBoolean;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

@Timeout(value = TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class AsyncArrayIoPathTest {
  private static final int BLOCK = 4096;

  /**
   * An offset in a chunk that has never been written. The same holds at the same distance beyond
   * it.
   */
  private static final long UNWRITTEN_OFFSET = 10 * ArrayRig.CHUNK;

  private final ExecutorService threads = Executors.newCachedThreadPool();
  private final Batch batch = Batch.withoutFiles();
  private final BlockingQueue<Transfer.Outcome> outcomes = new LinkedBlockingQueue<>();
  private final List<SimDisk> disks = disks(2);
  private LocalMirror mirror;

  @BeforeEach
  void assemble() throws IOException {
    createArray(BitmapKind.INTERNAL, disks);
    mirror = assemble(ArrayOptions.DEFAULT);
    write(mirror, 0, 1, 4 * BLOCK); // This sets the chunk's bitmap bit.
  }

  private LocalMirror assemble(ArrayOptions options) throws IOException {
    return ArrayRig.assemble(
        options, disks.stream().map(disk -> new AsyncBatchDisk(disk, threads)).toList());
  }

  @AfterEach
  void close() throws IOException {
    mirror.close();
    threads.shutdownNow();
  }

  private boolean startWrite(long offset, int fill, boolean durable) {
    return mirror
        .device()
        .start(batch, offset, filled(fill, BLOCK), Transfer.write(durable, outcomes::add));
  }

  private boolean startWrite(long offset, int fill) {
    return startWrite(offset, fill, false);
  }

  private boolean startRead(long offset, ByteBuffer into) {
    return mirror.device().start(batch, offset, into, Transfer.read(outcomes::add));
  }

  private void assertDone(int requests) throws InterruptedException {
    for (int i = 0; i < requests; i++) {
      assertThat(outcomes.take()).isEqualTo(Transfer.Outcome.DONE);
    }
  }

  /** Waits for all completions, because a write unblocks the stop before its client is notified. */
  private void assertAllDone() throws InterruptedException {
    assertDone(1);
    assertThat(outcomes).allMatch(Transfer.Outcome.DONE::equals);
  }

  @Test
  void disksWithoutAsynchronousIoUseABoundedNumberOfThreads() throws Exception {
    List<SimDisk> plain = ArrayRig.newDisks(2);
    try (LocalMirror other = ArrayRig.assemble(ArrayOptions.DEFAULT, plain)) {
      var releaseReads = new CountDownLatch(1);
      for (SimDisk disk : plain) {
        disk.setHook(operation -> {
          if (operation.kind() == SimOperation.Kind.READ) {
            ClusteredArrayRig.awaitUninterruptibly(releaseReads);
          }
        });
      }
      int started = 0;
      try {
        for (int i = 0; i < 2 * AsyncArrayIoPath.MAX_THREADS; i++) {
          ByteBuffer into = ByteBuffer.allocate(BLOCK);
          started += other.device().start(batch, 0, into, Transfer.read(outcomes::add)) ? 1 : 0;
          batch.submit();
        }
      } finally {
        releaseReads.countDown();
      }
      assertThat(started).isEqualTo(AsyncArrayIoPath.MAX_THREADS);
      for (int i = 0; i < started; i++) {
        var _ = outcomes.take();
      }
      Awaitility.await("it starts requests again")
          .until(() ->
              other
                  .device()
                  .start(batch, 0, ByteBuffer.allocate(BLOCK), Transfer.read(outcomes::add)));
      batch.submit();
      var _ = outcomes.take();
    }
  }

  /** Returns whether the clients' busy time advances. */
  private boolean isBusy() {
    long before = mirror.array().clientBusyNanos();
    Uninterruptibles.sleepUninterruptibly(Duration.ofMillis(1));
    return mirror.array().clientBusyNanos() > before;
  }

  @Test
  void clientsAreBusyOnlyWhileARequestIsInFlight() throws Exception {
    assertThat(mirror.array().clientBusyNanos()).as("after a blocking write").isPositive();
    assertThat(isBusy()).isFalse();
    assertThat(startWrite(0, 5)).isTrue();
    assertThat(startWrite(0, 6)).isFalse();
    assertThat(isBusy()).isTrue();
    batch.submit();
    assertDone(1);
    assertThat(isBusy()).isFalse();
  }

  @Test
  void batchedWritesReachAllMembers() throws Exception {
    for (int i = 0; i < 4; i++) {
      assertThat(startWrite((long) i * BLOCK, 10 + i, i == 3)).isTrue();
    }
    assertThat(outcomes).isEmpty();
    batch.submit();
    assertDone(4);

    ByteBuffer first = ByteBuffer.allocate(BLOCK);
    ByteBuffer last = ByteBuffer.allocate(BLOCK);
    assertThat(startRead(0, first)).isTrue();
    assertThat(startRead(3 * BLOCK, last)).isTrue();
    batch.submit();
    assertDone(2);
    assertThat(first.array()).isEqualTo(bytes(10, BLOCK));
    assertThat(last.array()).isEqualTo(bytes(13, BLOCK));
    assertEqualData(disks.get(0), disks.get(1));
  }

  @Test
  void aRequestThatWouldBlockIsNotStarted() throws Exception {
    assertThat(startWrite(1, 5)).as("not whole sectors").isFalse();
    assertThat(startWrite(-BLOCK, 5)).isFalse();
    assertThat(startWrite(mirror.device().sizeBytes(), 5)).isFalse();
    assertThat(startWrite(0, 5)).isTrue();
    assertThat(startWrite(0, 6)).as("another write has the range").isFalse();
    batch.submit();
    assertDone(1);
    assertThat(read(mirror, 0, BLOCK)).isEqualTo(bytes(5, BLOCK));
    assertThat(startWrite(0, 6)).isTrue();
    batch.submit();
    assertDone(1);
  }

  /** Returns the sectors of a disk that hold the array's bitmap bits. */
  private static SectorRange bitmapSectors(SimDisk disk) throws IOException {
    Superblock own = ArrayRig.superblock(disk);
    return SectorRange.ofLength(own.superOffset() + own.bitmapOffset(), 8);
  }

  private StuckDisk blockBitmapWrites(SimDisk disk) throws IOException {
    SectorRange bits = bitmapSectors(disk);
    return new StuckDisk(
        disk, o -> o.kind() == SimOperation.Kind.WRITE && o.offset() == bits.startBytes());
  }

  /** The write does not even go to a member whose bit is already durable. */
  @Test
  void theFirstWriteOfAChunkGoesToNoMemberBeforeItsBit() throws Exception {
    try (var stuck = blockBitmapWrites(disks.get(1))) {
      assertThat(startWrite(UNWRITTEN_OFFSET, 5)).isTrue();
      assertThat(startWrite(UNWRITTEN_OFFSET + BLOCK, 6)).isTrue();
      batch.submit();
      Awaitility.await().until(() -> stuck.stuck() == 1);
      assertThat(startWrite(UNWRITTEN_OFFSET, 7)).as("another write has the range").isFalse();
      assertThat(outcomes).isEmpty();
      for (SimDisk disk : disks) {
        assertThat(disk.peek(dataStart(disk) + UNWRITTEN_OFFSET, 2 * BLOCK)).containsOnly(0);
      }
    }
    assertDone(2);
    assertThat(read(mirror, UNWRITTEN_OFFSET, BLOCK)).isEqualTo(bytes(5, BLOCK));
    assertThat(read(mirror, UNWRITTEN_OFFSET + BLOCK, BLOCK)).isEqualTo(bytes(6, BLOCK));
    assertEqualData(disks.get(0), disks.get(1));
  }

  @Test
  void aMemberThatFailsTheBitmapUpdateOfAFirstWriteIsExcluded() throws Exception {
    disks.get(1).inject(SimFault.writes(bitmapSectors(disks.get(1)), IoFailure.MEDIUM));
    assertThat(startWrite(UNWRITTEN_OFFSET, 5)).isTrue();
    batch.submit();
    assertDone(1);
    assertThat(state(mirror, disks.get(1))).isInstanceOf(MemberState.Faulty.class);
    assertThat(read(mirror, UNWRITTEN_OFFSET, BLOCK)).isEqualTo(bytes(5, BLOCK));
  }

  @Test
  void aFirstWriteWhoseBitFailsOnAllMembersIsTriedOnceMore() throws Exception {
    for (SimDisk disk : disks) {
      disk.inject(SimFault.writes(bitmapSectors(disk), IoFailure.MEDIUM).once());
    }
    assertThat(startWrite(UNWRITTEN_OFFSET, 5)).isTrue();
    batch.submit();
    assertDone(1);
    assertEqualData(disks.get(0), disks.get(1));

    for (SimDisk disk : disks) {
      disk.inject(SimFault.writes(bitmapSectors(disk), IoFailure.MEDIUM).times(2));
    }
    assertThat(startWrite(2 * UNWRITTEN_OFFSET, 5)).isTrue();
    batch.submit();
    assertThat(outcomes.take()).isInstanceOf(Transfer.Failed.class);
    write(mirror, 2 * UNWRITTEN_OFFSET, 6, BLOCK);
  }

  @Test
  void aStopWaitsForAFirstWriteThatHasNoBitYet() throws Exception {
    Future<?> stopped;
    try (var stuck = blockBitmapWrites(disks.get(1))) {
      assertThat(startWrite(UNWRITTEN_OFFSET, 5)).isTrue();
      batch.submit();
      Awaitility.await().until(() -> stuck.stuck() == 1);
      stopped =
          threads.submit(() -> {
            mirror.close();
            return null;
          });
      Awaitility.await().until(() -> !startWrite(0, 9));
      assertThat(stopped.isDone()).isFalse();
      batch.submit();
    }
    stopped.get();
    SimDisk first = disks.get(0).reopen();
    assertThat(first.peek(dataStart(first) + UNWRITTEN_OFFSET, BLOCK)).isEqualTo(bytes(5, BLOCK));
    assertEqualData(first, disks.get(1).reopen());
    assertAllDone();
  }

  /** The client may have resent the write on another connection. */
  @Test
  void aFirstWriteWhoseClientHasLeftMeanwhileDoesNotBegin() throws Exception {
    var clientLeft = new AtomicBoolean();
    try (var stuck = blockBitmapWrites(disks.get(1))) {
      var write =
          new Transfer.Write(false) {
            @Override
            public boolean mayBegin() {
              return !clientLeft.get();
            }

            @Override
            public void ended(Outcome outcome) {
              outcomes.add(outcome);
            }
          };
      assertThat(mirror.device().start(batch, UNWRITTEN_OFFSET, filled(5, BLOCK), write)).isTrue();
      batch.submit();
      Awaitility.await().until(() -> stuck.stuck() == 1);
      clientLeft.set(true);
    }
    assertThat(outcomes.take()).isEqualTo(Transfer.Outcome.UNFINISHED);
    assertThat(read(mirror, UNWRITTEN_OFFSET, BLOCK)).containsOnly(0);
    write(mirror, UNWRITTEN_OFFSET, 6, BLOCK);
  }

  /** The write is acknowledged once the failure of the other member is recorded on disk. */
  @Test
  void aWriteThatAMemberFailsIsAcknowledgedWithoutIt() throws Exception {
    disks.get(1).inject(SimFault.writes(onDisk(disks.get(1), 0, BLOCK), IoFailure.MEDIUM));
    assertThat(startWrite(0, 7)).isTrue();
    batch.submit();
    assertDone(1);
    assertThat(state(mirror, disks.get(1))).isInstanceOf(MemberState.Faulty.class);
    assertThat(ArrayRig.superblock(disks.get(0)).events())
        .isGreaterThan(ArrayRig.superblock(disks.get(1)).events());
    assertThat(read(mirror, 0, BLOCK)).isEqualTo(bytes(7, BLOCK));
  }

  /** The write's range is released, and its bitmap bits cause it to be resynced. */
  @Test
  void aWriteThatFailsOnAllMembersReturnsAnErrorAndIsResynced() throws Exception {
    for (SimDisk disk : disks) {
      disk.inject(SimFault.writes(onDisk(disk, 0, BLOCK), IoFailure.MEDIUM).once());
    }
    assertThat(startWrite(0, 7)).isTrue();
    batch.submit();
    assertThat(outcomes.take()).isInstanceOf(Transfer.Failed.class);
    write(mirror, 0, 8, BLOCK);
    ArrayRig.awaitInSync(mirror);
    assertEqualData(disks.get(0), disks.get(1));
  }

  @Test
  void aFailedReadIsRetriedOnTheOtherMember() throws Exception {
    SimDisk reader = ArrayRig.readerOf(mirror, disks, 0);
    reader.inject(SimFault.reads(onDisk(reader, 0, BLOCK), IoFailure.MEDIUM));
    ByteBuffer into = ByteBuffer.allocate(BLOCK);
    assertThat(startRead(0, into)).isTrue();
    batch.submit();
    assertDone(1);
    assertThat(into.array()).isEqualTo(bytes(1, BLOCK));
  }

  /**
   * The old write reaches the disk when the disk recovers, but by then the disk no longer serves
   * reads.
   */
  @Test
  void aHungDiskIsAbandoned() throws Exception {
    mirror.close();
    disks.replaceAll(SimDisk::reopen);
    mirror = assemble(ArrayOptions.DEFAULT.withDiskTimeout(Duration.ofSeconds(1)));
    write(mirror, 0, 1, BLOCK);
    long data = dataStart(disks.get(1));
    try (var _ =
        new StuckDisk(
            disks.get(1), o -> o.kind() == SimOperation.Kind.WRITE && o.offset() >= data)) {
      assertThat(startWrite(0, 7)).isTrue();
      batch.submit();
      assertDone(1);
      assertThat(state(mirror, disks.get(1))).isInstanceOf(MemberState.Faulty.class);
      assertThat(read(mirror, 0, BLOCK)).isEqualTo(bytes(7, BLOCK));
    }
  }

  /** Otherwise the array could stop, or change its members, while a write is in flight. */
  @Test
  void aStopWaitsForRequestsInFlight() throws Exception {
    assertThat(startWrite(0, 7)).isTrue();
    var stopped =
        threads.submit(() -> {
          mirror.close();
          return null;
        });
    Awaitility.await().until(() -> !startWrite(2 * BLOCK, 9));
    assertThat(stopped.isDone()).isFalse();
    batch.submit();
    stopped.get();
    assertAllDone();
    assertEqualData(disks.get(0).reopen(), disks.get(1).reopen());
  }

  @Test
  void aFailureIsReportedWithItsCause() throws Exception {
    for (SimDisk disk : disks) {
      disk.inject(SimFault.reads(onDisk(disk, 0, BLOCK), IoFailure.MEDIUM));
    }
    assertThat(startRead(0, ByteBuffer.allocate(BLOCK))).isTrue();
    batch.submit();
    assertThat(outcomes.take())
        .isInstanceOfSatisfying(
            Transfer.Failed.class,
            failed -> assertThat(failed.cause().failure()).isEqualTo(IoFailure.MEDIUM));
  }
}

package io.mirrorctl.core.array.internal.integrity;

import static io.mirrorctl.core.array.ChecksumBench.DATA;
import static io.mirrorctl.core.array.ChecksumBench.content;
import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.ArrayInternals;
import io.mirrorctl.core.array.AsyncBatchDisk;
import io.mirrorctl.core.array.ChecksumBench;
import io.mirrorctl.core.array.CrashBench;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.array.internal.io.DamagedDataException;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.block.Transfer;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.simulation.ChecksumOracle;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimFault;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.LinkedBlockingQueue;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Like {@code AsyncArrayIoPathTest}, but on an array with checksums (I13, I14). */
@ExtendWith(SuppressLogging.class)
@Timeout(value = TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
class AsyncChecksumsTest {
  private final ExecutorService threads = Executors.newCachedThreadPool();
  private final Batch batch = Batch.withoutFiles();
  private final BlockingQueue<Transfer.Outcome> outcomes = new LinkedBlockingQueue<>();
  private final List<SimDisk> disks = ChecksumBench.covered(BitmapKind.INTERNAL);
  private final MirrorArray array =
      CrashBench.assemble(
          disks.stream().map(disk -> new AsyncBatchDisk(disk, threads)).toList(), false, threads);

  AsyncChecksumsTest() throws IOException {}

  /** Performs the first write after an idle period, which needs a thread. */
  private void performFirstWrite() throws IOException {
    ChecksumBench.write(array, ChecksumBench.BLOCKS - 1, 1);
  }

  @AfterEach
  void close() throws IOException {
    array.close();
    threads.shutdownNow();
  }

  private boolean startRead(ByteBuffer into) {
    return array.device().start(batch, 0, into, Transfer.read(outcomes::add));
  }

  private Transfer.Outcome awaitOutcome() throws InterruptedException {
    batch.submit();
    return outcomes.take();
  }

  private byte[] read() throws InterruptedException {
    ByteBuffer into = ByteBuffer.allocate(BLOCK_BYTES);
    assertThat(startRead(into)).isTrue();
    assertThat(awaitOutcome()).isEqualTo(Transfer.Outcome.DONE);
    return into.array();
  }

  private void write(ByteBuffer from) throws InterruptedException {
    assertThat(array.device().start(batch, 0, from, Transfer.write(false, outcomes::add))).isTrue();
    assertThat(awaitOutcome()).isEqualTo(Transfer.Outcome.DONE);
  }

  /** Loads the checksum pages into the cache. */
  private void warmUp() throws IOException {
    var _ = ChecksumBench.read(array, 0);
  }

  /** Returns the disk from which the first block is read. */
  private SimDisk reader() throws Exception {
    warmUp();
    disks.forEach(SimDisk::clearLog);
    var _ = read();
    return disks.stream().filter(disk -> !disk.log().isEmpty()).findFirst().orElseThrow();
  }

  private SimDisk other(SimDisk one) {
    return disks.get(1 - disks.indexOf(one));
  }

  @Test
  void aReadThatNeedsAnUncachedPageIsNotStartedAsynchronously() throws Exception {
    ArrayInternals.of(array).checksums().subsystem().orElseThrow().table().clearCache();
    assertThat(startRead(ByteBuffer.allocate(BLOCK_BYTES))).isFalse();
    warmUp();
    assertThat(read()).isEqualTo(content(0));
  }

  @Test
  void aPartialBlockReadIsVerified() throws Exception {
    reader().corrupt(DATA, content(9));
    ByteBuffer sector = ByteBuffer.wrap(content(7), 0, 512).slice();
    assertThat(startRead(sector)).isTrue();
    assertThat(awaitOutcome()).isEqualTo(Transfer.Outcome.DONE);
    assertThat(sector.array()).containsOnly(0);
  }

  @Test
  void aReadOfACorruptCopyReturnsCorrectDataAndRepairsIt() throws Exception {
    SimDisk reader = reader();
    reader.corrupt(DATA, content(9));
    assertThat(read()).isEqualTo(content(0));
    assertThat(reader.peek(DATA, BLOCK_BYTES)).isEqualTo(content(0));
  }

  @Test
  void aReadFailsIfAllCopiesAreCorrupt() throws Exception {
    warmUp();
    disks.get(0).corrupt(DATA, content(8));
    disks.get(1).corrupt(DATA, content(9));
    assertThat(startRead(ByteBuffer.allocate(BLOCK_BYTES))).isTrue();
    assertThat(awaitOutcome())
        .isInstanceOfSatisfying(
            Transfer.Failed.class,
            failed -> assertThat(failed.cause().failure()).isEqualTo(IoFailure.MEDIUM));
  }

  @Test
  void dataFromTheOtherDiskIsVerifiedAfterAReadError() throws Exception {
    SimDisk reader = reader();
    reader.inject(
        SimFault.reads(SectorRange.coveringBytes(DATA, BLOCK_BYTES), IoFailure.MEDIUM)
            .healedByRewrite());
    other(reader).corrupt(DATA, content(9));
    assertThat(startRead(ByteBuffer.allocate(BLOCK_BYTES))).isTrue();
    assertThat(awaitOutcome()).isInstanceOf(Transfer.Failed.class);
    assertThat(array.checksums().status().orElseThrow().unresolvedBlocks()).isEqualTo(1);
  }

  @Test
  void aWriteToADamagedBlockCompletesAfterTheRecordIsDurable() throws Exception {
    disks.forEach(disk -> disk.corrupt(DATA, content(9)));
    assertThatThrownBy(this::warmUp).isInstanceOf(DamagedDataException.class);
    performFirstWrite();

    write(ByteBuffer.wrap(content(1)));

    List<SimDisk> copies = List.of(ChecksumBench.disk(0), ChecksumBench.disk(1));
    for (int i = 0; i < copies.size(); i++) {
      copies.get(i).corrupt(0, disks.get(i).peek(0, (int) ChecksumBench.DISK_BYTES));
    }
    try (MirrorArray restarted = ChecksumBench.assemble(copies)) {
      assertThat(ChecksumBench.read(restarted, 0)).isEqualTo(content(1));
    }
  }

  /** The first write waits for its bitmap bit, and the second does not. */
  @ParameterizedTest
  @ValueSource(ints = {1, 2})
  void aWriteRecordsItsChecksum(int writes) throws Exception {
    performFirstWrite();
    for (int version = 1; version <= writes; version++) {
      write(
          ByteBuffer.allocate(2 * BLOCK_BYTES)
              .position(BLOCK_BYTES)
              .put(BLOCK_BYTES, content(version)));
    }
    reader().corrupt(DATA, content(writes - 1));
    assertThat(read()).isEqualTo(content(writes));

    array.clearIdleBits();
    ChecksumBench.store(array);
    ChecksumBench.assertStoredChecksumsValid(disks);
    assertThat(new ChecksumOracle().isCovered(disks)).isTrue();
  }

  @Test
  void aWriteThatFailsOnOneMemberStillRecordsItsChecksum() throws Exception {
    performFirstWrite();
    write(ByteBuffer.wrap(content(1)));
    SectorRange first = SectorRange.coveringBytes(DATA, BLOCK_BYTES);
    disks.get(1).inject(SimFault.writes(first, IoFailure.MEDIUM).once());
    write(ByteBuffer.wrap(content(2)));
    ChecksumBench.assertNoChecksumErrors(array);

    array.members().reAdd("disk1");
    CrashBench.copyAll(array);
    array.clearIdleBits();
    ChecksumBench.assertStoredChecksumsValid(disks);
    ChecksumBench.assertNoChecksumErrors(array);
  }
}

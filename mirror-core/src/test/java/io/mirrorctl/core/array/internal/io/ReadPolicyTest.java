package io.mirrorctl.core.array.internal.io;

import static io.mirrorctl.core.array.ArrayRig.assemble;
import static io.mirrorctl.core.array.ArrayRig.read;
import static io.mirrorctl.core.array.ArrayRig.readerOf;
import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.array.AsyncBatchDisk;
import io.mirrorctl.core.array.ReadPolicy;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.block.Transfer;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimOperation;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Executor;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Predicate;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;
import org.junit.jupiter.params.provider.ValueSource;

/**
 * Tests that a crash never reverts data that a read has returned (I10), regardless of the member
 * that served the read.
 */
class ReadPolicyTest {
  private static final ArrayOptions CLUSTERED =
      ArrayOptions.DEFAULT.withReadPolicy(ReadPolicy.CLUSTERED);
  private static final Executor THREADS = task -> Thread.ofVirtual().start(task);

  private final List<SimDisk> disks = twoDisks();
  private final List<Gate> gates = new ArrayList<>();

  /** Returns two disks with enough read units that each disk is certain to serve some of them. */
  private static List<SimDisk> twoDisks() {
    return List.of(new SimDisk("disk0", 32 << 20), new SimDisk("disk1", 32 << 20));
  }

  @BeforeEach
  void create() throws IOException {
    ArrayRig.createArray(BitmapKind.INTERNAL, disks);
  }

  @AfterEach
  void openGates() {
    gates.forEach(Gate::close);
  }

  /** Polls frequently, because a slow read is redirected to the other disk. */
  private static void awaitThat(Callable<Boolean> condition) {
    await().pollInterval(Duration.ofMillis(1)).until(condition);
  }

  /** Blocks requests of one kind on one disk. */
  private final class Gate implements AutoCloseable {
    private final CountDownLatch closed = new CountDownLatch(1);
    private final AtomicInteger held = new AtomicInteger();

    Gate(SimDisk disk, Predicate<SimOperation> which) {
      gates.add(this);
      disk.setHook(operation -> {
        if (which.test(operation)) {
          held.incrementAndGet();
          try {
            closed.await();
          } catch (InterruptedException e) {
            throw new InterruptedIOException();
          }
        }
      });
    }

    void awaitHeld() {
      awaitThat(() -> held.get() > 0);
    }

    @Override
    public void close() {
      closed.countDown();
    }
  }

  private static Predicate<SimOperation> at(SimOperation.Kind kind, long onDisk) {
    return operation ->
        operation.kind() == kind && operation.touches(SectorRange.coveringBytes(onDisk, 512));
  }

  /** Returns an offset that is read from the second disk while it is not being written. */
  private long offsetServedBySecondDisk(LocalMirror mirror) throws IOException {
    for (long at = 0; at < mirror.sizeBytes(); at += ReadBalancingStrategy.UNIT_BYTES) {
      if (readerOf(mirror, disks, at).equals(disks.get(1))) {
        return at;
      }
    }
    throw new AssertionError("no unit is read from the second disk");
  }

  private long onDisk(long offset) throws IOException {
    return ArrayRig.superblock(disks.getFirst()).dataOffset() * SectorRange.SECTOR_BYTES + offset;
  }

  private static CompletableFuture<Void> writeOnThread(LocalMirror mirror, long offset, int fill) {
    return CompletableFuture.runAsync(
        () -> {
          try {
            ArrayRig.write(mirror, offset, fill, 4096);
          } catch (IOException e) {
            throw new java.io.UncheckedIOException(e);
          }
        },
        THREADS);
  }

  private static CompletableFuture<Byte> readOnThread(LocalMirror mirror, long offset) {
    return CompletableFuture.supplyAsync(
        () -> {
          try {
            return read(mirror, offset, 4096)[0];
          } catch (IOException e) {
            throw new java.io.UncheckedIOException(e);
          }
        },
        THREADS);
  }

  private static CompletableFuture<Byte> startAsyncRead(LocalMirror mirror, long offset) {
    ByteBuffer into = ByteBuffer.allocate(4096);
    Batch batch = Batch.withoutFiles();
    var end = new CompletableFuture<Transfer.Outcome>();
    assertThat(mirror.device().start(batch, offset, into, Transfer.read(end::complete))).isTrue();
    batch.submit();
    return end.thenApply(outcome -> {
      assertThat(outcome).isEqualTo(Transfer.Outcome.DONE);
      return into.get(0);
    });
  }

  @ParameterizedTest
  @EnumSource(names = {"LOCAL", "BALANCED"})
  void aRangeWithAWriteInFlightIsReadFromTheResyncSource(ReadPolicy policy) throws Exception {
    try (LocalMirror mirror = assemble(ArrayOptions.DEFAULT.withReadPolicy(policy), disks);
        AutoCloseable _ = this::openGates) {
      long offset = policy == ReadPolicy.LOCAL ? offsetServedBySecondDisk(mirror) : 0;
      ArrayRig.write(mirror, offset, 1, 4096);
      Gate gate = new Gate(disks.getFirst(), at(SimOperation.Kind.WRITE, onDisk(offset)));
      CompletableFuture<Void> write = writeOnThread(mirror, offset, 2);
      gate.awaitHeld();
      awaitThat(() -> disks.get(1).peek(onDisk(offset), 1)[0] == 2);
      for (int i = 0; i < 4; i++) {
        assertThat(read(mirror, offset, 4096)).containsOnly(1);
      }
      gate.close();
      write.join();
      assertThat(read(mirror, offset, 4096)).containsOnly(2);
    }
  }

  @ParameterizedTest(name = "started without a thread: {0}")
  @ValueSource(booleans = {false, true})
  void aReadIsRepeatedIfAnOverlappingWriteStartsDuringIt(boolean async) throws Exception {
    List<AsyncBatchDisk> asyncDisks =
        disks.stream().map(disk -> new AsyncBatchDisk(disk, THREADS)).toList();
    try (LocalMirror mirror = assemble(ArrayOptions.DEFAULT, asyncDisks);
        AutoCloseable _ = this::openGates) {
      long offset = offsetServedBySecondDisk(mirror);
      ArrayRig.write(mirror, offset, 1, 4096);
      Gate second = new Gate(disks.get(1), at(SimOperation.Kind.READ, onDisk(offset)));
      CompletableFuture<Byte> read =
          async ? startAsyncRead(mirror, offset) : readOnThread(mirror, offset);
      second.awaitHeld();
      Gate first = new Gate(disks.getFirst(), at(SimOperation.Kind.WRITE, onDisk(offset)));
      CompletableFuture<Void> write = writeOnThread(mirror, offset, 2);
      first.awaitHeld();
      awaitThat(() -> disks.get(1).peek(onDisk(offset), 1)[0] == 2);
      second.close();
      assertThat(read.join()).as("the second disk has 2 already").isEqualTo((byte) 1);
      first.close();
      write.join();
    }
  }

  @Test
  void aClusteredReadGoesToTheSameMemberWhileABlockIsWrittenAndAfterwards() throws Exception {
    try (LocalMirror mirror = assemble(CLUSTERED, disks);
        AutoCloseable _ = this::openGates) {
      long offset = offsetServedBySecondDisk(mirror);
      ArrayRig.write(mirror, offset, 1, 4096);
      Gate gate = new Gate(disks.getFirst(), at(SimOperation.Kind.WRITE, onDisk(offset)));
      CompletableFuture<Void> write = writeOnThread(mirror, offset, 2);
      gate.awaitHeld();
      awaitThat(() -> disks.get(1).peek(onDisk(offset), 1)[0] == 2);
      assertThat(readerOf(mirror, disks, offset)).isEqualTo(disks.get(1));
      gate.close();
      write.join();
      assertThat(readerOf(mirror, disks, offset)).isEqualTo(disks.get(1));
    }
  }

  @Tag("slow")
  @Test
  void aResyncCopiesEachUnitFromTheMemberThatClusteredReadsGoTo() throws IOException {
    List<SimDisk> unequal = twoDisks();
    ArrayRig.createArray(BitmapKind.INTERNAL, false, unequal, List.of());
    for (int i = 0; i < unequal.size(); i++) {
      SimDisk disk = unequal.get(i);
      disk.corrupt(ArrayRig.dataStart(disk), ArrayRig.bytes(i + 1, ArrayRig.data(disk).length));
    }
    byte[] before;
    try (LocalMirror mirror = assemble(CLUSTERED.withReadOnly(true), unequal)) {
      before = read(mirror, 0, (int) mirror.sizeBytes());
    }
    assertThat(before).as("read from both disks").contains(1, 2);
    List<SimDisk> reopened = ArrayRig.reopen(unequal);
    try (LocalMirror mirror = assemble(CLUSTERED, reopened)) {
      ArrayRig.awaitInSync(mirror);
      ArrayRig.assertEqualData(reopened.getFirst(), reopened.get(1));
      assertThat(Arrays.mismatch(ArrayRig.data(reopened.getFirst()), before))
          .as("first byte that a read returned and the resync took back")
          .isEqualTo(-1);
    }
  }
}

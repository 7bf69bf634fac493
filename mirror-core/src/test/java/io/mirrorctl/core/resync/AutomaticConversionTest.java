package io.mirrorctl.core.resync;

import static io.mirrorctl.core.array.ChecksumRig.BLOCK;
import static io.mirrorctl.core.array.ClusteredArrayRig.awaitThat;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.array.ArrayCreation;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.array.ChecksumBench;
import io.mirrorctl.core.array.Checksums;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.InProcessTestCluster;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.array.Scrubbing;
import io.mirrorctl.core.array.TestNode;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.ChecksumArea;
import io.mirrorctl.core.format.ChecksumCodec;
import io.mirrorctl.core.format.ChecksumKind;
import io.mirrorctl.core.simulation.ChecksumOracle;
import io.mirrorctl.core.simulation.SimDisk;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.concurrent.atomic.AtomicBoolean;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;

/** Tests the conversion of CRC-32C checksums by the sync thread. */
@Tag("slow")
@ExtendWith(SuppressLogging.class)
class AutomaticConversionTest {
  private static final long BYTES = 10 << 20;

  /** Lets an action take one step, and then makes it sleep for the rest of the test. */
  private static final SyncSpeed ONE_STEP = new SyncSpeed(1, 1);

  private record Running(MirrorArray array, SyncThread sync) implements AutoCloseable {
    static Running start(List<SimDisk> disks, SyncSpeed speed) throws IOException {
      ClusterPort port = ClusterPort.singleNode();
      MirrorArray array =
          MirrorArray.assemble(
              "test", disks, ArrayOptions.DEFAULT.withRun(true), port, Env.system());
      var sync = new SyncThread(array, port, Env.system());
      sync.speed(speed);
      sync.start();
      return new Running(array, sync);
    }

    void awaitStep() {
      awaitThat("a step", () -> sync.progress().filter(now -> now.doneSectors() > 0).isPresent());
    }

    @Override
    public void close() throws IOException {
      sync.close();
      array.close();
    }
  }

  /** Returns the disks of a stopped array in which all blocks have CRC-32C checksums. */
  private static List<SimDisk> oldArray(BitmapKind kind) throws Exception {
    List<SimDisk> disks = List.of(new SimDisk("a", 2 * BYTES), new SimDisk("b", 2 * BYTES));
    boolean isClustered = kind == BitmapKind.CLUSTERED;
    int slots = isClustered ? InProcessTestCluster.SLOTS : 1;
    var request =
        new ArrayCreation.Request(
            "any:test",
            disks,
            List.of(),
            List.of(),
            kind,
            slots,
            isClustered ? "c" : "",
            ArrayRig.CHUNK,
            BYTES / SectorRange.SECTOR_BYTES,
            true,
            false,
            false);
    var plan = ArrayCreation.plan(request.withChecksums(Checksums.Verify.ALL), Env.system());
    plan.write();
    ByteBuffer label = ByteBuffer.allocate(BLOCK);
    ChecksumCodec.encodeLabel(
        label,
        plan.setUuid(),
        new ChecksumCodec.Label(new ChecksumArea(BYTES, slots, 100), true, ChecksumKind.CRC32C));
    for (SimDisk disk : disks) {
      long start = ArrayRig.dataStart(disk);
      disk.corrupt(start + BYTES, label.array());
      for (int block = 0; block < BYTES / BLOCK; block += 7) {
        disk.corrupt(start + (long) block * BLOCK, ChecksumBench.content(1 + block % 100));
      }
    }
    try (MirrorArray array = ChecksumBench.assemble(disks)) {
      ChecksumBench.computeChecksums(array);
    }
    return ArrayRig.reopen(disks);
  }

  private static void awaitKind(MirrorArray array, ChecksumKind kind) {
    awaitThat("the kind is " + kind, () -> array.checksums().kind().orElseThrow() == kind);
  }

  /** The oracle rejects any CRC-32C value under a label that says combined. */
  private static void assertConverted(List<SimDisk> disks) {
    var oracle = new ChecksumOracle();
    oracle.check(disks);
    assertThat(oracle.isCovered(disks)).as("all blocks have checksums").isTrue();
  }

  @Test
  void aConversionResumesAfterAStopAndAStartWithoutWork() throws Exception {
    List<SimDisk> disks = oldArray(BitmapKind.INTERNAL);
    try (Running running = Running.start(disks, ONE_STEP)) {
      running.awaitStep();
      assertThat(running.array().checksums().kind()).contains(ChecksumKind.CONVERTING);
    }
    disks = ArrayRig.reopen(disks);
    ChecksumBench.assemble(disks).close();
    disks = ArrayRig.reopen(disks);
    SectorRange converted = ArrayRig.onDisk(disks.getFirst(), 0, 3 << 20);
    var readAgain = new AtomicBoolean();
    disks
        .getFirst()
        .setHook(operation -> readAgain.compareAndSet(false, operation.touches(converted)));

    try (Running running = Running.start(disks, SyncSpeed.DEFAULT)) {
      awaitKind(running.array(), ChecksumKind.COMBINED);
    }

    assertThat(readAgain).isFalse();
    assertConverted(disks);
  }

  @Test
  void aCheckNeitherWaitsForTheConversionNorStartsAtItsPosition() throws Exception {
    List<SimDisk> disks = oldArray(BitmapKind.INTERNAL);
    try (Running running = Running.start(disks, ONE_STEP)) {
      running.awaitStep();
      assertThat(running.sync().isSettled()).isTrue();

      var check = running.sync().scrub(new Scrubbing.Correction.Off());

      awaitThat(
          "the check runs",
          () -> running.sync().progress().filter(now -> now.action().equals("check")).isPresent());
      assertThat(running.array().scrubbing().resumePosition()).isZero();
      running.sync().speed(SyncSpeed.DEFAULT);
      assertThat(check.get().mismatches()).isEmpty();
      awaitKind(running.array(), ChecksumKind.COMBINED);
    }
    assertConverted(disks);
  }

  @Test
  void theRangesThatWerePassedWithoutAMemberAreConvertedAfterItsReturn() throws Exception {
    List<SimDisk> disks = oldArray(BitmapKind.INTERNAL);
    try (Running running = Running.start(disks, ONE_STEP)) {
      running.awaitStep();
      running.array().members().fail("b");
      running.sync().speed(SyncSpeed.DEFAULT);
      awaitThat("the turn ends", running.sync()::isIdle);
      assertThat(running.array().checksums().kind()).contains(ChecksumKind.CONVERTING);

      running.array().members().remove("b");
      disks = List.of(disks.getFirst(), disks.getLast().reopen());
      running.array().members().reAdd(disks.getLast());

      awaitKind(running.array(), ChecksumKind.COMBINED);
    }
    assertConverted(disks);
  }

  @Test
  void aDegradedArrayKeepsItsKind() throws Exception {
    List<SimDisk> disks = oldArray(BitmapKind.INTERNAL);
    try (Running running = Running.start(disks.subList(0, 1), SyncSpeed.DEFAULT)) {
      assertThat(running.sync().isIdle()).isTrue();
      assertThat(running.array().checksums().kind()).contains(ChecksumKind.CRC32C);
    }
  }

  @Test
  void aSecondArrayProtectsItsWritesButWaitsUntilTheFirstIsPaused() throws Exception {
    try (Running first = Running.start(oldArray(BitmapKind.INTERNAL), ONE_STEP)) {
      first.awaitStep();
      try (Running second = Running.start(oldArray(BitmapKind.INTERNAL), SyncSpeed.DEFAULT)) {
        awaitKind(second.array(), ChecksumKind.CONVERTING);
        awaitThat("the second array waits", second.sync()::isIdle);
        assertThat(second.array().checksums().kind()).contains(ChecksumKind.CONVERTING);

        first.sync().pause();

        awaitKind(second.array(), ChecksumKind.COMBINED);
      }
    }
  }

  @Test
  void theNodeInTheLowestSlotConvertsAndAnotherContinuesAfterIt() throws Exception {
    List<SimDisk> disks = oldArray(BitmapKind.CLUSTERED);
    try (var cluster = new InProcessTestCluster(disks)) {
      TestNode first = cluster.joinIdle();
      TestNode second = cluster.join();
      assertThat(second.sync().isIdle()).isTrue();
      assertThat(second.array().checksums().kind()).contains(ChecksumKind.CRC32C);
      try (var sync = new SyncThread(first.array(), first, Env.system())) {
        sync.speed(ONE_STEP);
        sync.start();
        awaitKind(second.array(), ChecksumKind.CONVERTING);
      }

      cluster.leave(first);

      awaitKind(second.array(), ChecksumKind.COMBINED);
    }
    assertConverted(disks);
  }
}

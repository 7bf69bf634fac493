package io.mirrorctl.core.array;

import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.array.Scrubbing.Correction;
import io.mirrorctl.core.array.internal.integrity.BackgroundChecksumUpdater;
import io.mirrorctl.core.array.internal.io.DamagedDataException;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.simulation.ChecksumOracle;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimOperation;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Consumer;
import java.util.function.Predicate;

/**
 * A fixture like {@link CrashBench}, with checksums. It has eight blocks in two chunks and three
 * pages, so each chunk has two pages and the second page spans both chunks.
 */
public final class ChecksumBench {
  public static final int BLOCKS = 8;
  public static final int VALUES_PER_PAGE = 3;
  public static final long DATA = 1 << 20;
  public static final long DISK_BYTES = DATA + 24L * BLOCK_BYTES;

  private ChecksumBench() {}

  /** Returns the two members of a stopped array in which all blocks have checksums. */
  public static List<SimDisk> covered(BitmapKind kind) throws IOException {
    return covered(kind, List.of(disk(0), disk(1)));
  }

  /** Creates such an array on the given disks. */
  public static List<SimDisk> covered(BitmapKind kind, List<SimDisk> disks) throws IOException {
    ArrayCreation.plan(
            new ArrayCreation.Request(
                "any:crash",
                disks,
                List.of(),
                List.of(),
                kind,
                InProcessTestCluster.SLOTS,
                kind == BitmapKind.CLUSTERED ? "c" : "",
                4L * BLOCK_BYTES,
                BLOCKS * BLOCK_BYTES / SectorRange.SECTOR_BYTES,
                true,
                false,
                false),
            CrashBench.env(Runnable::run, 1))
        .write();
    try (MirrorArray array = assemble(disks)) {
      array.checksums().turnOn(Checksums.Verify.CACHED, VALUES_PER_PAGE);
      computeChecksums(array);
    }
    assertThat(new ChecksumOracle().isCovered(disks)).isTrue();
    return ArrayRig.reopen(disks);
  }

  public static SimDisk disk(int number) {
    return new SimDisk("disk" + number, DISK_BYTES);
  }

  public static MirrorArray assemble(List<SimDisk> disks) throws IOException {
    return CrashBench.assemble(disks, true, Runnable::run);
  }

  public static SectorRange blocks(long first, long count) {
    return SectorRange.coveringBytes(first * BLOCK_BYTES, count * BLOCK_BYTES);
  }

  /** Returns a block whose versions differ in one sector, so that a power cut has few outcomes. */
  public static byte[] content(int version) {
    return Arrays.copyOf(ArrayRig.bytes(version, 512), BLOCK_BYTES);
  }

  public static void write(MirrorArray array, long block, int version) throws IOException {
    array.device().write(block * BLOCK_BYTES, ByteBuffer.wrap(content(version)), WriteOption.NONE);
  }

  public static byte[] read(MirrorArray array, long block) throws IOException {
    ByteBuffer data = ByteBuffer.allocate(BLOCK_BYTES);
    array.device().read(block * BLOCK_BYTES, data);
    return data.array();
  }

  /** Runs one pass that computes the unknown checksum pages from the data. */
  public static void computeChecksums(MirrorArray array) throws IOException {
    BackgroundChecksumUpdater work = array.checksums().work();
    work.beginTurn();
    for (Optional<SectorRange> next = work.nextRangeToCompute(0, 1);
        next.isPresent();
        next = work.nextRangeToCompute(next.get().end(), 1)) {
      var _ = array.scrubbing().fill(next.get());
    }
    work.endTurn();
  }

  /** Does what the bitmap's daemon does after a sweep. */
  public static void store(MirrorArray array) throws IOException {
    array.checksums().work().tick(false);
  }

  /** Runs one pass that checks the whole array. */
  public static List<Mismatch> check(MirrorArray array, Correction correction) throws IOException {
    array.checksums().work().beginTurn();
    List<Mismatch> found =
        array.scrubbing().check(new SectorRange(0, array.scrubbing().sizeSectors()), correction);
    array.checksums().work().endTurn();
    return found;
  }

  /** An action that runs between two operations of a disk. */
  public interface Event {
    void run() throws IOException;
  }

  /**
   * Runs the event before the first matching operation.
   *
   * @param disk the disk on which the hook is installed
   * @return whether the event has run
   */
  public static AtomicBoolean once(
      Consumer<SimDisk.Hook> disk, Predicate<SimOperation> when, Event event) {
    var happened = new AtomicBoolean();
    disk.accept(operation -> {
      if (when.test(operation) && !happened.getAndSet(true)) {
        event.run();
      }
    });
    return happened;
  }

  /** Asserts I13 for these in-sync members together, and for each alone. */
  public static void assertStoredChecksumsValid(List<SimDisk> inSync) {
    var oracle = new ChecksumOracle();
    oracle.check(inSync);
    inSync.forEach(disk -> oracle.check(List.of(disk)));
  }

  /**
   * Asserts that neither reads nor a check report a checksum error, and that none has been reported
   * since the array started.
   */
  public static void assertNoChecksumErrors(MirrorArray array) throws IOException {
    try {
      array.device().read(0, ByteBuffer.allocate((int) array.device().sizeBytes()));
    } catch (DamagedDataException e) {
      throw new AssertionError("I14: " + e.getMessage(), e);
    }
    List<String> wrong = new ArrayList<>();
    check(array, new Correction.Off()).forEach(mismatch -> wrong.addAll(mismatch.wrong()));
    assertThat(wrong).as("I14: disks that a check calls wrong").isEmpty();
    assertNoErrorsCounted(array);
  }

  public static void assertNoErrorsCounted(MirrorArray array) {
    array
        .checksums()
        .status()
        .ifPresent(status -> {
          assertThat(status.wrongBlocks()).as("I14: blocks called wrong").isEmpty();
          assertThat(status.unresolvedBlocks()).as("I14: blocks called wrong everywhere").isZero();
        });
  }
}

package io.mirrorctl.core.copy;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import com.google.common.base.Ticker;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.ForwardingDevice;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.checksum.BlockChecksums;
import io.mirrorctl.core.checksum.SealedBlocks;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.ChecksumKind;
import io.mirrorctl.core.pool.Manifest;
import io.mirrorctl.core.pool.ManifestWriter;
import io.mirrorctl.core.pool.SnapshotDescription;
import io.mirrorctl.core.pool.SnapshotId;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimOperation;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.time.Instant;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.SplittableRandom;
import java.util.TreeMap;
import java.util.UUID;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.atomic.AtomicReference;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

class SnapshotReaderTest {
  private static final int BLOCK = 4096;
  private static final int MIB = 1 << 20;
  private static final SnapshotId ID = new SnapshotId("db", "a", new UUID(1, 2));

  /** The blocks that are not zeroes, by their offsets. */
  private final TreeMap<Long, ByteBuffer> blocks = new TreeMap<>();

  private final List<SimDisk> images = new ArrayList<>();
  private final List<SimDisk> manifests = new ArrayList<>();
  private ChecksumKind kind = ChecksumKind.COMBINED;

  private void addBlocks(long first, int count) {
    for (long block = first; block < first + count; block++) {
      byte[] data = new byte[BLOCK];
      new SplittableRandom(block).nextBytes(data);
      blocks.put(block * BLOCK, ByteBuffer.wrap(data));
    }
  }

  private void store(long size, int copies) throws IOException {
    for (int copy = 0; copy < copies; copy++) {
      var image = new SimDisk("image" + copy, size);
      var manifest = new SimDisk("manifest" + copy, Manifest.fileBytes(size));
      var writer =
          new ManifestWriter(
              manifest,
              new SnapshotDescription(ID, new UUID(3, 4), Instant.EPOCH, size, 512),
              kind);
      BlockChecksums checksums = BlockChecksums.ofZeroes(SectorRange.coveringBytes(0, size));
      for (var block : blocks.entrySet()) {
        long number = block.getKey() / BLOCK;
        image.write(block.getKey(), block.getValue().duplicate());
        checksums.set(
            number, BlockChecksums.of(kind, block.getKey(), block.getValue()).get(number));
      }
      writer.append(checksums);
      writer.finish();
      image.flush();
      images.add(image);
      manifests.add(manifest);
    }
  }

  private SnapshotReader open() throws IOException {
    List<SnapshotCopy> copies = new ArrayList<>();
    for (int copy = 0; copy < images.size(); copy++) {
      SimDisk image = images.get(copy);
      SimDisk manifest = manifests.get(copy);
      copies.add(new SnapshotCopy(image.name(), () -> image, () -> manifest));
    }
    return new SnapshotReader(ID, copies, Env.system());
  }

  private static ImageSink collecting(Map<Long, ByteBuffer> into) {
    return (offset, piece) ->
        DataRuns.forEach(
            offset,
            piece,
            (start, run) -> {
              for (int at = 0; at < run.remaining(); at += BLOCK) {
                into.put(start + at, ByteBuffer.allocate(BLOCK).put(run.slice(at, BLOCK)).flip());
              }
            });
  }

  private List<CopyFault> assertReadsCorrectly() throws IOException {
    Map<Long, ByteBuffer> found = new HashMap<>();
    try (SnapshotReader reader = open()) {
      reader.transferTo(collecting(found));
      assertThat(found.equals(blocks)).as("the image is correct").isTrue();
      return reader.faults();
    }
  }

  @Test
  void holesAreNotRead() throws IOException {
    addBlocks(0, 1);
    addBlocks(1_000_003, 2);
    addBlocks((16L << 30) / BLOCK - 1, 1);
    store(16L << 30, 2);

    assertThat(assertReadsCorrectly()).isEmpty();

    assertThat(images.getFirst().count(SimOperation.Kind.READ)).isLessThan(8);
    assertThat(images.getLast().count(SimOperation.Kind.READ)).isZero();
    assertThat(manifests.getFirst().count(SimOperation.Kind.READ)).isLessThan(20);
  }

  @Test
  void dataWithTheChecksumOfZeroesIsKept() throws IOException {
    // A multiple of the CRC-32C polynomial does not change the checksum.
    ByteBuffer twin =
        ByteBuffer.allocate(BLOCK).order(ByteOrder.LITTLE_ENDIAN).putLong(0, 0x105ec76f1L);
    kind = ChecksumKind.CRC32C;
    assertThat(BlockChecksums.of(kind, 0, twin).contradictsZeroes()).isFalse();
    blocks.put(5L * MIB, twin);
    store(8 * MIB, 1);

    assertThat(assertReadsCorrectly()).isEmpty();
  }

  @Test
  void aHostThatIsLostDuringTheTransferIsReplaced() throws IOException {
    addBlocks(0, 24 * MIB / BLOCK);
    store(32 * MIB, 2);
    Map<Long, ByteBuffer> found = new HashMap<>();

    try (SnapshotReader reader = open()) {
      reader.transferTo((offset, data) -> {
        if (offset == 0) {
          images.getFirst().close();
          manifests.getFirst().close();
        }
        collecting(found).accept(offset, data);
      });
      assertThat(reader.faults()).extracting(CopyFault::location).containsExactly("image0");
    }
    assertThat(found.equals(blocks)).isTrue();
  }

  @Test
  void eachManifestMakesUpForTheDamageOfTheOther() throws IOException {
    addBlocks(0, 1);
    addBlocks(1500, 1);
    store(8 * MIB, 2);
    long end = manifests.getFirst().sizeBytes();
    for (long page = end - 2 * BLOCK; page < end; page += BLOCK) {
      manifests
          .get((int) (page / BLOCK % 2))
          .corrupt(page, ByteBuffer.allocate(512).putInt(7).array());
    }

    assertThat(assertReadsCorrectly()).hasSize(2).allMatch(fault -> fault.error().isPresent());
  }

  @Test
  void withoutAManifestNothingIsRead() throws IOException {
    store(MIB, 1);
    manifests.getFirst().corrupt(0, new byte[BLOCK]);

    assertThatThrownBy(this::open).isInstanceOf(ArrayException.class);
  }

  @Test
  void aFailureListsAllDamageAndPassesNoneOn() throws IOException {
    addBlocks(0, 1);
    addBlocks(600, 2);
    addBlocks(5000, 1);
    addBlocks(6000, 1);
    store(32 * MIB, 2);
    for (SimDisk image : images) {
      image.corrupt(601L * BLOCK, new byte[512]);
      image.corrupt(5000L * BLOCK, new byte[512]);
    }
    Map<Long, ByteBuffer> found = new HashMap<>();

    try (SnapshotReader reader = open()) {
      assertThatThrownBy(() -> reader.transferTo(collecting(found)))
          .isInstanceOf(ArrayException.class)
          .hasMessageContainingAll("4808-4815, 40000-40007", "image0", "image1");
    }
    assertThat(found).containsOnlyKeys(0L);
  }

  @Test
  void concurrentReadsOfAnyRangeAreVerified() throws IOException {
    addBlocks(900, 400);
    store(8 * MIB, 2);
    images.getFirst().corrupt(1000L * BLOCK, new byte[512]);
    images.getLast().corrupt(1001L * BLOCK, new byte[512]);
    images.forEach(image -> image.corrupt(0, SealedBlocks.of(1)));
    ByteBuffer expected = ByteBuffer.allocate(8 * MIB);
    blocks.forEach((offset, block) -> expected.put(offset.intValue(), block, 0, BLOCK));
    var random = new SplittableRandom(1);

    try (SnapshotReader reader = open();
        var reads = new TaskWindow<Boolean>(Env.system())) {
      assertThat(manifests.getFirst().count(SimOperation.Kind.READ)).isOne();
      assertThatThrownBy(() -> reader.read(5, ByteBuffer.allocate(1)))
          .isInstanceOf(ArrayException.class);
      while (!reads.isFull()) {
        int offset = random.nextInt(3 * MIB, 4 * MIB);
        ByteBuffer found = ByteBuffer.allocate(random.nextInt(2 * MIB));
        reads.start(() -> {
          reader.read(offset, found);
          return found.flip().equals(expected.slice(offset, found.capacity()));
        });
      }
      while (!reads.isEmpty()) {
        assertThat(reads.take()).isTrue();
      }
    }
  }

  @Test
  void aLostCopyIsReopenedAndDoesNotCountAsDamaged() throws IOException {
    addBlocks(0, 1);
    store(MIB, 2);
    var copy = new SnapshotCopy("restarted", images::getFirst, manifests::getFirst);

    try (var reader = new SnapshotReader(ID, List.of(copy), Env.system())) {
      images.removeFirst().close();
      manifests.removeFirst().close();
      ByteBuffer found = ByteBuffer.allocate(BLOCK);
      reader.read(0, found);
      assertThat(found.flip()).isEqualTo(blocks.get(0L));
    }
    assertThat(copy.isDamaged()).isFalse();
  }

  private static Env withTicker(AtomicLong nanos) {
    Env env = Env.system();
    var ticker =
        new Ticker() {
          @Override
          public long read() {
            return nanos.get();
          }
        };
    return new Env(ticker, env.wallClock(), env.random(), env.io(), env.timer());
  }

  private void assertReadsFirstBlock(SnapshotReader reader) throws IOException {
    ByteBuffer found = ByteBuffer.allocate(BLOCK);
    reader.read(0, found);
    assertThat(found.flip()).isEqualTo(blocks.get(0L));
  }

  /** Returns a device whose server restarts during a read, which another read then overtakes. */
  private BlockDevice overtaken(BlockDevice device, AtomicReference<SnapshotReader> next) {
    return new ForwardingDevice(device) {
      @Override
      public void read(long offset, ByteBuffer into) throws IOException {
        SnapshotReader reader = next.getAndSet(null);
        if (reader != null) {
          images.removeFirst().close();
          manifests.removeFirst().close();
          assertReadsFirstBlock(reader);
        }
        super.read(offset, into);
      }
    };
  }

  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void aLateFailureDoesNotAffectAReopenedCopy(boolean inManifest) throws IOException {
    addBlocks(0, 1);
    store(MIB, 2);
    var next = new AtomicReference<SnapshotReader>();
    var copy =
        new SnapshotCopy(
            "restarted",
            () -> overtaken(images.getFirst(), next),
            () -> inManifest ? overtaken(manifests.getFirst(), next) : manifests.getFirst());

    try (var reader = new SnapshotReader(ID, List.of(copy), withTicker(new AtomicLong()))) {
      next.set(reader);
      assertReadsFirstBlock(reader);
    }
  }

  @Test
  void aManifestThatCouldNotBeReopenedIsTriedAgain() throws IOException {
    addBlocks(0, 1);
    store(MIB, 3);
    var nanos = new AtomicLong();
    var copy = new SnapshotCopy("restarted", images::removeFirst, manifests::getFirst);

    try (var reader = new SnapshotReader(ID, List.of(copy), withTicker(nanos))) {
      manifests.getFirst().close();
      assertThatThrownBy(() -> assertReadsFirstBlock(reader)).isInstanceOf(ArrayException.class);
      manifests.removeFirst();
      nanos.set(2_000_000_000L);
      assertReadsFirstBlock(reader);
    }
  }

  private void storeWithALostWrite() throws IOException {
    blocks.put(0L, ByteBuffer.wrap(SealedBlocks.of(2)));
    store(MIB, 2);
    images.getFirst().corrupt(0, SealedBlocks.of(1));
  }

  @Test
  void aStaleBlockThatEndsInItsOwnCrcIsTakenFromAnotherCopy() throws IOException {
    storeWithALostWrite();

    assertThat(assertReadsCorrectly()).extracting(CopyFault::location).containsExactly("image0");
  }

  @Test
  void differentCopiesThatMatchACrc32cAreNotPassedOn() throws IOException {
    kind = ChecksumKind.CRC32C;
    storeWithALostWrite();

    assertThatThrownBy(this::assertReadsCorrectly).isInstanceOf(ArrayException.class);
  }
}

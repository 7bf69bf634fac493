package io.mirrorctl.core.pool;

import static io.mirrorctl.core.pool.ImageRig.ARRAY;
import static io.mirrorctl.core.pool.ImageRig.MIB;
import static io.mirrorctl.core.pool.ImageRig.corrupt;
import static io.mirrorctl.core.pool.ImageRig.random;
import static io.mirrorctl.core.pool.ImageRig.write;
import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.primitives.ImmutableIntArray;
import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.array.ChecksumBench;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.checksum.BlockChecksums;
import io.mirrorctl.core.format.BitmapGeometry;
import io.mirrorctl.core.format.ChecksumArea;
import io.mirrorctl.core.format.ChecksumCodec;
import io.mirrorctl.core.format.ChecksumKind;
import io.mirrorctl.core.format.MemberMetadata;
import io.mirrorctl.core.format.VolumeLayout;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimOperation;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.BitSet;
import java.util.List;
import java.util.concurrent.Future;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;

/** Tests which stored checksums a manifest takes over, and which it computes from its image. */
@ExtendWith(SuppressLogging.class)
class ImageChecksumsTest {
  private static final int SIZE = 12 * MIB;
  private static final int SLOTS = 4;
  private static final VolumeLayout LAYOUT = new VolumeLayout(SIZE, SLOTS);
  private static final ChecksumArea AREA = new ChecksumArea(SIZE, SLOTS, 1000);

  /** Two blocks with data in different checksum pages, and a block in a page of zeroes. */
  private static final long FIRST = 3;

  private static final long SECOND = 1003;
  private static final long BLANK = 2500;

  private SimDisk a = new SimDisk("a", LAYOUT.fileBytes());
  private SimDisk b = new SimDisk("b", LAYOUT.fileBytes());

  @BeforeEach
  void fill() throws IOException {
    ImageRig.format(LAYOUT, List.of(a, b));
    try (MirrorArray array = ChecksumBench.assemble(List.of(a, b))) {
      ChecksumBench.write(array, FIRST, 1);
      ChecksumBench.write(array, SECOND, 2);
      ChecksumBench.computeChecksums(array);
    }
    a = a.reopen();
    b = b.reopen();
  }

  private void overwrite(long... blocks) {
    for (long block : blocks) {
      corrupt(a, MIB + block * 4096, random(9, 100));
    }
  }

  private static MemoryImage snapshot(SimDisk disk) throws IOException {
    return snapshot(disk, SIZE);
  }

  private static MemoryImage snapshot(SimDisk disk, int size) throws IOException {
    var snapshot = new MemoryImage(disk, size);
    snapshot.activate();
    var _ = snapshot.awaitDigest();
    snapshot.slot.keep(ImageRig.MONDAY);
    return snapshot;
  }

  private static String digest(SimDisk disk) throws IOException {
    return snapshot(disk).awaitDigest();
  }

  private long bitsOfLastSlot() throws IOException {
    return MemberMetadata.read(a).bitmapArea().orElseThrow().slotOffsetBytes(SLOTS - 1)
        + BitmapGeometry.HEADER_BYTES;
  }

  @Test
  void corruptionAndHolesFromBeforeTheSnapshotContradictItsManifest() throws IOException {
    overwrite(FIRST, BLANK);
    a.discard(MIB + SECOND * 4096, 4096, WriteOption.NONE);

    MemoryImage snapshot = snapshot(a);

    assertThat(snapshot.image().count(SimOperation.Kind.READ)).isZero();
    assertThat(snapshot.mismatches()).containsExactly(FIRST, SECOND, BLANK);
    assertThat(snapshot.awaitDigest()).isEqualTo(digest(b));
    assertThat(snapshot.scratch().peek(MIB + AREA.pageOffset(2), 4096)).containsOnly(0);
  }

  @Test
  void aHoleOverWholePagesKeepsTheirChecksums() throws IOException {
    a.discard(MIB, SIZE, WriteOption.NONE);

    assertThat(snapshot(a).mismatches()).containsExactly(FIRST, SECOND);
  }

  @Test
  void aBitInAnySlotInvalidatesItsChunk() throws IOException {
    corrupt(a, bitsOfLastSlot(), (byte) 1);
    assertThat(digest(a)).isEqualTo(digest(b));

    overwrite(FIRST, BLANK);

    assertThat(snapshot(a).mismatches()).as("mismatching blocks").isEmpty();
    assertThat(digest(a)).isNotEqualTo(digest(b));
  }

  @Test
  void aMarkInAnySlotInvalidatesItsPage() throws IOException {
    ByteBuffer marks = ByteBuffer.allocate(4096);
    ChecksumCodec.encodeMarks(marks, ARRAY, SLOTS - 1, 0, BitSet.valueOf(new byte[] {0b110}));
    a.write(MIB + AREA.markBlockOffset(SLOTS - 1, 0), marks);
    overwrite(FIRST, SECOND, BLANK);

    assertThat(snapshot(a).mismatches()).as("mismatching blocks").containsExactly(FIRST);
  }

  @Test
  void theBitmapIsPreservedLikeTheData() throws Exception {
    long bits = bitsOfLastSlot();
    byte[] clean = a.peek(bits - 256, 4096);
    corrupt(a, bits, (byte) 1);
    overwrite(FIRST);
    var snapshot = new MemoryImage(a, SIZE);
    snapshot.activate();

    Future<Void> clearing = ImageRig.startRequest(() -> write(snapshot.member, bits - 256, clean));
    var _ = snapshot.awaitDigest();
    clearing.get();

    assertThat(snapshot.mismatches()).isEmpty();
    snapshot.member.close();
  }

  @Test
  void damagedMetadataIsReplacedByComputedChecksums() throws IOException {
    String expected = digest(b);
    byte[] intact = a.peek(MIB + FIRST * 4096, 4096);
    for (long offset :
        List.of(
            bitsOfLastSlot() - 256,
            MIB + ChecksumArea.labelOffset(SIZE),
            MIB + AREA.markBlockOffset(1, 0),
            MIB + AREA.pageOffset(0))) {
      byte[] block = a.peek(offset, 4096);
      corrupt(a, offset, new byte[8]);
      assertThat(digest(a)).isEqualTo(expected);
      overwrite(FIRST);
      assertThat(digest(a)).isNotEqualTo(expected);
      a.corrupt(offset, block);
      a.corrupt(MIB + FIRST * 4096, intact);
    }
  }

  @Test
  void checksumsThatAreNotMaintainedAreIgnored() throws IOException {
    byte[] area = a.peek(MIB + SIZE, (int) AREA.end() - SIZE);
    try (MirrorArray array = ChecksumBench.assemble(List.of(a, b))) {
      array.checksums().turnOff();
    }
    a = a.reopen();
    a.corrupt(MIB + SIZE, area);
    overwrite(FIRST);

    assertThat(snapshot(a).mismatches()).as("mismatching blocks").isEmpty();
  }

  @Test
  void aConvertingVolumeGetsTheManifestOfAConvertedOneAndKeepsItsDamage() throws IOException {
    ByteBuffer block = ByteBuffer.allocate(4096);
    ChecksumCodec.encodeLabel(
        block, ARRAY, new ChecksumCodec.Label(AREA, false, ChecksumKind.CONVERTING));
    a.corrupt(MIB + SIZE, block.array());
    int old =
        BlockChecksums.of(ChecksumKind.CRC32C, 0, ByteBuffer.wrap(a.peek(MIB + FIRST * 4096, 4096)))
            .get(0);
    ChecksumCodec.encodePage(
        block, ARRAY, 0, new ChecksumCodec.Page(9, ImmutableIntArray.of(0, 0, 0, old), false));
    a.corrupt(MIB + AREA.pageOffset(0), block.array());
    assertThat(digest(a)).isEqualTo(digest(b));

    overwrite(FIRST);

    assertThat(snapshot(a).mismatches()).containsExactly(FIRST);
  }

  @Test
  void anOmittedPageDescribesZeroesButALostPageDoesNot() throws IOException {
    int size = 1024 * MIB;
    var layout = new VolumeLayout(size, 1);
    a = new SimDisk("a", layout.fileBytes());
    b = new SimDisk("b", layout.fileBytes());
    ImageRig.format(layout, List.of(a, b));
    try (LocalMirror mirror = ArrayRig.assemble(List.of(a, b))) {
      ArrayRig.awaitInSync(mirror);
      ChecksumBench.write(mirror.array(), SECOND, 2);
    }
    a = a.reopen();
    b = b.reopen();
    var area = new ChecksumArea(size, 1, 1000);
    assertThat(a.peek(MIB + area.pageOffset(2), 4096)).containsOnly(0);
    overwrite(BLANK);
    a.corrupt(MIB + area.pageOffset(1), new byte[4096]);

    assertThat(snapshot(a, size).awaitDigest()).isEqualTo(snapshot(b, size).awaitDigest());
  }
}

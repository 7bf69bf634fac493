package io.mirrorctl.core.array;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatIllegalArgumentException;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockExtension;
import io.mirrorctl.core.format.VolumeLayout;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimOperation;
import java.io.IOException;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;

class NewVolumeTest {
  private static final long TIB = 1L << 40;
  private static final UUID ARRAY = new UUID(1, 2);

  private static List<SimDisk> files(VolumeLayout layout, int sectorBytes) {
    return List.of(
        new SimDisk("a", layout.fileBytes()), new SimDisk("b", layout.fileBytes(), sectorBytes));
  }

  private static void create(VolumeLayout layout, int sectorBytes, List<SimDisk> files)
      throws IOException {
    Optional<String> cluster = layout.slots() > 1 ? Optional.of("c") : Optional.empty();
    new NewVolume("db", ARRAY, layout, sectorBytes, cluster).write(files, Env.system());
  }

  @Tag("slow")
  @ParameterizedTest
  @CsvSource({"16, 1", "16, 32", "16, 256", "40, 1", "40, 8", "45, 8"})
  void creationAndStartWriteOnlyToThePreallocatedRanges(int log2Bytes, int slots)
      throws IOException {
    var layout = new VolumeLayout(1L << log2Bytes, slots);
    List<SimDisk> files = files(layout, 512);

    List<SectorRange> allocated = layout.preallocatedRanges();
    var data = new SectorRange(allocated.getFirst().end(), allocated.getLast().start());
    assertThat(data.lengthBytes()).isEqualTo(layout.sizeBytes());

    create(layout, 0, files);

    assertThat(files.getFirst().log()).noneMatch(logged -> logged.operation().touches(data));
    assertThat(files).allMatch(file -> file.unflushedSectors() == 0);
    try (MirrorArray array = ChecksumBench.assemble(files)) {
      assertThat(array.device().sizeBytes()).isEqualTo(layout.sizeBytes());
      assertThat(array.status().uuid()).isEqualTo(ARRAY);
      assertThat(array.checksums().isEnabled()).isTrue();
      assertThat(array.isNeverWritten()).isTrue();
      assertThat(array.sync().isIdle()).isTrue();
    }
    // An assembly samples the data area for the signatures of other programs.
    assertThat(files.getFirst().log())
        .map(SimOperation.Logged::operation)
        .filteredOn(operation -> operation.touches(data))
        .hasSizeLessThan(20)
        .noneMatch(operation -> operation.changes(data));
  }

  @ParameterizedTest
  @CsvSource({"0, 512, 512", "512, 512, 512", "4096, 512, 4096", "0, 4096, 4096"})
  void theSectorSizeIsRecordedOnlyInTheExtension(int requested, int ofDisk, int recorded)
      throws IOException {
    var layout = new VolumeLayout(1 << 20, 8);
    List<SimDisk> files = files(layout, ofDisk);

    create(layout, requested, files);

    try (MirrorArray array = ChecksumBench.assemble(files)) {
      assertThat(array.sectorBytes()).isEqualTo(recorded);
    }
    Superblock superblock = ArrayRig.superblock(files.getFirst().reopen());
    assertThat(superblock.logicalBlockSize()).isZero();
    assertThat(SuperblockExtension.of(superblock).orElseThrow().sectorBytes()).isEqualTo(recorded);
  }

  @Test
  void unsuitableFilesAreRefusedWithoutAWrite() {
    var layout = new VolumeLayout(1 << 20, 8);
    List<SimDisk> files = files(layout, 4096);

    assertThatThrownBy(() -> create(layout, 512, files)).isInstanceOf(ArrayException.class);
    assertThatThrownBy(() -> create(new VolumeLayout((1 << 20) + 4096, 8), 0, files))
        .isInstanceOf(ArrayException.class);

    assertThat(files).allMatch(file -> file.log().isEmpty());
  }

  @ParameterizedTest
  @ValueSource(longs = {-4096, 0, 4096, (1 << 20) + 512, 33 * TIB})
  void impossibleSizesAreRefused(long bytes) {
    assertThatIllegalArgumentException().isThrownBy(() -> new VolumeLayout(bytes, 8));
  }

  @ParameterizedTest
  @CsvSource({"20, 40, 1", "20, 40, 8", "40, 42, 8"})
  void aVolumeGrowsIntoFilesOfTheLargerLayout(int from, int to, int slots) throws IOException {
    var larger = new VolumeLayout(1L << to, slots);
    List<SimDisk> files = files(larger, 512);
    create(new VolumeLayout(1L << from, slots), 0, files);

    try (MirrorArray array = ChecksumBench.assemble(files)) {
      long sectors = larger.sizeBytes() / SectorRange.SECTOR_BYTES;
      array.members().checkGrowZeroed(sectors);
      array.members().dryRun().growSize(sectors, false);
      assertThatThrownBy(() -> array.members().dryRun().growSize(sectors + 8, false))
          .hasMessageContaining("has room for " + sectors);
      assertThatThrownBy(() -> array.members().checkGrowZeroed(4 * sectors))
          .isInstanceOf(ArrayException.class);
      array.members().fail("b");
      assertThatThrownBy(() -> array.members().checkGrowZeroed(sectors))
          .isInstanceOf(ArrayException.class);
    }
  }
}

package io.mirrorctl.core.pool;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.checksum.BlockChecksums;
import io.mirrorctl.core.fuzz.FuzzTests;
import io.mirrorctl.core.simulation.SimDisk;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Map;
import java.util.stream.Stream;
import java.util.zip.CRC32C;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.TestFactory;

/** Fuzzes the files that describe snapshots. */
class ManifestFuzzTest {
  private static final int SIZE = 5 << 20;
  private static final Map<Long, Integer> VALUES = Map.of(0L, 7, 700L, 8, 1279L, 9);

  @TestFactory
  Stream<DynamicTest> aManifestIsUnderstoodOrRefused() {
    return FuzzTests.of(ManifestFuzzTest.class);
  }

  private static SimDisk intact() throws IOException {
    SimDisk file = ManifestTest.fileFor(SIZE);
    var _ = ManifestTest.write(file, SIZE, VALUES);
    return file;
  }

  /** The input is the text of a header, which gets a correct checksum. */
  static void manifestHeader(byte[] input) throws IOException {
    ByteBuffer header = ManifestLayout.newBlock().put(0, input, 0, Math.min(input.length, 4092));
    var crc = new CRC32C();
    crc.update(header.slice(0, 4092));
    byte[] block = new byte[4096];
    header.putInt(4092, (int) crc.getValue()).get(0, block);
    SimDisk file = intact();
    file.corrupt(0, block);
    try {
      Manifest manifest = Manifest.read(file);
      SnapshotDescription found = manifest.description();
      assertThat(ImageFileName.tryParse(found.id().imageFileName()))
          .contains(ImageFileName.image(found.id()));
      assertThat(manifest.nextNonZero(0)).isBetween(0L, found.sizeBytes());
      assertThat(manifest.checksums(found.sizeBytes() - 4096, 4096).isComplete()).isTrue();
    } catch (DeviceException e) {
      assertThat(e.failure()).isEqualTo(IoFailure.MEDIUM);
    }
  }

  /** The input is a series of changes to a manifest, each a position and a byte. */
  static void manifestDamage(byte[] input) throws IOException {
    SimDisk file = intact();
    for (ByteBuffer changes = ByteBuffer.wrap(input); changes.remaining() >= 3; ) {
      ImageRig.corrupt(file, changes.getChar() % file.sizeBytes(), changes.get());
    }
    try {
      Manifest manifest = Manifest.read(file);
      assertThat(manifest.description()).isEqualTo(ManifestTest.description(SIZE));
      BlockChecksums found = manifest.checksums(0, SIZE);
      for (long block = 0; block < found.endBlock(); block++) {
        assertThat(found.get(block))
            .isEqualTo(VALUES.getOrDefault(block, ManifestLayout.ZERO_BLOCK));
      }
    } catch (DeviceException e) {
      assertThat(e.failure()).isEqualTo(IoFailure.MEDIUM);
    }
  }
}

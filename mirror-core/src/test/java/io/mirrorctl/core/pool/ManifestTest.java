package io.mirrorctl.core.pool;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.checksum.BlockChecksums;
import io.mirrorctl.core.format.ChecksumKind;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimOperation;
import java.io.IOException;
import java.time.Instant;
import java.util.Map;
import java.util.TreeMap;
import java.util.UUID;
import org.assertj.core.api.ThrowableAssert.ThrowingCallable;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

class ManifestTest {
  private static final long GIB = 1L << 30;

  static SnapshotDescription description(long bytes) {
    return new SnapshotDescription(
        new SnapshotId("db", "monday", new UUID(1, 2)),
        new UUID(3, 4),
        Instant.parse("2026-01-02T03:04:05.678Z"),
        bytes,
        512);
  }

  /** Writes a manifest in which only the given blocks are not zero, and returns its digest. */
  static String write(BlockDevice file, long bytes, Map<Long, Integer> values) throws IOException {
    var writer = new ManifestWriter(file, description(bytes), ChecksumKind.CRC32C);
    long next = 0;
    for (Map.Entry<Long, Integer> value : new TreeMap<>(values).entrySet()) {
      writer.appendZeroes(value.getKey() - next);
      var part = BlockChecksums.none(SectorRange.coveringBytes(value.getKey() * 4096, 4096));
      part.set(value.getKey(), value.getValue());
      writer.append(part);
      next = value.getKey() + 1;
    }
    writer.appendZeroes(bytes / 4096 - next);
    return writer.finish();
  }

  static SimDisk fileFor(long bytes) {
    return new SimDisk("manifest", Manifest.fileBytes(bytes));
  }

  private static void assertDamaged(ThrowingCallable read) {
    assertThatThrownBy(read)
        .isInstanceOfSatisfying(
            DeviceException.class, e -> assertThat(e.failure()).isEqualTo(IoFailure.MEDIUM));
  }

  @ParameterizedTest
  @ValueSource(longs = {3 * 4096, 4 << 20, (4 << 20) + 4096, 4 * GIB, 9 * GIB + 4096, 4097 * GIB})
  void aSparseImageNeedsFewPages(long bytes) throws IOException {
    SimDisk file = fileFor(bytes);
    long last = bytes / 4096 - 1;
    var values = new TreeMap<>(Map.of(0L, 7, last / 2, -8, last, 9));

    var _ = write(file, bytes, values);

    assertThat(file.unflushedSectors()).isZero();
    assertThat(file.count(SimOperation.Kind.WRITE)).isLessThanOrEqualTo(10);
    Manifest manifest = Manifest.read(file);
    assertThat(manifest.description()).isEqualTo(description(bytes));
    var found = new TreeMap<Long, Integer>();
    for (long at = manifest.nextNonZero(0); at < bytes; at = manifest.nextNonZero(at + 4096)) {
      found.put(at / 4096, manifest.checksums(at, 4096).get(at / 4096));
    }
    assertThat(found).isEqualTo(values);
    assertThat(file.count(SimOperation.Kind.READ)).isLessThanOrEqualTo(10);
  }

  @Test
  void aLostPageNeverReadsAsZeroes() throws IOException {
    SimDisk file = fileFor(8 << 20);
    var _ = write(file, 8 << 20, Map.of(5L, 7, 1024L, 8));
    byte[] intact = file.peek(0, (int) file.sizeBytes());

    for (long page = 0; page < file.sizeBytes(); page += 4096) {
      file.corrupt(0, intact);
      file.corrupt(page, new byte[4096]);
      assertDamaged(() -> Manifest.read(file).checksums(0, 8 << 20));
    }

    assertDamaged(() -> Manifest.read(file).nextNonZero(6 * 4096));
    assertThat(Manifest.read(file).checksums(0, 4 << 20).get(5)).isEqualTo(7);
  }

  @Test
  void aTruncatedFileIsDamaged() throws IOException {
    SimDisk file = fileFor(4096);
    var _ = write(file, 4096, Map.of(0L, 7));
    var shorter = new SimDisk("short", file.sizeBytes() - 4096);
    shorter.corrupt(0, file.peek(0, (int) shorter.sizeBytes()));

    assertDamaged(() -> Manifest.read(shorter).checksums(0, 4096));
  }

  @Test
  void theDigestDependsOnEveryValueAndItsPosition() throws IOException {
    int size = 8 << 20;
    String digest = write(fileFor(size), size, Map.of(5L, 7));

    assertThat(write(fileFor(size), size, Map.of(5L, 7))).isEqualTo(digest);
    assertThat(write(fileFor(size), size, Map.of(5L, 8))).isNotEqualTo(digest);
    assertThat(write(fileFor(size), size, Map.of(1029L, 7))).isNotEqualTo(digest);
  }
}

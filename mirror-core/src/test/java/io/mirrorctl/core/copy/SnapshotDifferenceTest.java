package io.mirrorctl.core.copy;

import static io.mirrorctl.core.copy.ReflinkedHistory.BLOCK;
import static io.mirrorctl.core.pool.ImageRig.random;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import com.google.common.collect.Sets;
import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.block.HostCommands;
import io.mirrorctl.core.checksum.SealedBlocks;
import io.mirrorctl.core.copy.ReflinkedHistory.Taken;
import io.mirrorctl.core.format.BlankDiskScanner;
import io.mirrorctl.core.format.ChecksumKind;
import io.mirrorctl.core.pool.Manifest;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.stream.LongStream;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.api.io.TempDir;

/** Tests the differences between snapshots on XFS. */
@Tag("slow")
@ExtendWith(SuppressLogging.class)
class SnapshotDifferenceTest {
  @TempDir Path root;
  private ReflinkedHistory history;

  @BeforeEach
  void start() throws IOException {
    history = new ReflinkedHistory(root);
    history.write(0, random(1, 512 * BLOCK));
  }

  @AfterEach
  void stop() throws IOException {
    if (history != null) {
      history.close();
    }
  }

  /** Applies a difference to the blocks of its base. */
  private static final class Patch implements SnapshotDifference.Sink {
    private final Map<Long, ByteBuffer> blocks;
    private final int unit;
    private long end;
    private long units;

    Patch(Taken base, int unit) {
      this.blocks = new HashMap<>(base.blocks());
      this.unit = unit;
    }

    @Override
    public void data(long offset, ByteBuffer data) {
      zeroes(offset, data.remaining());
      for (long block = offset / BLOCK; data.hasRemaining(); block++) {
        ByteBuffer copy = ByteBuffer.allocate(BLOCK);
        data.get(copy.array());
        if (!BlankDiskScanner.isZero(copy)) {
          blocks.put(block, copy);
        }
      }
    }

    @Override
    public void zeroes(long offset, long length) {
      assertThat(offset % unit).isZero();
      progress(offset);
      end += length;
      units += Math.ceilDiv(length, unit);
      LongStream.range(offset / BLOCK, end / BLOCK).forEach(blocks::remove);
    }

    @Override
    public void progress(long offset) {
      assertThat(offset).isGreaterThanOrEqualTo(end);
      end = offset;
    }
  }

  private static List<Long> differing(Map<Long, ByteBuffer> a, Map<Long, ByteBuffer> b) {
    return Sets.union(a.keySet(), b.keySet()).stream()
        .filter(block -> !Objects.equals(a.get(block), b.get(block)))
        .toList();
  }

  private void assertCarries(Taken from, Taken to, int unit) throws IOException {
    var patch = new Patch(from, unit);
    try (SnapshotReader base = history.open(from);
        SnapshotReader target = history.open(to)) {
      new SnapshotDifference(base, target).transferTo(unit, patch);
    }
    assertThat(differing(patch.blocks, to.blocks())).as("missed blocks").isEmpty();
    assertThat(patch.units)
        .isEqualTo(
            differing(from.blocks(), to.blocks()).stream()
                .map(block -> block * BLOCK / unit)
                .distinct()
                .count());
  }

  /** Changes a block to its twin, takes a snapshot, and checks both directions. */
  private Taken step(Taken previous) throws IOException {
    history.writeTwin(7);
    Taken next = history.snapshot();
    assertCarries(previous, next, 4 * BLOCK);
    assertCarries(next, previous, BLOCK);
    return next;
  }

  @Test
  void aChangeThatKeepsItsChecksumIsCarriedAcrossEveryKindOfMaintenance() throws IOException {
    history.kind = ChecksumKind.CRC32C;
    Taken last = step(history.snapshot());
    history.kind = ChecksumKind.COMBINED;
    last = step(step(last));
    history.trim(101, 300);
    last = step(last);
    history.size = (9L << 30) + BLOCK;
    history.write(history.size / BLOCK - 1, random(2, BLOCK));
    history.write(70_001, SealedBlocks.twinOf(new byte[BLOCK]));
    last = step(last);
    history.rebuild(1);
    last = step(last);
    // Defragmentation moves the blocks of a finished image.
    HostCommands.run(
        "xfs_io", "-c", "funshare 0 2m", history.file(0, last.id().imageFileName()).toString());
    last = step(last);
    history.members = List.of(1, 2);
    history.rebuild(2);
    last = step(last);
    history.members = List.of(0);
    history.rebuild(0);
    history.trim(70_001, 1);
    last = step(last);
    history.hasEarlierServers = true;
    history.trim(history.size / BLOCK - 1, 1);
    var _ = step(last);
  }

  @Test
  void aWriteThatTheOnlyCommonPoolDroppedIsCarried() throws IOException {
    Taken before = history.snapshot();
    history.members = List.of(0, 2);
    history.rebuild(2);
    history.writeOnlyTo(List.of(2), 300, random(2, BLOCK));

    var _ = step(before);
  }

  @Test
  void aDroppedWriteThatNoChecksumShowsIsRefused() throws IOException {
    history.kind = ChecksumKind.CRC32C;
    history.write(300, SealedBlocks.of(1));
    Taken before = history.snapshot();
    history.writeOnlyTo(List.of(1), 300, SealedBlocks.of(2));
    assertThatThrownBy(() -> step(before)).isInstanceOf(ArrayException.class);

    history.members = List.of(0, 2);
    history.rebuild(2);
    assertThatThrownBy(() -> step(before)).isInstanceOf(ArrayException.class);
  }

  @Test
  void aDamagedBaseIsRefusedUnlessItIsTolerated() throws IOException {
    history.members = List.of(0);
    Taken before = history.snapshot();
    Taken after = step(before);
    ReflinkedHistory.overwrite(
        history.file(0, before.id().imageFileName()), 7, after.blocks().get(8L).array());

    try (SnapshotReader base = history.open(before);
        SnapshotReader target = history.open(after)) {
      var difference = new SnapshotDifference(base, target);
      assertThatThrownBy(() -> difference.transferTo(new Patch(before, BLOCK)))
          .isInstanceOf(ArrayException.class);
      var patch = new Patch(before, BLOCK);
      difference.toleratingDamagedBase().transferTo(patch);
      assertThat(differing(patch.blocks, after.blocks())).isEmpty();
    }
  }

  @Test
  void neitherTheDataNorTheManifestsOfUnchangedRangesAreRead() throws IOException {
    history.write(1500, random(2, BLOCK));
    // Any read of this block, or of the last page of a manifest, would fail.
    history.writeOnlyTo(List.of(), 400, random(3, BLOCK));
    Taken before = history.snapshot();
    for (int pool : history.members) {
      ReflinkedHistory.overwrite(
          history.file(pool, before.id().manifestFileName()),
          Manifest.fileBytes(history.size) / BLOCK - 1,
          new byte[BLOCK]);
    }
    history.write(20, random(4, BLOCK));

    var _ = step(before);
  }
}

package io.mirrorctl.core.pool;

import static io.mirrorctl.core.pool.ImageRig.MEMBER;
import static io.mirrorctl.core.pool.ImageRig.MIB;
import static io.mirrorctl.core.pool.ImageRig.await;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.within;

import com.google.common.io.Closer;
import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.FileDevice;
import io.mirrorctl.core.block.HostCommands;
import io.mirrorctl.core.block.OpenDirectory;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.pool.PoolException.Reason;
import java.io.IOException;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Optional;
import java.util.OptionalDouble;
import java.util.Random;
import java.util.UUID;
import java.util.stream.IntStream;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.api.io.TempDir;

/** Tests what a pool admits against what a real XFS allocates. */
@ExtendWith(SuppressLogging.class)
@Tag("slow")
class PoolSpaceAccountingTest {
  private static final int BLOCK = 4096;
  private static final int SMALL = 8 * MIB;
  private static final MemberFileName CLONE = new MemberFileName("clone", new UUID(7, 7), 1, false);

  @TempDir Path root;

  private final Random random = new Random(1);
  private final Closer resources = Closer.create();
  private MountedImage disk;
  private Pool pool;
  private int snapshots;

  @BeforeEach
  void mount() throws IOException {
    disk = resources.register(MountedImage.create(root, "xfs", 512));
    resources.register(ImageRig.idleness(disk.directory()));
    var marker =
        PoolMarker.adopt(disk.directory(), Optional.empty(), OptionalDouble.empty(), Env.system());
    pool = DirectoryPool.standalone(disk.directory(), marker.uuid(), Env.system());
  }

  @AfterEach
  void unmount() throws IOException {
    resources.close();
  }

  private BlockDevice open(MemberFileName file) throws IOException {
    return resources.register(pool.open(file, new DeviceAccess.Exclusive()));
  }

  private BlockDevice create(MemberFileName file, int size, int data) throws IOException {
    assertThat(fits(() -> ImageRig.create(pool, size, file))).isTrue();
    BlockDevice member = open(file);
    for (int at = 0; at < data; at += MIB) {
      ImageRig.write(member, MIB + at, new byte[MIB]);
    }
    return member;
  }

  /** Writes some of the first blocks of a volume, each once and in random order. */
  private void scatter(BlockDevice member, int range, int bytes) throws IOException {
    List<Integer> blocks = new ArrayList<>(IntStream.range(0, range / BLOCK).boxed().toList());
    Collections.shuffle(blocks, random);
    for (long block : blocks.subList(0, bytes / BLOCK)) {
      ImageRig.write(member, MIB + block * BLOCK, new byte[BLOCK]);
    }
  }

  private interface Request {
    void run() throws IOException;
  }

  private static boolean fits(Request request) {
    return await(
            () -> {
              try {
                request.run();
                return Optional.of(true);
              } catch (PoolException e) {
                assertThat(e.reason()).as("%s", e).isIn(Reason.NO_SPACE, Reason.MEASURING);
                return Optional.of(false).filter(_ -> e.reason() == Reason.NO_SPACE);
              }
            },
            Optional::isPresent)
        .orElseThrow();
  }

  private Optional<SnapshotId> snapshot(MemberFileName file, int size) throws IOException {
    snapshots++;
    var id = new SnapshotId(file.volume(), "s%03d".formatted(snapshots), new UUID(5, snapshots));
    boolean isTaken =
        fits(() -> {
          pool.images().prepare(id, file, size, 512);
          pool.images().activate(id, ImageRig.TIME);
          var _ = ImageRig.awaitDigest(() -> pool.images().progress(id));
          pool.images().finish(id);
        });
    pool.images().abandon(id);
    return Optional.of(id).filter(_ -> isTaken);
  }

  private BlockDevice cloneOf(SnapshotId id) throws IOException {
    assertThat(fits(() -> pool.create(CLONE.asTemporary(), MemberFileSize.sparse(MIB + SMALL))))
        .isTrue();
    for (long at = 0; at < SMALL; ) {
      at = pool.images().cloneInto(id, CLONE.asTemporary(), MIB, at);
    }
    pool.rename(CLONE.asTemporary(), CLONE);
    return open(CLONE);
  }

  private void allocateForeign(long bytes) throws IOException {
    HostCommands.run(
        "fallocate", "-l", Long.toString(bytes), disk.directory().resolve("foreign").toString());
  }

  private void awaitAdded(Long... mebibytes) {
    var _ =
        await(
            () ->
                pool.status().images().stream()
                    .map(image -> image.addedBytes().orElse(-MIB) / MIB)
                    .toList(),
            List.of(mebibytes)::equals);
  }

  @Test
  void everyVolumeCanBeOverwrittenAfterTheLastSnapshotThatFits() throws IOException {
    int size = Math.toIntExact(pool.status().space().capacityBytes() * 40 / 100 / MIB * MIB);
    int data = size / 2;
    BlockDevice member = create(MEMBER, size, data);
    for (int i = 0; i < 30; i++) {
      assertThat(snapshot(MEMBER, size)).as("snapshot %d", i).isPresent();
      scatter(member, data, data / 50);
    }
    allocateForeign(2 * MIB);
    var smallFile = new MemberFileName("small", ImageRig.ARRAY, 9, false);
    BlockDevice small = create(smallFile, SMALL, MIB);
    BlockDevice clone = cloneOf(snapshot(smallFile, SMALL).orElseThrow());
    while (snapshot(MEMBER, size).isPresent()) {
      scatter(member, size, data / 50);
    }
    assertThat(pool.status().images()).hasSize(snapshots - 1);

    scatter(member, size, size);
    scatter(small, SMALL, SMALL);
    scatter(clone, SMALL, SMALL);
    PoolSpace space = pool.status().space();
    assertThat((double) space.usedBytes() / space.capacityBytes())
        .as("the used share")
        .isBetween(0.85, 0.95);
  }

  @Test
  void anImageIsChargedForItsChangesAlsoAfterADeletionAndARestart() throws IOException {
    BlockDevice member = create(MEMBER, 128 * MIB, 8 * MIB);
    SnapshotId first = snapshot(MEMBER, 128 * MIB).orElseThrow();
    scatter(member, 4 * MIB, 2 * MIB);
    SnapshotId second = snapshot(MEMBER, 128 * MIB).orElseThrow();
    member.discard(8 * MIB, MIB, WriteOption.NONE);
    ImageRig.write(member, 100 * MIB, new byte[3 * MIB]);
    var _ =
        await(
            () -> pool.list().getFirst().snapshotBytes().orElse(0) / MIB,
            next -> next == 3 || next == 4);
    assertThat(snapshot(MEMBER, 128 * MIB)).isPresent();
    awaitAdded(8L, 2L, 3L);

    pool.images().remove(second);
    awaitAdded(8L, 5L);
    pool = RestartedPool.in(disk.directory());
    awaitAdded(8L, 5L);
    pool.images().remove(first);
    awaitAdded(10L);
  }

  @Test
  void sharedBlocksHideNoForeignFileAndDoNotLookLikeOne() throws IOException {
    var _ = create(MEMBER, SMALL, SMALL);
    long before = pool.status().space().foreignBytes();
    SnapshotId id = snapshot(MEMBER, SMALL).orElseThrow();
    var _ = cloneOf(id);
    allocateForeign(16 * MIB);
    PoolSpace space =
        await(
            () -> pool.status().space(),
            now -> Math.abs(now.foreignBytes() - before - 16 * MIB) < MIB);
    var other = new MemberFileName("other", new UUID(8, 8), 1, false);
    var tooLarge = MemberFileSize.sparse(space.unpromisedBytes() / MIB * MIB + SMALL - 2 * MIB);
    assertThat(fits(() -> pool.create(other, tooLarge))).isFalse();

    pool.images().remove(id);
    var _ = await(() -> fits(() -> pool.create(other, tooLarge)), created -> created);
    assertThat(pool.status().space().shortfallBytes()).isZero();
    allocateForeign(40 * MIB);
    var _ = await(() -> pool.status().space().shortfallBytes(), lack -> lack > 0);
  }

  @Test
  void aMemberKeepsNoSurplusOfWritesToSharedBlocks() throws IOException {
    create(MEMBER, SMALL, SMALL).close();
    long allocated = allocatedBytes();
    String path = pool.location(MEMBER);
    HostCommands.run("cp", "--reflink", path, disk.directory().resolve("copy").toString());
    HostCommands.run("xfs_io", "-c", "cowextsize 0", path);
    try (BlockDevice earlierRelease =
        FileDevice.open(Path.of(path), new DeviceAccess.Exclusive())) {
      scatter(earlierRelease, SMALL, SMALL / 16);
      assertThat(allocatedBytes()).isGreaterThan(allocated + SMALL / 2);
    }

    BlockDevice member = open(MEMBER);
    var _ =
        await(() -> pool.list().getFirst().allocatedBytes(), now -> now < allocated + SMALL / 16);
    scatter(member, SMALL, SMALL / 16);
    assertThat(allocatedBytes()).isCloseTo(allocated, within(SMALL / 16L));
  }

  /** Unlike a listing of the pool, this releases nothing. */
  private long allocatedBytes() throws IOException {
    try (OpenDirectory directory = OpenDirectory.open(disk.directory())) {
      return directory.sizeOf(MEMBER.toString()).orElseThrow().allocatedBytes();
    }
  }
}

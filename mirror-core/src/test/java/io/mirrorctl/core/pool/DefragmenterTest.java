package io.mirrorctl.core.pool;

import static io.mirrorctl.core.pool.ImageRig.MEMBER;
import static io.mirrorctl.core.pool.ImageRig.MIB;
import static io.mirrorctl.core.pool.ImageRig.MONDAY;
import static io.mirrorctl.core.pool.ImageRig.assertSnapshot;
import static io.mirrorctl.core.pool.ImageRig.random;
import static io.mirrorctl.core.pool.ImageRig.read;
import static io.mirrorctl.core.pool.ImageRig.write;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.block.AioEngine;
import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.FileDevice;
import io.mirrorctl.core.block.MappedExtent;
import io.mirrorctl.core.block.RangeRewrite;
import io.mirrorctl.core.block.Transfer;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import java.io.Closeable;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Optional;
import java.util.OptionalDouble;
import java.util.Random;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicLong;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.api.io.TempDir;

/** Tests the defragmentation of a member on XFS. The member has a snapshot. */
@ExtendWith(SuppressLogging.class)
@Tag("slow")
class DefragmenterTest {
  private static final int SIZE = 8 * MIB;
  private static final int BLOCK = 4096;
  private static final byte[] OLD = random(1, SIZE);

  /** The most jumps that a region keeps on any kind of disk. */
  private static final int TOLERATED = 31;

  @TempDir Path root;

  private final AtomicLong nanos = new AtomicLong();
  private final Env env = ImageRig.env(nanos, Env.system().io());
  private final byte[] live = OLD.clone();
  private final Random random = new Random(1);
  private MountedImage disk;
  private Closeable idleness;
  private DirectoryPool pool;
  private PreservingDevice member;

  @BeforeEach
  void createVolume() throws IOException {
    disk = MountedImage.create(root, "xfs", 512);
    idleness = ImageRig.idleness(disk.directory());
    PoolMarker marker =
        PoolMarker.adopt(disk.directory(), Optional.empty(), OptionalDouble.empty(), Env.system());
    pool = DirectoryPool.standalone(disk.directory(), marker.uuid(), env);
    ImageRig.create(pool, SIZE, MEMBER);
    open();
    try (MirrorArray array = ImageRig.assemble(List.of(member))) {
      write(array.device(), 0, OLD);
    }
    open();
    ImageRig.snapshot(pool, MONDAY, SIZE);
  }

  private void open() throws IOException {
    member = (PreservingDevice) pool.open(MEMBER, new DeviceAccess.Exclusive());
  }

  @AfterEach
  void unmount() throws IOException {
    try (MountedImage _ = disk;
        Closeable _ = idleness;
        BlockDevice _ = member) {
      // All are closed if they exist.
    }
  }

  private FileDevice file() {
    return (FileDevice) member.file();
  }

  private void overwrite(int offset, int length) throws IOException {
    byte[] data = random(random.nextInt(), length);
    write(member, MIB + offset, data);
    System.arraycopy(data, 0, live, offset, length);
  }

  private void discard(int offset, int length) throws IOException {
    member.discard(MIB + offset, length, WriteOption.NONE);
    Arrays.fill(live, offset, offset + length, (byte) 0);
  }

  private void age() throws IOException {
    for (int offset = 0; offset < SIZE; offset += 4 * BLOCK) {
      overwrite(offset, BLOCK);
    }
    assertThat(jumps()).isGreaterThan(SIZE / MIB * 100);
  }

  private int jumps() throws IOException {
    return MappedExtent.jumps(file().map(MIB, SIZE));
  }

  /** Lists the pool as a node does, and lets it begin the work that is due a minute later. */
  private void startSweep() throws IOException {
    var _ = pool.status();
    nanos.addAndGet(Duration.ofMinutes(1).toNanos());
    // The work belongs to the directory, whichever instance lists it.
    var _ = DirectoryPool.standalone(disk.directory(), pool.uuid(), env).status();
  }

  private boolean isSweeping() throws IOException {
    return OpenMembers.of(disk.directory()).defragmenter().isRunning();
  }

  private void sweep() throws IOException {
    startSweep();
    var _ = ImageRig.await(this::isSweeping, running -> !running);
  }

  private void assertDataIsIntact() throws IOException {
    assertThat(Arrays.mismatch(read(member, MIB, SIZE), live))
        .as("the first wrong byte")
        .isEqualTo(-1);
    assertSnapshot(pool, MONDAY, OLD);
  }

  @Test
  void aMemberThatWasFragmentedBeforeItWasOpenedRecoversAndSurvivesACrash() throws IOException {
    age();
    member.flush();
    member.close();
    open();

    sweep();

    assertThat(jumps()).isLessThan(SIZE / MIB * 2);
    assertThat(disk.directory()).isDirectoryNotContaining("glob:**scratch");
    disk.crash();
    member.close();
    disk.unmount();
    disk.mount();
    open();
    assertDataIsIntact();
  }

  @Test
  void fragmentsStayBoundedOverManySnapshotsAndWhatTheyRetainIsPromised() throws IOException {
    for (int round = 0; round < 12; round++) {
      for (int i = 0; i < 80; i++) {
        overwrite(random.nextInt(SIZE / BLOCK) * BLOCK, BLOCK);
      }
      sweep();
      for (int region = MIB; region <= SIZE; region += MIB) {
        assertThat(MappedExtent.jumps(file().map(region, MIB))).isLessThanOrEqualTo(TOLERATED);
      }
      ImageRig.snapshot(pool, new SnapshotId("db", "s" + round, Env.system().randomUuid()), SIZE);
    }

    assertDataIsIntact();
    PoolSpace space = pool.status().space();
    assertThat(space.memberBytes()).isGreaterThan(4L * SIZE).isLessThan(space.promisedBytes());
  }

  @Test
  void holesRemain() throws IOException {
    age();
    discard(MIB + 8 * BLOCK, 64 * BLOCK);

    sweep();

    assertThat(jumps()).isLessThan(SIZE / MIB * 2);
    assertThat(file().map(2 * MIB + 8 * BLOCK, 64 * BLOCK)).isEmpty();
    assertDataIsIntact();
  }

  @Test
  void aRegionWithManyHolesNeedsSeveralSweeps() throws IOException {
    age();
    for (int block = 0; block < MIB / BLOCK; block += 32) {
      discard(block * BLOCK, BLOCK);
    }

    sweep();
    assertThat(MappedExtent.jumps(file().map(MIB, MIB))).isBetween(40, 70);
    sweep();

    assertThat(MappedExtent.jumps(file().map(MIB, MIB))).isZero();
    assertDataIsIntact();
  }

  @Test
  void aPoolWithoutSpareRoomWaitsUntilTheSnapshotIsGone() throws IOException {
    age();
    long spare = pool.status().space().unpromisedBytes() - 4 * MIB;
    pool.create(
        new MemberFileName("other", ImageRig.ARRAY, 2, false),
        new MemberFileSize(spare - spare % MIB, 0, 0));
    int before = jumps();

    sweep();
    assertThat(jumps()).isEqualTo(before);

    pool.images().remove(MONDAY);
    pool.storage().reclaim(false);
    sweep();
    assertThat(jumps()).isLessThan(SIZE / MIB * 2);
  }

  @Test
  void changesDuringTheCopyAreKept() throws Exception {
    age();
    Path path = Files.write(disk.directory().resolve("copy"), new byte[MIB]);
    try (var scratch = FileDevice.open(path, new DeviceAccess.Exclusive());
        AioEngine engine = AioEngine.start(Env.system())) {
      scratch.discard(0, MIB, WriteOption.NONE);
      // This write has begun, but reaches the kernel only after the data has been copied.
      Batch batch = engine.blockingBatch();
      var outcome = new CompletableFuture<Transfer.Outcome>();
      ByteBuffer late = AlignedBuffers.shared().acquire(BLOCK).put(0, OLD, 0, BLOCK);
      assertThat(
              member.start(batch, MIB + 41 * BLOCK, late, Transfer.write(false, outcome::complete)))
          .isTrue();
      System.arraycopy(OLD, 0, live, 41 * BLOCK, BLOCK);
      List<Integer> changed = List.of(41, 81, 121, 122);
      try (var rewrite = RangeRewrite.begin(file(), MIB, MIB)) {
        overwrite(81 * BLOCK, BLOCK);
        discard(121 * BLOCK, BLOCK);
        member.writeZeroes(MIB + 122 * BLOCK, BLOCK, WriteOption.NONE);
        Arrays.fill(live, 122 * BLOCK, 123 * BLOCK, (byte) 0);
        List<List<Long>> before = addressesOf(changed);
        List<List<Long>> others = addressesOf(List.of(0, 42));

        assertThat(rewrite.moveThrough(scratch)).isTrue();

        assertThat(addressesOf(changed)).as("the changed blocks").isEqualTo(before);
        assertThat(addressesOf(List.of(0, 42))).doesNotContainAnyElementsOf(others);
      } finally {
        batch.submit(); // The member cannot be closed before this.
      }
      assertThat(outcome.get()).isEqualTo(Transfer.Outcome.DONE);
    }
    assertDataIsIntact();
  }

  private List<List<Long>> addressesOf(List<Integer> blocks) throws IOException {
    List<List<Long>> addresses = new ArrayList<>();
    for (long block : blocks) {
      addresses.add(
          file().map(MIB + block * BLOCK, BLOCK).stream().map(MappedExtent::address).toList());
    }
    return addresses;
  }

  @Test
  void noWriteBesideASweepIsLost() throws IOException {
    age();
    startSweep();

    do {
      int length = 512 * (1 + random.nextInt(16));
      overwrite(512 * random.nextInt((SIZE - length) / 512), length);
    } while (isSweeping());

    assertDataIsIntact();
  }
}

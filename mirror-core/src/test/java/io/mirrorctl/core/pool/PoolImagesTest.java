package io.mirrorctl.core.pool;

import static io.mirrorctl.core.pool.ImageRig.ARRAY;
import static io.mirrorctl.core.pool.ImageRig.MEMBER;
import static io.mirrorctl.core.pool.ImageRig.MIB;
import static io.mirrorctl.core.pool.ImageRig.MONDAY;
import static io.mirrorctl.core.pool.ImageRig.TIME;
import static io.mirrorctl.core.pool.ImageRig.TUESDAY;
import static io.mirrorctl.core.pool.ImageRig.assertSnapshot;
import static io.mirrorctl.core.pool.ImageRig.awaitDigest;
import static io.mirrorctl.core.pool.ImageRig.random;
import static io.mirrorctl.core.pool.ImageRig.read;
import static io.mirrorctl.core.pool.ImageRig.snapshot;
import static io.mirrorctl.core.pool.ImageRig.write;
import static io.mirrorctl.core.pool.PoolContract.assertRefused;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.block.AioEngine;
import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.HostCommands;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.OpenDirectory;
import io.mirrorctl.core.block.Transfer;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.VolumeLayout;
import io.mirrorctl.core.pool.PoolException.Reason;
import java.io.Closeable;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Optional;
import java.util.OptionalDouble;
import java.util.Random;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicLong;
import java.util.stream.Stream;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** Tests snapshots in pools on real file systems. */
@ExtendWith(SuppressLogging.class)
@Tag("slow")
class PoolImagesTest {
  private static final int SIZE = 16 * MIB;
  private static final byte[] OLD = random(1, SIZE);
  private static final DeviceAccess WRITE = new DeviceAccess.Exclusive();

  @TempDir Path root;

  /** The thread of a snapshot starts when this future is complete. */
  private volatile CompletableFuture<Void> gate = CompletableFuture.completedFuture(null);

  private MountedImage disk;
  private Closeable idleness;
  private Pool pool;
  private PoolImages images;
  private BlockDevice member;

  private void mount(String type) throws IOException {
    disk = MountedImage.create(root, type, 512);
    idleness = ImageRig.idleness(disk.directory());
    Env env =
        ImageRig.env(
            new AtomicLong(),
            task -> {
              var _ = gate.thenRunAsync(task, Env.system().io());
            });
    PoolMarker marker =
        PoolMarker.adopt(disk.directory(), Optional.empty(), OptionalDouble.empty(), Env.system());
    pool = DirectoryPool.standalone(disk.directory(), marker.uuid(), env);
    images = pool.images();
    ImageRig.create(pool, SIZE, MEMBER);
    member = OpenMembers.open(Path.of(pool.location(MEMBER)), WRITE);
    try (MirrorArray array = ImageRig.assemble(List.of(member))) {
      write(array.device(), 0, OLD);
    }
    member = pool.open(MEMBER, WRITE);
  }

  @AfterEach
  void unmount() throws IOException {
    gate.complete(null);
    try (MountedImage _ = disk;
        Closeable _ = idleness;
        BlockDevice _ = member) {
      // Both are closed if they exist.
    }
  }

  private List<String> snapshotFiles() throws IOException {
    try (Stream<Path> files = Files.list(disk.directory())) {
      return files.map(f -> f.getFileName().toString()).filter(f -> f.contains("@")).toList();
    }
  }

  @Test
  void writesAndDiscardsDuringTheSweepDoNotReachTheImage() throws Exception {
    mount("xfs");
    MirrorArray array = ImageRig.assemble(List.of(member));
    byte[] live = OLD.clone();
    for (SnapshotId id : List.of(MONDAY, TUESDAY)) {
      byte[] expected = live.clone();
      gate = new CompletableFuture<>();
      images.prepare(id, MEMBER, SIZE, 512);
      images.activate(id, TIME);
      List<Future<Void>> clients = new ArrayList<>();
      for (int client = 0; client < 4; client++) {
        int start = client * (SIZE / 4);
        var random = new Random(id.name().hashCode() + client);
        clients.add(
            ImageRig.start(
                () -> change(array.device(), live, start, random),
                thread -> thread.getState() != Thread.State.RUNNABLE));
      }
      gate.complete(null);
      var _ = awaitDigest(() -> images.progress(id));
      for (Future<Void> client : clients) {
        client.get();
      }
      images.finish(id);
      assertSnapshot(pool, id, expected);
      ImageRig.assertHolds(array.device(), live);
    }
    array.close();
    assertSnapshot(pool, MONDAY, OLD);
    assertThat(images.describe(MONDAY))
        .isEqualTo(new SnapshotDescription(MONDAY, ARRAY, TIME, SIZE, 512));
  }

  /** Makes changes to a quarter of the volume, each of which waits for the previous one. */
  private static void change(BlockDevice volume, byte[] live, int start, Random random)
      throws IOException {
    for (int i = 0; i < 30; i++) {
      int length = 512 * (1 + random.nextInt(100));
      int offset = start + 512 * random.nextInt((SIZE / 4 - length) / 512);
      byte[] data = i % 3 == 0 ? random(random.nextInt(), length) : new byte[length];
      switch (i % 3) {
        case 0 -> write(volume, offset, data);
        case 1 -> volume.writeZeroes(offset, length, WriteOption.NONE);
        default -> {
          volume.discard(offset, length, WriteOption.NONE);
          data = read(volume, offset, length);
        }
      }
      System.arraycopy(data, 0, live, offset, length);
    }
  }

  /** Returns the outcome of an asynchronous write, or empty if the member declines to start it. */
  private Optional<Transfer.Outcome> writeAsynchronously(long offset, int length) throws Exception {
    try (AioEngine engine = AioEngine.start(Env.system())) {
      Batch batch = engine.blockingBatch();
      var outcome = new CompletableFuture<Transfer.Outcome>();
      ByteBuffer data = AlignedBuffers.shared().acquire(length);
      if (!member.start(batch, offset, data, Transfer.write(false, outcome::complete))) {
        return Optional.empty();
      }
      batch.submit();
      return Optional.of(outcome.get());
    }
  }

  @Test
  void anAsynchronousWriteStartsOnlyOnAPreservedPiece() throws Exception {
    mount("xfs");
    gate = new CompletableFuture<>();
    images.prepare(MONDAY, MEMBER, SIZE, 512);
    images.activate(MONDAY, TIME);

    assertThat(writeAsynchronously(5 * MIB, 4096)).as("the early write").isEmpty();
    gate.complete(null);
    var _ = awaitDigest(() -> images.progress(MONDAY));
    assertThat(writeAsynchronously(5 * MIB, 4096)).isPresent();

    images.finish(MONDAY);
    assertSnapshot(pool, MONDAY, OLD);
  }

  @Test
  void aFullPoolDropsAnUnfinishedImageAndKeepsAFinishedOne() throws Exception {
    mount("xfs");
    images.prepare(MONDAY, MEMBER, SIZE, 512);
    images.activate(MONDAY, TIME);
    var _ = awaitDigest(() -> images.progress(MONDAY));
    disk.fill();
    byte[] data = random(2, SIZE);

    assertThat(writeAsynchronously(MIB, 8 * MIB)).contains(Transfer.Outcome.UNFINISHED);
    write(member, MIB, data);

    assertRefused(Reason.NO_SPACE, () -> images.finish(MONDAY));
    assertThat(snapshotFiles()).isEmpty();
    assertRefused(Reason.NO_SPACE, () -> images.prepare(TUESDAY, MEMBER, SIZE, 512));

    Files.delete(disk.directory().resolve("foreign"));
    var _ = ImageRig.await(() -> pool.status().space(), space -> space.canPromise(2L * SIZE));
    snapshot(pool, TUESDAY, SIZE);
    disk.fill();
    assertThatThrownBy(() -> write(member, MIB, OLD))
        .isInstanceOfSatisfying(
            DeviceException.class, e -> assertThat(e.failure()).isEqualTo(IoFailure.NO_SPACE));
    for (long offset : List.of(4096L, MIB - 4096L, MIB + (long) SIZE, member.sizeBytes() - 4096)) {
      for (int length : List.of(512, 4096)) {
        member.write(
            offset, ByteBuffer.wrap(read(member, offset, length)), WriteOption.ONLY_DURABLE);
      }
    }
    try (BlockDevice image = images.openImage(TUESDAY)) {
      ImageRig.assertHolds(image, data);
    }
    images.remove(TUESDAY);
    assertThat(snapshotFiles()).isEmpty();
    Awaitility.await("the space has returned")
        .atMost(TestTimeout.AFTER)
        .ignoreException(DeviceException.class)
        .untilAsserted(() -> write(member, MIB, OLD));
  }

  @Test
  void aPowerFailureKeepsFinishedImagesAndSmallDurableWrites() throws Exception {
    mount("xfs");
    var geometry = member.blockSizes();
    snapshot(pool, MONDAY, SIZE);
    images.prepare(TUESDAY, MEMBER, SIZE, 512);
    images.activate(TUESDAY, TIME);
    var _ = awaitDigest(() -> images.progress(TUESDAY));
    byte[] sector = random(2, 512);
    write(member, 2 * MIB + 512, sector);
    member.flush();
    member.write(3 * MIB + 512, ByteBuffer.wrap(sector), WriteOption.ONLY_DURABLE);

    disk.crash();
    member.close();
    idleness.close();
    disk.unmount();
    disk.mount();
    // A failure between the two renames leaves this state.
    Path manifest = disk.directory().resolve(TUESDAY.manifestFileName());
    Files.move(Path.of(manifest + ".tmp"), manifest);

    assertThat(pool.status().images()).extracting(PoolImage::id).containsExactly(MONDAY);
    assertThat(snapshotFiles())
        .containsExactlyInAnyOrder(MONDAY.imageFileName(), MONDAY.manifestFileName());
    assertThatThrownBy(() -> images.finish(TUESDAY)).isInstanceOf(PoolException.class);
    assertSnapshot(pool, MONDAY, OLD);
    member = pool.open(MEMBER, WRITE);
    assertThat(member.blockSizes()).isEqualTo(geometry);
    try (MirrorArray array = ImageRig.assemble(List.of(member))) {
      assertThat(array.sectorBytes()).isEqualTo(512);
      assertThat(read(member, 2 * MIB + 512, 512)).isEqualTo(sector);
      assertThat(read(member, 3 * MIB + 512, 512)).isEqualTo(sector);
      write(array.device(), 5 * MIB + 512, sector);
      assertThat(read(array.device(), 5 * MIB + 512, 512)).isEqualTo(sector);
    }
  }

  @Test
  void anImageCountsItsDataOutlivesItsMemberAndIsCloned() throws Exception {
    mount("xfs");
    member.discard(3 * MIB, 10 * MIB, WriteOption.NONE);
    byte[] expected = OLD.clone();
    Arrays.fill(expected, 2 * MIB, 12 * MIB, (byte) 0);
    long promised = pool.status().space().promisedBytes();
    snapshot(pool, MONDAY, SIZE);
    images.finish(MONDAY);
    images.abandon(MONDAY);

    assertThat(pool.status().space().promisedBytes() - promised)
        .isBetween(6L * MIB, 6L * MIB + Manifest.fileBytes(SIZE));
    assertRefused(Reason.EXISTS, () -> images.prepare(MONDAY, MEMBER, SIZE, 512));
    assertRefused(Reason.INVALID, () -> images.cloneInto(MONDAY, MEMBER, MIB, 0));
    member.close();
    assertRefused(Reason.NO_SUCH_FILE, () -> images.prepare(TUESDAY, MEMBER, SIZE, 512));
    pool.remove(MEMBER);

    MemberFileName clone = MEMBER.asTemporary();
    pool.create(clone, MemberFileSize.sparse(new VolumeLayout(SIZE, 1).fileBytes()));
    assertRefused(Reason.INVALID, () -> images.cloneInto(MONDAY, clone, 2 * MIB, 0));
    assertThat(images.cloneInto(MONDAY, clone, MIB, 0)).isEqualTo(SIZE);
    assertThat(pool.list().getFirst().allocatedBytes()).isEqualTo(6L * MIB);
    try (BlockDevice manifest = images.openManifest(MONDAY);
        BlockDevice image = images.openImage(MONDAY)) {
      assertThat(ImageRig.mismatches(image, manifest)).as("the punched hole").hasSize(2560);
    }
    try (BlockDevice _ = images.openImage(MONDAY)) {
      assertThat(images.isInUse(MONDAY)).isTrue();
      assertRefused(Reason.IN_USE, () -> images.remove(MONDAY));
      assertThat(snapshotFiles()).hasSize(2);
    }
    assertThat(images.isInUse(MONDAY)).isFalse();
    images.remove(MONDAY);
    images.remove(MONDAY);
    assertThat(snapshotFiles()).isEmpty();
    member = pool.open(clone, WRITE);
    assertThat(Arrays.mismatch(read(member, MIB, SIZE), expected)).isEqualTo(-1);
  }

  @ParameterizedTest
  @CsvSource({"true,0", "true,100", "false,0"})
  void aCopyWithAFileThatCannotBeOpenedIsDamagedAndIsBuiltAgain(boolean isImage, int bytes)
      throws Exception {
    mount("xfs");
    snapshot(pool, MONDAY, SIZE);
    Path manifestFile = disk.directory().resolve(MONDAY.manifestFileName());
    byte[] checksums = Files.readAllBytes(manifestFile);
    Path file = isImage ? disk.directory().resolve(MONDAY.imageFileName()) : manifestFile;
    HostCommands.run("truncate", "-s", Integer.toString(bytes), file.toString());

    assertThat(pool.status().image(MONDAY).orElseThrow().damaged()).isTrue();

    ImageBuilds builds = images.builds();
    var base = new ImageBuilds.Base.Image(MONDAY);
    var _ = ImageRig.await(() -> builds.prepareBuild(MONDAY, SIZE, base, MIB), done -> done);
    try (BlockDevice manifest = builds.openPartialManifest(MONDAY);
        BlockDevice image = builds.openPartialImage(MONDAY)) {
      assertThat(BuildCheckpoint.read(manifest).orElseThrow().base()).isEmpty();
      write(image, 0, OLD);
      write(manifest, 0, checksums);
    }
    builds.finishBuild(MONDAY);
    assertThat(pool.status().image(MONDAY).orElseThrow().damaged()).isFalse();
    assertSnapshot(pool, MONDAY, OLD);
  }

  /** A surplus would stay for five minutes, and count towards the charge of the finished image. */
  @Test
  void aBuildAllocatesOnlyTheBlocksThatItWrites() throws Exception {
    mount("xfs");
    snapshot(pool, TUESDAY, SIZE);
    ImageBuilds builds = images.builds();
    var base = new ImageBuilds.Base.Image(TUESDAY);
    var _ = ImageRig.await(() -> builds.prepareBuild(MONDAY, SIZE, base, MIB), done -> done);

    try (BlockDevice image = builds.openPartialImage(MONDAY)) {
      for (int offset = 0; offset < SIZE; offset += MIB / 4) {
        write(image, offset, random(offset, 4096));
      }
    }

    try (OpenDirectory directory = OpenDirectory.open(disk.directory())) {
      String name = ImageFileName.partialImage(MONDAY).toString();
      assertThat(directory.sizeOf(name).orElseThrow().allocatedBytes()).isLessThan(SIZE + MIB / 4);
    }
  }

  @Test
  void aPoolWithoutReflinksRefuses() throws Exception {
    mount("ext4");
    assertThat(pool.status().reflinks()).isFalse();
    assertRefused(Reason.NOT_SUPPORTED, () -> images.prepare(MONDAY, MEMBER, SIZE, 512));
    assertThat(snapshotFiles()).isEmpty();

    member.close();
    disk.unmount();
    HostCommands.run("truncate", "-s", "300M", root.resolve("image").toString());
    HostCommands.run("losetup", "--set-capacity", disk.device().toString());
    HostCommands.run("mkfs.xfs", "-qf", "-m", "reflink=0", disk.device().toString());
    disk.mount();
    var marker =
        PoolMarker.adopt(disk.directory(), Optional.empty(), OptionalDouble.empty(), Env.system());
    assertThat(
            DirectoryPool.standalone(disk.directory(), marker.uuid(), Env.system())
                .status()
                .reflinks())
        .isFalse();
  }
}

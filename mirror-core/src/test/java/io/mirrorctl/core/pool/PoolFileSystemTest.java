package io.mirrorctl.core.pool;

import static io.mirrorctl.core.pool.PoolContract.FILE;
import static io.mirrorctl.core.pool.PoolContract.MIB;
import static io.mirrorctl.core.pool.PoolContract.OTHER;
import static io.mirrorctl.core.pool.PoolContract.WRITE;
import static io.mirrorctl.core.pool.PoolContract.assertRefused;
import static io.mirrorctl.core.pool.PoolContract.block;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.HostCommands;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.OpenDirectory;
import io.mirrorctl.core.block.StateFile;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.pool.PoolException.Reason;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.OptionalDouble;
import java.util.Set;
import java.util.concurrent.CyclicBarrier;
import java.util.concurrent.FutureTask;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Tests pools on real XFS and ext4 file systems of their own. */
@Tag("slow")
class PoolFileSystemTest {
  private static final Env ENV = Env.system();

  @TempDir Path root;

  private static Pool poolIn(MountedImage disk, double overcommit) throws IOException {
    PoolMarker marker =
        PoolMarker.adopt(disk.directory(), Optional.empty(), OptionalDouble.of(overcommit), ENV);
    return DirectoryPool.standalone(disk.directory(), marker.uuid(), ENV);
  }

  private static MemberFileSize share(Pool pool, double share) throws IOException {
    return MemberFileSize.sparse(
        (long) (pool.status().space().capacityBytes() * share) / MIB * MIB);
  }

  @Test
  void onlyOneOfRacingCreatesGetsTheLastSpace() throws Exception {
    try (var disk = MountedImage.create(root, "ext4", 512)) {
      Pool pool = poolIn(disk, 1);
      MemberFileSize size = share(pool, 0.6);
      var start = new CyclicBarrier(8);
      List<FutureTask<Boolean>> creates = new ArrayList<>();
      for (int i = 0; i < start.getParties(); i++) {
        var file = new MemberFileName("v", FILE.array(), i, false);
        creates.add(
            new FutureTask<>(() -> {
              start.await();
              try {
                pool.create(file, size);
                return true;
              } catch (PoolException e) {
                assertThat(e.reason()).isEqualTo(Reason.NO_SPACE);
                return false;
              }
            }));
        ENV.io().execute(creates.getLast());
      }
      int created = 0;
      for (FutureTask<Boolean> create : creates) {
        created += create.get() ? 1 : 0;
      }
      assertThat(created).isEqualTo(1);
      assertThat(pool.list()).hasSize(1);

      poolIn(disk, 2).create(OTHER.asTemporary(), size);
      assertThat(pool.list()).hasSize(2);
    }
  }

  @ParameterizedTest
  @ValueSource(strings = {"xfs", "ext4"})
  void aFullPoolKeepsItsMetadataWritableAndCanBeEmptied(String type) throws IOException {
    try (var disk = MountedImage.create(root, type, 512)) {
      Pool pool = poolIn(disk, 1);
      var size = new MemberFileSize(16 * MIB, MIB, MIB);
      pool.create(FILE, size);
      pool.create(OTHER, size);
      assertThat(pool.list())
          .allSatisfy(file -> assertThat(file.allocatedBytes()).isBetween(2L * MIB, 3L * MIB));
      var fences =
          new StateFile(disk.directory().resolve(".fences"), StateFile.FailurePolicy.RESERVE_SPACE);
      fences.write("as after the first node has connected");

      try (BlockDevice device = pool.open(FILE, WRITE)) {
        device.write(2 * MIB, ByteBuffer.allocate(4 * MIB));
        disk.fill();
        assertThatThrownBy(() -> device.write(6 * MIB, ByteBuffer.allocate(8 * MIB)))
            .isInstanceOfSatisfying(
                DeviceException.class, e -> assertThat(e.failure()).isEqualTo(IoFailure.NO_SPACE));

        assertThat(pool.status().space().isFull()).isTrue();
        assertRefused(Reason.NO_SPACE, () -> pool.create(FILE.asTemporary(), size));
        assertRefused(Reason.NO_SPACE, () -> pool.extend(FILE, MemberFileSize.sparse(17 * MIB)));
        pool.extend(FILE, size);
        for (int i = 0; i < 3; i++) {
          fences.write("fence " + i);
        }
        device.write(4096, ByteBuffer.wrap(block(5)), Set.of(WriteOption.DURABLE));
        device.write(16 * MIB - 8192, ByteBuffer.wrap(block(5)), Set.of(WriteOption.DURABLE));
        device.discard(3 * MIB, MIB, Set.of(WriteOption.DURABLE));
      }
      disk.fill();
      pool.remove(OTHER);
      assertThat(pool.list()).extracting(PoolFile::name).containsExactly(FILE);
    }
  }

  @Test
  void aReflinkedFileKeepsItsSectorsAndItsDurableWrites() throws IOException {
    try (var disk = MountedImage.create(root, "xfs", 512)) {
      Pool pool = poolIn(disk, 1);
      pool.create(FILE, MemberFileSize.sparse(MIB));
      try (BlockDevice device = pool.open(FILE, WRITE)) {
        device.write(0, ByteBuffer.allocate(MIB));
      }
      HostCommands.run("cp", "--reflink=always", pool.location(FILE), pool.location(OTHER));
      assertThat(pool.status().sectorBytes()).isEqualTo(512);

      try (BlockDevice device = pool.open(FILE, WRITE)) {
        assertThat(device.blockSizes().minimum()).isEqualTo(512);
        device.write(512, ByteBuffer.wrap(block(5), 0, 512));
        device.flush();
        device.write(MIB - 512, ByteBuffer.wrap(block(6), 0, 512), Set.of(WriteOption.DURABLE));
        disk.crash();
      }
      assertRefused(Reason.UNAVAILABLE, pool::list);
      disk.unmount();
      disk.mount();

      try (BlockDevice device = pool.open(FILE, WRITE)) {
        assertThat(PoolContract.read(device, 0)[512]).isEqualTo((byte) 5);
        assertThat(PoolContract.read(device, MIB - 4096)[4095]).isEqualTo((byte) 6);
      }
    }
  }

  @ParameterizedTest
  @ValueSource(strings = {"xfs", "ext4"})
  void changesSurviveACrashAndAnUnmountedPoolIsUnavailable(String type) throws IOException {
    try (var disk = MountedImage.create(root, type, 4096)) {
      Pool pool = poolIn(disk, 1);
      assertThat(pool.status().sectorBytes()).isEqualTo(4096);
      assertThat(pool.status().disks()).containsExactly(disk.device().getFileName().toString());
      pool.create(FILE.asTemporary(), PoolContract.SMALL);
      pool.create(OTHER, PoolContract.SMALL);
      pool.rename(FILE.asTemporary(), FILE);
      pool.extend(FILE, PoolContract.LARGE);
      pool.remove(OTHER);
      String before = identity(disk);
      assertThat(identity(disk)).isEqualTo(before);

      disk.crash();
      disk.unmount();
      assertRefused(Reason.UNAVAILABLE, pool::list);
      assertRefused(Reason.UNAVAILABLE, () -> pool.create(OTHER, PoolContract.SMALL));
      assertThat(disk.directory()).isEmptyDirectory();

      disk.mount();
      assertThat(identity(disk)).as("a mount may have lost writes").isNotEqualTo(before);
      assertThat(pool.list()).extracting(PoolFile::name).containsExactly(FILE);
      assertThat(pool.list().getFirst().sizeBytes()).isEqualTo(2 * MIB);
    }
  }

  private static String identity(MountedImage disk) throws IOException {
    try (OpenDirectory directory = OpenDirectory.open(disk.directory())) {
      return directory.identity();
    }
  }
}

package io.mirrorctl.core.pool;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.DirectoryFile;
import io.mirrorctl.core.block.FileDevice;
import io.mirrorctl.core.block.Holes;
import io.mirrorctl.core.block.HostCommands;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.OpenDirectory;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.util.Optional;
import java.util.OptionalDouble;
import java.util.UUID;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests a pool on XFS with {@code rmapbt}, which refuses to clone from a full allocation group. */
@Tag("slow")
class ReverseMapTest {
  private static final int MIB = 1 << 20;
  private static final int DATA_BYTES = 8 * MIB;

  @TempDir Path root;

  @Test
  void aRangeThatCannotBeSharedIsCopiedWithItsHolesOrLeftToTheBuilder() throws IOException {
    try (var disk = MountedImage.create(root, "xfs", 512)) {
      disk.unmount();
      HostCommands.run("mkfs.xfs", "-qf", "-m", "rmapbt=1", disk.device().toString());
      disk.mount();
      Env env = Env.system();
      Path path = disk.directory();
      UUID uuid = PoolMarker.adopt(path, Optional.empty(), OptionalDouble.empty(), env).uuid();
      DirectoryPool pool = DirectoryPool.standalone(path, uuid, env);
      var name = new MemberFileName("db", new UUID(1, 1), 1, false);
      pool.create(name, new MemberFileSize(100 * MIB, 100 * MIB, 0));
      try (OpenDirectory directory = pool.openDirectory();
          var member =
              FileDevice.open(Path.of(pool.location(name)), new DeviceAccess.Exclusive())) {
        ByteBuffer data = ByteBuffer.allocate(DATA_BYTES);
        for (int at = 8192; at < DATA_BYTES; at += 4096) {
          data.putInt(at, at);
        }
        member.write(0, data.duplicate());
        var base = new SnapshotId("db", "base", new UUID(2, 3));
        createImage(directory, base, member);
        assertThatThrownBy(() -> fillReverseMap(directory, member))
            .isInstanceOfSatisfying(
                DeviceException.class, e -> assertThat(e.failure()).isEqualTo(IoFailure.NO_SPACE));

        var id = new SnapshotId("db", "a", new UUID(2, 2));
        var storage = new FileImageStorage(pool, directory.reopen(), id, member, DATA_BYTES);
        try {
          storage.cloneRange(4096, 0, 2 * MIB);
          ByteBuffer copy = ByteBuffer.allocate(2 * MIB);
          storage.image().read(0, copy);
          assertThat(copy.flip()).isEqualTo(data.slice(4096, 2 * MIB));
          assertThat(Holes.nextData(storage.image(), 0)).isEqualTo(4096);
        } finally {
          storage.discard();
        }

        ImageBuilds builds = pool.images().builds();
        var _ =
            ImageRig.await(
                () -> builds.prepareBuild(id, DATA_BYTES, new ImageBuilds.Base.Image(base), MIB),
                done -> done);
        try (BlockDevice manifest = builds.openPartialManifest(id)) {
          assertThat(BuildCheckpoint.read(manifest).orElseThrow().base())
              .as("the base whose data need not be compared")
              .isEmpty();
        }
      }
    }
  }

  private static void createImage(OpenDirectory directory, SnapshotId id, FileDevice member)
      throws IOException {
    Path _ = DirectoryPool.createFile(directory, id.imageFileName());
    Path _ = DirectoryPool.createFile(directory, id.manifestFileName());
    try (DirectoryFile image = directory.openFile(id.imageFileName());
        DirectoryFile manifest = directory.openFile(id.manifestFileName())) {
      member.cloneTo(image, 0, 0, DATA_BYTES);
      manifest.growTo(Manifest.fileBytes(DATA_BYTES));
    }
  }

  private static void fillReverseMap(OpenDirectory directory, FileDevice member)
      throws IOException {
    for (int file = 0; file < 200; file++) {
      Path _ = DirectoryPool.createFile(directory, "clone" + file);
      try (DirectoryFile clone = directory.openFile("clone" + file)) {
        for (int at = 0; at < DATA_BYTES; at += 8192) {
          member.cloneTo(clone, at, at, 4096);
        }
      }
    }
  }
}

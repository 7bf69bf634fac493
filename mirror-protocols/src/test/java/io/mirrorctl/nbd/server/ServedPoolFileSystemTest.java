package io.mirrorctl.nbd.server;

import static io.mirrorctl.core.pool.PoolContract.assertRefused;
import static io.mirrorctl.nbd.PoolServerFixture.FIRST;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.HostCommands;
import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.pool.MemberFileName;
import io.mirrorctl.core.pool.MemberFileSize;
import io.mirrorctl.core.pool.MountedImage;
import io.mirrorctl.core.pool.Pool;
import io.mirrorctl.core.pool.PoolException.Reason;
import io.mirrorctl.nbd.PoolServerFixture;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.util.Map;
import java.util.UUID;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.api.io.TempDir;

/** Tests the server of a pool whose XFS file system fills up or fails. */
@ExtendWith(SuppressLogging.class)
@Tag("slow")
class ServedPoolFileSystemTest {
  private static final MemberFileName FILE = new MemberFileName("db", new UUID(1, 1), 1, false);
  private static final MemberFileSize SIZE = new MemberFileSize(1 << 20, 4096, 4096);

  @TempDir Path root;

  @Test
  void aFullPoolStillFencesAndRemoves() throws Exception {
    try (var disk = MountedImage.create(root, "xfs", 512);
        var served = new PoolServerFixture(disk.directory(), root.resolve("socket"))) {
      Pool pool = served.as(FIRST);
      pool.create(FILE, SIZE);
      for (int node = 2; node <= 5; node++) {
        disk.fill();
        pool.fence(Map.of(node, 7L));
      }
      served.stop();
      disk.fill();
      served.start();

      assertRefused(Reason.FENCED, () -> served.as(FIRST.peer(5, 7)).remove(FILE));
      served.as(FIRST.peer(5, 8)).remove(FILE);
      assertThat(pool.list()).isEmpty();
    }
  }

  @Test
  void aFailedFileSystemIsReleasedAndItsReturnCountsAsALoss() throws Exception {
    try (var disk = MountedImage.create(root, "xfs", 512);
        var served = new PoolServerFixture(disk.directory(), root.resolve("socket"))) {
      Pool pool = served.as(FIRST);
      pool.create(FILE, SIZE);
      try (BlockDevice device = pool.open(FILE, new DeviceAccess.Exclusive())) {
        device.write(8192, ByteBuffer.allocate(4096));
        disk.crash();
        assertRefused(Reason.UNAVAILABLE, pool::list);
        served.pool.maintain();
        disk.unmount();
        assertRefused(Reason.UNAVAILABLE, pool::list);
        disk.mount();

        assertThat(pool.list()).hasSize(1);
        assertThatThrownBy(device::flush)
            .isInstanceOfSatisfying(
                DeviceException.class,
                e -> assertThat(e.failure()).isEqualTo(IoFailure.VOLATILE_LOSS));
      }
    }
  }

  @Test
  void aFileSystemThatHangsIsReportedAlthoughItCanBeListed() throws Exception {
    HostPrerequisites.requirePrograms("fsfreeze");
    try (var disk = MountedImage.create(root, "xfs", 512);
        var served = new PoolServerFixture(disk.directory(), root.resolve("socket"))) {
      Pool pool = served.as(FIRST);
      pool.fence(Map.of());
      HostCommands.run("fsfreeze", "--freeze", disk.directory().toString());
      try {
        assertRefused(Reason.UNAVAILABLE, () -> pool.create(FILE, SIZE));
        assertRefused(Reason.UNAVAILABLE, pool::list);
        served.pool.maintain();
        assertThat(served.pool.unavailability().orElseThrow()).contains("is not responding");
      } finally {
        HostCommands.run("fsfreeze", "--unfreeze", disk.directory().toString());
      }
    }
  }
}

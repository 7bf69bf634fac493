package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.attach.FileSystemTrimmer;
import io.mirrorctl.core.block.MountPoint;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.pool.MountedImage;
import io.mirrorctl.core.pool.PoolMarker;
import io.mirrorctl.core.pool.PoolReserve;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.OptionalDouble;
import java.util.UUID;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Follows {@code mirrorctl help full-pool} while all members are on a completely full XFS. */
@Tag("slow")
class FullPoolIT {
  private static final Env ENV = Env.system();

  @TempDir Path directory;

  private List<String> mirrorctl(String... arguments) {
    var command =
        new ArrayList<>(List.of("env", "MIRRORCTL_RUNTIME_DIRECTORY=" + directory.resolve("run")));
    command.addAll(Jvm.mirrorctl());
    command.addAll(List.of(arguments));
    return command;
  }

  private Background attach(ServedArray array, String log) {
    Background supervisor =
        Background.start(
            mirrorctl("attach", "v", "--foreground", "--via", "fuse", "--nbd", array.uri()),
            directory.resolve(log));
    supervisor.await("the device", () -> supervisor.log().contains("ready name="));
    return supervisor;
  }

  private static List<String> write(Path file, int mebibytes) {
    return List.of(
        "dd", "if=/dev/urandom", "of=" + file, "bs=1M", "count=" + mebibytes, "conv=notrunc,fsync");
  }

  @Test
  void theReserveLetsAVolumeBeTrimmed() throws Exception {
    Path data = Files.createDirectory(directory.toRealPath().resolve("data"));
    Path device = directory.resolve("run/attach/v/device");
    try (var pool = MountedImage.create(directory, "xfs", 512)) {
      UUID uuid =
          PoolMarker.adopt(pool.directory(), Optional.empty(), OptionalDouble.empty(), ENV).uuid();
      Path reserve = pool.directory().resolve(PoolReserve.FILE_NAME);
      PoolReserve.restore(pool.directory(), uuid);
      try (var array =
          ServedArray.start(
              directory,
              TestArrayCreator.create(
                  pool.directory(), 64 << 20, 2, BitmapKind.INTERNAL, 1 << 20))) {
        try (Background supervisor = attach(array, "first.log")) {
          try {
            Tool.of("mkfs.ext4", "-q", "-b", "4096", "-E", "lazy_itable_init=0", device).run();
            Tool.of("mount", device, data).run();
            Files.writeString(data.resolve("kept"), "synced");
            Tool.of(write(data.resolve("old"), 24)).run();
            Tool.of("fallocate", "-l", "12M", data.resolve("new")).run();
            Files.delete(data.resolve("old"));
            Tool.of("sync", "-f", data).run();
            pool.fill();
            // More data waits than the reserve could take. The writer exits when the device fails.
            var _ = Background.start(write(data.resolve("new"), 12), directory.resolve("dd.log"));
            supervisor.await(
                "waiting writes",
                () ->
                    Files.readString(device.resolveSibling("state")).contains("WAITING_FOR_SPACE"));
          } finally {
            Tool.of(mirrorctl("detach", "v", "--force")).run();
          }
        }

        Files.delete(reserve);
        PoolReserve.restore(pool.directory(), uuid);
        assertThat(reserve).as("the reserve of a pool that is still full").doesNotExist();
        try (var _ = attach(array, "second.log")) {
          try {
            Tool.of("mount", device, data).run();
            MountPoint mount =
                MountPoint.all().stream()
                    .filter(one -> one.path().equals(data))
                    .findFirst()
                    .orElseThrow();
            assertThat(FileSystemTrimmer.trim(mount, () -> false, ENV))
                .isEqualTo(FileSystemTrimmer.Outcome.TRIMMED);
            PoolReserve.restore(pool.directory(), uuid);
            assertThat(reserve).exists();
            Tool.of(write(data.resolve("new"), 6)).run();
            assertThat(data.resolve("kept")).hasContent("synced");
            Tool.of(
                    mirrorctl(
                        "wait",
                        "v",
                        "--for",
                        "in-sync",
                        "--socket",
                        directory.resolve("node.sock").toString()))
                .run();
          } finally {
            Tool.of(mirrorctl("detach", "v", "--force")).run();
          }
        }
      }
    }
  }
}

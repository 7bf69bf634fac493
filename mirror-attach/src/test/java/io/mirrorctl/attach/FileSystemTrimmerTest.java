package io.mirrorctl.attach;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatIOException;
import static org.awaitility.Awaitility.await;

import com.google.common.base.Ticker;
import io.mirrorctl.attach.FileSystemTrimmer.Outcome;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.MountPoint;
import io.mirrorctl.core.block.OpenDirectory;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.pool.MountedImage;
import io.mirrorctl.node.host.ExternalProgramRunner;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.FutureTask;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Trims real file systems on loop devices. */
@Tag("slow")
class FileSystemTrimmerTest {
  private static final Env ENV = Env.system();

  @TempDir Path root;

  private static MountPoint mountOf(MountedImage disk) throws IOException {
    return BlockDeviceBackend.mounts(disk.device()).getFirst();
  }

  private long allocatedBytes() throws IOException {
    try (var directory = OpenDirectory.open(root)) {
      return directory.sizeOf("image").orElseThrow().allocatedBytes();
    }
  }

  private static boolean isSyncing(ProcessHandle process, MountPoint mount) {
    Path proc = Path.of("/proc", Long.toString(process.pid()));
    try {
      return Files.readSymbolicLink(proc.resolve("fd/3")).equals(mount.path())
          && Files.readString(proc.resolve("stat")).contains("(sync) D");
    } catch (IOException e) {
      return false;
    }
  }

  private static long minutesOfCancelling(MountPoint mount, boolean serving) throws IOException {
    var seconds = new AtomicInteger();
    var ticker =
        new Ticker() {
          @Override
          public long read() {
            return Duration.ofSeconds(seconds.get()).toNanos();
          }
        };
    FileSystemTrimmer.cancel(
        List.of(mount),
        () -> {
          seconds.addAndGet(50);
          return serving;
        },
        new Env(ticker, ENV.wallClock(), ENV.random(), ENV.io(), ENV.timer()));
    return seconds.get() / 60;
  }

  @ParameterizedTest
  @ValueSource(strings = {"ext4", "xfs"})
  void blocksThatHaveJustBeenFreedAreDiscarded(String type) throws Exception {
    try (var disk = MountedImage.create(root, type, 512)) {
      Path file = Files.write(disk.directory().resolve("file"), new byte[16 << 20]);
      ExternalProgramRunner.run("sync", "-f", file.toString());
      long before = allocatedBytes();
      Files.write(file, new byte[0]);

      assertThat(FileSystemTrimmer.trim(mountOf(disk), () -> false, ENV))
          .isEqualTo(Outcome.TRIMMED);
      assertThat(allocatedBytes()).isLessThan(before - (8 << 20));
    }
  }

  @Test
  void anOldKernelReceivesFewFreeExtentsOfXfsAtATime() throws Exception {
    int holes = 100;
    Path log = root.resolve("log");
    Path wrapper = Files.createDirectory(root.resolve("bin")).resolve("fstrim");
    Files.writeString(
        wrapper, "#!/bin/sh\necho \"$@\" >>" + log + "\nPATH=${PATH#*:} exec fstrim \"$@\"\n");
    assertThat(wrapper.toFile().setExecutable(true)).isTrue();
    try (var disk = MountedImage.create(root, "xfs", 512)) {
      String file = disk.directory().resolve("file").toString();
      List<String> punch = new ArrayList<>(List.of("xfs_io", file));
      for (int i = 0; i < holes; i++) {
        punch.addAll(List.of("-c", "fpunch %dk 256k".formatted(i * 512 + 256)));
      }
      ExternalProgramRunner.run("xfs_io", "-f", "-c", "pwrite 0 51m", "-c", "fsync", file);
      ExternalProgramRunner.run(punch.toArray(String[]::new));
      long before = allocatedBytes();

      ProcessBuilder trim = FileSystemTrimmer.command(mountOf(disk), "6.1.0-40-amd64");
      trim.environment().merge("PATH", wrapper.getParent() + ":", (path, bin) -> bin + path);
      assertThat(trim.start().waitFor()).isZero();

      assertThat(allocatedBytes()).isLessThan(before - (holes - 4) * (256L << 10));
      assertThat(Files.readAllLines(log))
          .filteredOn(line -> line.contains("-l %d ".formatted((32 + 31) * (256 << 10))))
          .hasSize(holes / 32);
    }
  }

  @Test
  void theFileSystemBeneathAFormerMountIsNotTrimmed() throws Exception {
    try (var outer = MountedImage.create(root, "xfs", 512);
        var disk = MountedImage.create(outer.directory(), "ext4", 512)) {
      MountPoint mount = mountOf(disk);
      disk.unmount();
      assertThatIOException().isThrownBy(() -> FileSystemTrimmer.trim(mount, () -> false, ENV));
    }
  }

  @Test
  void aBlockedTrimIsCancelledByADetachAndAbandonedAfterAStall() throws Exception {
    try (var outer = MountedImage.create(root, "xfs", 512);
        var disk = MountedImage.create(outer.directory(), "ext4", 512)) {
      MountPoint mount = mountOf(disk);
      var trim = new FutureTask<>(() -> FileSystemTrimmer.trim(mount, () -> false, ENV));
      var detach =
          new FutureTask<>(() -> {
            new DeviceUnmounter("v", disk.device(), _ -> {}).checkUnused(ENV);
            return true;
          });
      Files.writeString(disk.directory().resolve("file"), "unsynced");
      ExternalProgramRunner.run("fsfreeze", "--freeze", outer.directory().toString());
      try {
        var checks = new AtomicInteger();
        ENV.io().execute(trim);
        await()
            .atMost(TestTimeout.AFTER)
            .until(() ->
                ProcessHandle.current().descendants().anyMatch(child -> isSyncing(child, mount)));
        assertThatIOException()
            .isThrownBy(
                () -> FileSystemTrimmer.trim(mount, () -> checks.incrementAndGet() > 2, ENV));

        ENV.io().execute(detach);
        assertThat(trim).succeedsWithin(TestTimeout.AFTER).isEqualTo(Outcome.CANCELLED);
        assertThat(minutesOfCancelling(mount, false)).isZero();
        assertThat(minutesOfCancelling(mount, true)).isEqualTo(10);
      } finally {
        ExternalProgramRunner.run("fsfreeze", "--unfreeze", outer.directory().toString());
      }
      assertThat(detach).succeedsWithin(TestTimeout.AFTER);
    }
  }
}

package io.mirrorctl.attach;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.core.block.MountPoint;
import io.mirrorctl.node.host.ExternalProgramRunner;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.stream.Stream;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests the parsing of this host's mounts. */
class MountPointTest {
  @TempDir Path directory;

  @BeforeEach
  void needRoot() {
    HostPrerequisites.requireRoot();
  }

  @Test
  void namesNeedNotBeText() throws IOException {
    ExternalProgramRunner.run(
        "sh",
        "-c",
        "cd \"$0\"; name=$(printf 'a b\\\\040\\377'); mkdir \"$name\"; mount -t tmpfs none \"$name\"",
        directory.toString());
    Path mounted;
    try (var names = Files.list(directory)) {
      mounted = names.findFirst().orElseThrow();
    }
    try {
      assertThat(MountPoint.exists(mounted)).isTrue();
      assertThat(MountPoint.exists(directory)).isFalse();
    } finally {
      ExternalProgramRunner.run("sh", "-c", "umount \"$0\"/*", directory.toString());
    }
  }

  @Test
  void mountsOnTopInsideAndOverAnAncestorDirectoryAreObstacles() {
    List<MountPoint> all =
        Stream.of(
                "1 1 8:1 / /",
                "2 1 8:2 / /srv/a",
                "3 2 0:3 / /srv/a/data",
                "4 3 7:0 / /srv/a/data",
                "5 4 0:5 / /srv/a/data",
                "6 4 0:6 / /srv/a/data/inside",
                "7 1 0:7 / /srv",
                "8 2 0:8 / /srv/a/dat",
                "9 3 0:9 / /srv/a/data/hidden",
                "10 1 0:10 / /")
            .map(line -> MountPoint.parse(line + " rw - type source rw"))
            .toList();

    assertThat(all.get(3).obstacles(all))
        .extracting(MountPoint::id)
        .containsExactlyInAnyOrder(5, 6, 7);
    assertThat(all.get(6).obstacles(all)).isEmpty();
  }

  /** Btrfs has its own device numbers. A file system without a disk behaves in the same way. */
  @Test
  void fileSystemsWithAnonymousDeviceNumbersAreMatchedToTheirDisk() throws IOException {
    Path image = Files.write(directory.resolve("image"), new byte[1 << 20]);
    Path mounted = Files.createDirectory(directory.resolve("mnt"));
    String disk = ExternalProgramRunner.run("losetup", "--find", "--show", image.toString());
    try {
      ExternalProgramRunner.run("mount", "-t", "tmpfs", disk, mounted.toString());
      try {
        assertThat(BlockDeviceBackend.mounts(Path.of(disk)))
            .extracting(MountPoint::path)
            .containsExactly(mounted);
      } finally {
        ExternalProgramRunner.run("umount", mounted.toString());
      }
    } finally {
      ExternalProgramRunner.run("losetup", "--detach", disk);
    }
  }
}

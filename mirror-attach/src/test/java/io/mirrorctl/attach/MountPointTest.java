package io.mirrorctl.attach;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.block.HostPrerequisites;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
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

  /** Btrfs has its own device numbers. A file system without a disk behaves in the same way. */
  @Test
  void fileSystemsWithAnonymousDeviceNumbersAreMatchedToTheirDisk() throws IOException {
    Path image = Files.write(directory.resolve("image"), new byte[1 << 20]);
    Path mounted = Files.createDirectory(directory.resolve("mnt"));
    String disk = ExternalProgramRunner.run("losetup", "--find", "--show", image.toString());
    try {
      ExternalProgramRunner.run("mount", "-t", "tmpfs", disk, mounted.toString());
      try {
        assertThat(MountPoint.of(Path.of(disk)))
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

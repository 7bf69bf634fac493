package io.mirrorctl.node.daemon.disks;

import static org.assertj.core.api.Assertions.assertThat;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class AttachedDeviceDetectorTest {
  @TempDir private Path root;

  private void write(String file, String text) throws IOException {
    Files.createDirectories(root.resolve(file).getParent());
    Files.writeString(root.resolve(file), text + "\n");
  }

  private void link(String name, String target) throws IOException {
    Files.createDirectories(root.resolve(name).getParent());
    Files.createSymbolicLink(root.resolve(name), root.resolve(target));
  }

  @Test
  void attachmentsAndTheDevicesOnThemAreRecognized() throws IOException {
    root = root.toRealPath();
    Path dev = root.resolve("dev");
    write("sys/loop0/loop/backing_file", "/run/mirrorctl/attach/a/disk");
    write("dev/nbd0", "");
    link("attach/b/device", "dev/nbd0");
    write("sys/nbd0/nbd0p1/partition", "1");
    link("sys/nbd0p1", "sys/nbd0/nbd0p1");
    link("sys/dm-0/slaves/nbd0p1", "sys/nbd0p1");
    write("dev/dm-0", "");
    link("dev/mapper/lv", "dev/dm-0");
    write("sys/loop1/loop/backing_file", dev + "/loop0");
    write("sys/loop2/loop/backing_file", "/my dätä\r/image");
    write("sys/loop3/loop/backing_file", "/my dätä\rbase/image");
    write("sys/loop4/loop/backing_file", "/self/image");
    link("sys/dm-1/slaves/nbd1", "sys/nbd1");
    write(
        "mounts",
        "2 1 253:0 / /my\\040dätä\r rw - ext4 %1$s/mapper/lv rw\n3 1 7:4 / /self rw - ext4 %1$s/loop4 rw"
            .formatted(dev));
    var detector =
        new AttachedDeviceDetector(
            dev, root.resolve("sys"), root.resolve("attach"), root.resolve("mounts"));

    assertThat(Stream.of("loop0", "nbd0", "nbd0p1", "dm-0", "mapper/lv", "loop1", "loop2"))
        .allMatch(name -> detector.dependsOnAttachment(dev + "/" + name));
    assertThat(Stream.of("loop3", "loop4", "nbd1", "dm-1", "sda", "../loop0"))
        .noneMatch(name -> detector.dependsOnAttachment(dev + "/" + name));
  }
}

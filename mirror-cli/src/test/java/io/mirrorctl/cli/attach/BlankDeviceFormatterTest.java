package io.mirrorctl.cli.attach;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.cli.command.NodeRig;
import io.mirrorctl.core.block.HostPrerequisites;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class BlankDeviceFormatterTest {
  @TempDir Path directory;

  @Test
  void onlyABlankDeviceIsFormatted() throws IOException {
    HostPrerequisites.requirePrograms("mkfs.ext4", "mkfs.ext2", "blkid");
    Path device = Files.write(directory.resolve("device"), new byte[8 << 20]);
    List<String> notes = new ArrayList<>();
    var ext4 = new BlankDeviceFormatter("ext4");
    ext4.apply("vol", device, notes::add);
    Path copy = Files.copy(device, directory.resolve("copy"));
    ext4.apply("vol", device, notes::add);
    assertThatThrownBy(() -> new BlankDeviceFormatter("ext2").apply("vol", device, notes::add))
        .hasMessageContaining("because it holds");

    for (Path file : List.of(device, copy)) {
      NodeRig.overwrite(file, 0, "\0".repeat(4096)); // blkid no longer recognizes the file system.
    }
    assertThatThrownBy(() -> ext4.apply("vol", device, notes::add))
        .hasMessageContaining("because it holds");
    assertThatThrownBy(() -> ext4.apply("vol", directory, notes::add))
        .hasMessageContaining("cannot be read");
    assertThat(Files.mismatch(device, copy)).isNegative();
    assertThat(notes).containsExactly("formatted as ext4", "keeping the existing ext4 file system");
  }
}

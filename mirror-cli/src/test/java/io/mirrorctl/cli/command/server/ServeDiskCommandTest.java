package io.mirrorctl.cli.command.server;

import static org.assertj.core.api.Assertions.assertThat;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class ServeDiskCommandTest {
  @TempDir Path directory;

  /** The kernel may give a disk another name at each boot. */
  @Test
  void theStateOfADeviceIsKeyedByTheGivenPath() throws IOException {
    Path fences = Files.createDirectory(directory.resolve("fences"));
    Path givenPath = Files.createSymbolicLink(directory.resolve("wwn-1"), Path.of("/dev/null"));
    Path state = ServeDiskCommand.stateFile(givenPath, fences);
    assertThat(state)
        .isEqualTo(fences.resolve(givenPath.toString().substring(1).replace('/', '-')));
    assertThat(state).doesNotExist();

    Path former = Files.writeString(fences.resolve("dev-null"), "kept");
    assertThat(ServeDiskCommand.stateFile(givenPath, fences)).isEqualTo(state).hasContent("kept");
    Files.writeString(former, "of another disk, after a boot");
    assertThat(ServeDiskCommand.stateFile(givenPath, fences)).hasContent("kept");
  }

  @Test
  void theStateOfAFileIsStoredNextToIt() throws IOException {
    Path disk = Files.createFile(directory.resolve("disk")).toRealPath();
    assertThat(ServeDiskCommand.stateFile(disk)).isEqualTo(disk.resolveSibling("disk.fences"));
  }
}

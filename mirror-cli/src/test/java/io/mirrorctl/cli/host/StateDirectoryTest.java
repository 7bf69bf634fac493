package io.mirrorctl.cli.host;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

class StateDirectoryTest {
  @Test
  void eachUserHasASeparateStateDirectory() throws CommandException {
    assertThat(StateDirectory.stateHome(Map.of(), "root", "?")).isEqualTo(Path.of("/var/lib"));
    assertThat(StateDirectory.stateHome(Map.of(), "?", "/home/u"))
        .isEqualTo(Path.of("/home/u/.local/state"));
  }

  @ParameterizedTest
  @ValueSource(strings = {"nodes", "targets", "fences"})
  void aContainerContinuesWithTheStateOfAnEarlierImage(String subdirectory, @TempDir Path volume)
      throws IOException {
    Files.createDirectory(volume.resolve("lost+found"));
    assertThat(StateDirectory.inUse(volume)).isEqualTo(volume);
    Path earlier = volume.resolve(".local/state/mirrorctl");
    Files.createDirectories(earlier.resolve(subdirectory));
    assertThat(StateDirectory.inUse(volume)).isEqualTo(earlier);
    Files.createDirectory(volume.resolve(subdirectory));
    assertThat(StateDirectory.inUse(volume)).isEqualTo(volume);
  }

  @Test
  void aUserWithoutAHomeContinuesWithTheStateOfAnEarlierRelease(@TempDir Path directory)
      throws Exception {
    Path home = Path.of("").toAbsolutePath().relativize(directory.resolve("?"));
    Files.createDirectories(home.resolve(".local/state/mirrorctl/fences"));
    assertThat(StateDirectory.stateHome(Map.of(), "?", home.toString()))
        .isEqualTo(home.resolve(".local/state"));
  }

  /** Otherwise the state would be stored in whichever directory the process was started in. */
  @ParameterizedTest
  @ValueSource(strings = {"?", ""})
  void aUserWithoutAHomeIsAskedForADirectory(String home) throws CommandException {
    assertThatThrownBy(() -> StateDirectory.stateHome(Map.of(), "?", home))
        .isInstanceOfSatisfying(
            CommandException.class, e -> assertThat(e.code()).isEqualTo(ExitCode.USAGE))
        .hasMessageContaining("XDG_STATE_HOME");
    assertThat(StateDirectory.stateHome(Map.of("XDG_STATE_HOME", "/kept"), "?", home))
        .isEqualTo(Path.of("/kept"));
  }
}

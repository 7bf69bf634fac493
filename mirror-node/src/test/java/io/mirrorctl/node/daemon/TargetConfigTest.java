package io.mirrorctl.node.daemon;

import static org.assertj.core.api.Assertions.assertThat;

import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import org.junit.jupiter.api.Test;

class TargetConfigTest {
  @Test
  void theReleasedConstructorLeavesTheSessionsOpen() {
    Path directory = Path.of("targets");

    assertThat(new TargetConfig(List.of(), Optional.of(directory), Optional.empty(), List.of()))
        .isEqualTo(TargetConfig.at(directory));
  }
}

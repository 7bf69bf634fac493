package io.mirrorctl.attach;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

class BlockDeviceBackendSelectorTest {
  private final List<String> warnings = new ArrayList<>();

  @ParameterizedTest
  @CsvSource({
    // kernel, working backends, --via, result, warnings
    "6.1.0-59-amd64,         NBD FUSE,     , FUSE, 0",
    "6.12.122+deb12-amd64,   NBD FUSE, NBD , NBD,  1",
    "6.13.12,                NBD FUSE, NBD , NBD,  1",
    "5.14.0-570.el9.x86_64,  NBD FUSE, NBD , NBD,  1",
    "6.14.0-rc1,             NBD FUSE, NBD , NBD,  1",
    "6.14.0-0.rc0.fc42,      NBD FUSE, NBD , NBD,  1",
    "unknown,                NBD FUSE, NBD , NBD,  1",
    "6.14.0-15-generic,      NBD,          , NBD,  0",
    "6.15.0-rc1,             NBD,          , NBD,  0",
    "7.0,                    NBD,          , NBD,  0",
    "7.0,                    NBD FUSE,     , FUSE, 0",
    "7.0,                    NBD FUSE, NBD , NBD,  0",
    "7.0,                    FUSE,         , FUSE, 0",
    "6.12.1,                 NBD,      NBD , NBD,  1",
    "6.12.1,                 NBD FUSE, NBD , NBD,  1",
    "7.0,                    NBD FUSE, FUSE, FUSE, 0"
  })
  void nbdIsTheDefaultOnlyWithoutFuseAndWhereItIsSafe(
      String kernel,
      String working,
      BlockDeviceBackend requested,
      BlockDeviceBackend expected,
      int warningCount)
      throws CommandException {
    assertThat(
            BlockDeviceBackendSelector.select(
                Optional.ofNullable(requested),
                kernel,
                backend -> working.contains(backend.name()),
                warnings::add))
        .isEqualTo(expected);
    assertThat(warnings).hasSize(warningCount);
  }

  @Test
  void aHostWithoutAnyBackendIsRefused() {
    assertThatThrownBy(() ->
            BlockDeviceBackendSelector.select(Optional.empty(), "7.0", _ -> false, warnings::add))
        .isInstanceOfSatisfying(
            CommandException.class, e -> assertThat(e.code()).isEqualTo(ExitCode.FAILED));
  }

  @Test
  void anUnsafeNbdClientIsNeverChosenAutomatically() {
    assertThatThrownBy(() ->
            BlockDeviceBackendSelector.select(
                Optional.empty(), "6.12.1", BlockDeviceBackend.NBD::equals, warnings::add))
        .hasMessageContaining("--via nbd");
  }
}

package io.mirrorctl.node.answer;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.catchThrowableOfType;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.FileDevice;
import io.mirrorctl.core.block.IoFailure;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.AccessDeniedException;
import java.nio.file.NoSuchFileException;
import java.nio.file.Path;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class CommandFailureTest {

  @Test
  void protectedDataHasItsOwnExitCode() {
    assertThat(CommandFailure.of(ArrayException.refused("b holds an ext4 file system")))
        .isEqualTo(new CommandFailure(ExitCode.PROTECTED, "b holds an ext4 file system"));
    assertThat(CommandFailure.of(ArrayException.failed("no such member")).code())
        .isEqualTo(ExitCode.FAILED);
  }

  @Test
  void aCommandChoosesItsCode() {
    assertThat(
            CommandFailure.of(new CommandException(ExitCode.NO_NODE, "no node at /run/x")).code())
        .isEqualTo(ExitCode.NO_NODE);
  }

  @Test
  void fileErrorsStateTheirCause() {
    assertThat(CommandFailure.of(new NoSuchFileException("/a")).text())
        .isEqualTo("/a: no such file or directory");
    assertThat(CommandFailure.of(new AccessDeniedException("/a")).text())
        .isEqualTo("/a: permission denied; run as a user with access, usually root");
    assertThat(CommandFailure.of(new UncheckedIOException(new IOException("disk on fire"))).text())
        .isEqualTo("disk on fire");
  }

  @Test
  void adviceIsAddedWhereThereIsNone() {
    assertThat(CommandFailure.of(new DeviceException(IoFailure.NO_SPACE, "pwrite: full")).text())
        .isEqualTo("pwrite: full; free some space on the underlying file system and try again");
    assertThat(CommandFailure.of(new DeviceException(IoFailure.GONE, "nbd://a/b: refused")).text())
        .isEqualTo("nbd://a/b: refused; check that the disk or its server is reachable");
    assertThat(
            CommandFailure.of(new DeviceException(IoFailure.TIMEOUT, "nbd://a/b: silence")).text())
        .startsWith("nbd://a/b: silence; check that the disk or its server ");
  }

  @Test
  void adviceDoesNotDependOnPunctuation() {
    DeviceException explained = new DeviceException(IoFailure.BUSY, "stop b").selfExplanatory();
    assertThat(CommandFailure.of(explained).text()).isEqualTo("stop b");
    assertThat(
            CommandFailure.of(new DeviceException(IoFailure.BUSY, "a: stop b", explained)).text())
        .isEqualTo("a: stop b");
    assertThat(CommandFailure.of(new DeviceException(IoFailure.NO_SPACE, "/a;b: full")).text())
        .startsWith("/a;b: full; free some space");
  }

  @Test
  void theAdviceForAMissingFileDoesNotDependOnTheMessage(@TempDir Path directory) {
    DeviceException missing =
        catchThrowableOfType(
            DeviceException.class,
            () -> FileDevice.open(directory.resolve("a"), new DeviceAccess.ReadOnly()));

    assertThat(
            CommandFailure.of(new DeviceException(missing.failure(), "reworded", missing)).text())
        .startsWith("reworded; check the name");
  }

  @Test
  void aBugIsReportedAsABug() {
    var failure = CommandFailure.of(new IllegalStateException("3 < 2"));

    assertThat(failure.code()).isEqualTo(ExitCode.FAILED);
    assertThat(failure.text()).startsWith("internal error: ").contains("3 < 2", "--debug");
  }

  @Test
  void textFromDisksCannotControlATerminal() {
    assertThat(CommandFailure.of(new IOException("name \u001b[31m\nred")).text())
        .isEqualTo("name \\x1b[31m\\x0ared");
  }
}

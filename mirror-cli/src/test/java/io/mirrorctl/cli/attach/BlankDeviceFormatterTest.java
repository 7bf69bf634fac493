package io.mirrorctl.cli.attach;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.cli.command.NodeRig;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.cli.output.ReportFormat;
import io.mirrorctl.core.block.BlockDevice.Extent;
import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.host.ExternalProgramRunner;
import java.io.IOException;
import java.io.PrintWriter;
import java.io.RandomAccessFile;
import java.io.StringWriter;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import org.assertj.core.api.AbstractThrowableAssert;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

class BlankDeviceFormatterTest {
  private static final int DEVICE_BYTES = 32 << 20;

  /** An offset that no sample covers. */
  private static final long HIDDEN = (20 << 20) + 12_345;

  @TempDir Path directory;
  private final StringWriter notes = new StringWriter();
  private final Console console =
      new Console(new PrintWriter(notes), new PrintWriter(notes), ReportFormat.TEXT, false, false);
  private Path device;

  @BeforeEach
  void createDevice() throws IOException {
    HostPrerequisites.requirePrograms("mkfs.ext4", "mkfs.ext2", "blkid");
    device = Files.write(directory.resolve("device"), new byte[DEVICE_BYTES]);
  }

  private void format(String type, Path path, ArrayUsage usage) throws IOException {
    new BlankDeviceFormatter(type).apply("vol", path, usage, console);
  }

  private AbstractThrowableAssert<?, ?> assertRefused(String type, Path path, ArrayUsage usage) {
    return assertThatThrownBy(() -> format(type, path, usage))
        .isInstanceOfSatisfying(
            CommandException.class, e -> assertThat(e.code()).isEqualTo(ExitCode.PROTECTED));
  }

  private void assertFormatted() throws IOException {
    assertThat(
            ExternalProgramRunner.runUnchecked(
                "blkid", "-p", "-s", "TYPE", "-o", "value", device.toString()))
        .isEqualTo(new ExternalProgramRunner.ExitResult(0, "ext4"));
  }

  @Test
  void onlyABlankDeviceIsFormatted() throws IOException {
    format("ext4", device, ArrayUsage.UNKNOWN);
    assertFormatted();
    Path copy = Files.copy(device, directory.resolve("copy"));
    format("ext4", device, ArrayUsage.UNKNOWN);
    assertRefused("ext2", device, ArrayUsage.UNKNOWN).hasMessageContaining("because it holds");

    for (Path file : List.of(device, copy)) {
      NodeRig.overwrite(file, 0, "\0".repeat(4096)); // blkid no longer recognizes the file system.
    }
    assertRefused("ext4", device, ArrayUsage.UNKNOWN).hasMessageContaining("because it holds");
    assertRefused("ext4", directory, ArrayUsage.UNKNOWN).hasMessageContaining("cannot be read");
    assertThat(Files.mismatch(device, copy)).isNegative();
    assertThat(notes.toString())
        .containsOnlyOnce("formatted as ext4")
        .containsOnlyOnce("keeping the existing ext4 file system");
  }

  @ParameterizedTest
  @ValueSource(strings = {"ext4", "xfs"})
  void mkfsFinishesAfterItsCallerHasDied(String type) throws Exception {
    HostPrerequisites.requirePrograms("mkfs." + type);
    try (var file = new RandomAccessFile(device.toFile(), "rw")) {
      file.setLength(300 << 20);
    }
    var command = new ArrayList<>(List.of("sh", "-c", "read -r line; exec \"$@\"", "sh"));
    command.addAll(List.of(new BlankDeviceFormatter(type).mkfsCommand(device.toString())));
    Process mkfs = ExternalProgramRunner.builder(command).start();

    mkfs.getInputStream().close();
    mkfs.getOutputStream().close();

    assertThat(mkfs.waitFor()).isZero();
  }

  @Test
  void dataBetweenTheSamplesIsFound() throws IOException {
    NodeRig.overwrite(device, HIDDEN, "x");
    assertRefused("ext4", device, ArrayUsage.UNKNOWN)
        .hasMessageContaining(Long.toString(HIDDEN / 512 * 512));
  }

  @Test
  void onlyRangesThatReadAsZeroesAreSkipped() throws IOException {
    NodeRig.overwrite(device, HIDDEN, "x");
    assertRefused("ext4", device, holeFrom(21 << 20, true));
    assertRefused("ext4", device, holeFrom(20 << 20, false));
    format("ext4", device, holeFrom(20 << 20, true));
    assertFormatted();
  }

  private static ArrayUsage holeFrom(long start, boolean zero) {
    return new ArrayUsage() {
      @Override
      public List<Extent> extents(long offset, long length) {
        return List.of(
            offset < start
                ? new Extent(start - offset, false, false)
                : new Extent(length, true, zero));
      }
    };
  }

  @Test
  void theNeverWrittenMarkSkipsOnlyTheFullRead() throws IOException {
    var neverWritten =
        new ArrayUsage() {
          @Override
          public boolean isNeverWritten() {
            return true;
          }
        };
    NodeRig.overwrite(device, HIDDEN, "x");
    NodeRig.overwrite(device, 8192, "x");
    assertRefused("ext4", device, neverWritten);
    NodeRig.overwrite(device, 8192, "\0");
    format("ext4", device, neverWritten);
    assertFormatted();
    assertThat(Files.readAllBytes(device)[(int) HIDDEN]).as("not discarded").isEqualTo((byte) 'x');
  }
}

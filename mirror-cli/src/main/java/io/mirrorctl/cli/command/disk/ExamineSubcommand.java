package io.mirrorctl.cli.command.disk;

import io.mirrorctl.cli.command.base.DiskSubcommand;
import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.format.MemberMetadata;
import io.mirrorctl.node.answer.CommandFailure;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.disks.DiskOpener;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import picocli.CommandLine.Parameters;

/**
 * The base class of commands that examine each of several disks in turn. An unreadable disk does
 * not prevent the others from being reported.
 */
abstract class ExamineSubcommand extends DiskSubcommand {
  @Parameters(arity = "1..*", paramLabel = "DISK", description = "File, block device or NBD URL.")
  private List<String> disks;

  /**
   * Adds a disk's metadata to its report.
   *
   * @return a description of the disk's problem, or empty if it has none
   */
  abstract Optional<String> examine(
      BlockDevice device, MemberMetadata metadata, CommandOutputReport.Builder report)
      throws IOException;

  /**
   * Prints the reports of all disks, followed by the disks' problems. Fails if any disk has a
   * problem.
   */
  @Override
  protected final ExitCode run(Console console) throws IOException {
    DiskOpener opener = disks();
    List<CommandOutputReport> reports = new ArrayList<>();
    List<CommandFailure> failures = new ArrayList<>();
    for (String disk : disks(disks)) {
      try (BlockDevice device = opener.open(disk, new DeviceAccess.ReadOnly())) {
        CommandOutputReport.Builder report = CommandOutputReport.builder();
        Optional<String> problem = examine(device, MemberMetadata.read(device), report);
        reports.add(report.data("problem", problem).build());
        problem.ifPresent(
            why -> failures.add(new CommandFailure(ExitCode.FAILED, device.name() + ": " + why)));
      } catch (IOException e) {
        failures.add(CommandFailure.of(e));
        reports.add(
            CommandOutputReport.builder()
                .field("path", "Disk", disk)
                .field("problem", "Problem", CommandFailure.of(e).text())
                .build());
      }
    }
    console.print(reports);
    failures.forEach(console::printFailure);
    return failures.isEmpty() ? ExitCode.DONE : ExitCode.FAILED;
  }
}

package io.mirrorctl.cli.attach;

import static com.google.common.base.Preconditions.checkArgument;

import io.mirrorctl.attach.AttachmentStateRecord;
import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.FileDevice;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.content.ExistingDataDetector;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.host.ExternalProgramRunner;
import java.io.IOException;
import java.nio.file.Path;
import java.util.Optional;

/**
 * The implementation of {@code attach --mkfs}. A device is formatted only if a read of everything
 * except holes confirms that it is blank. Neither the absence of a known signature nor a blank
 * sample is sufficient, because a damaged file system may pass both checks. Only an array that has
 * never been written is formatted after those checks alone.
 */
public record BlankDeviceFormatter(String type) {
  public BlankDeviceFormatter {
    checkArgument(
        type.matches("[a-z0-9]+"), "--mkfs requires a file system type, such as ext4 or xfs");
    checkArgument(
        ExternalProgramRunner.exists("mkfs." + type),
        "--mkfs %s requires the program mkfs.%s, which is not installed",
        type,
        type);
  }

  /** Formats an attached array if it is blank, and uses its node's knowledge to read less. */
  public void apply(AttachmentStateRecord attached, AttachNodeList nodes, Console console)
      throws IOException {
    try (ArrayUsage usage = NbdArrayUsage.of(nodes, attached.node(), Env.system())) {
      apply(attached.name(), attached.device().orElseThrow(), usage, console);
    }
  }

  /**
   * Formats a blank device. A device that already has a file system of this type is left unchanged.
   */
  void apply(String array, Path device, ArrayUsage usage, Console console) throws IOException {
    Optional<String> contents;
    try (BlockDevice disk = FileDevice.open(device, new DeviceAccess.ReadOnly())) {
      contents = ExistingDataDetector.find(disk);
      if (contents.isEmpty() && !usage.isNeverWritten()) {
        console.note(
            "%s: reading the whole array to confirm that it is blank; if you interrupt this"
                + " command, the array stays attached as %s",
            array, device);
        try (var progress = console.progress("blank check", disk.sizeBytes(), Env.system())) {
          contents = ExistingDataDetector.findByFullRead(disk, usage, progress::update);
        }
      }
    } catch (IOException e) {
      throw new CommandException(
          ExitCode.PROTECTED,
          "%1$s was not formatted, because it cannot be read and may hold data: %2$s; see mirrorctl detail %1$s"
              .formatted(array, e.getMessage()),
          e);
    }
    if (contents.isEmpty()) {
      HostSystem.local().run(mkfsCommand(device.toString()));
      console.note("%s: formatted as %s", array, type);
    } else if (ExternalProgramRunner.runUnchecked(
            "blkid", "-p", "-s", "TYPE", "-o", "value", device.toString())
        .equals(new ExternalProgramRunner.ExitResult(0, type))) {
      console.note("%s: keeping the existing %s file system", array, type);
    } else {
      throw new CommandException(
          ExitCode.PROTECTED,
          "%s was not formatted, because it holds %s; to destroy that data, attach the array without --mkfs and --at, and run mkfs.%s on its device"
              .formatted(array, contents.get(), type));
    }
  }

  /**
   * Returns the command that formats a device. By default, mkfs first discards the whole device,
   * which can take hours on a large array and frees nothing on a blank one. It must also be quiet,
   * because its output is a pipe: if this process is killed, a progress message would kill mkfs
   * too.
   */
  String[] mkfsCommand(String device) {
    String program = "mkfs." + type;
    return switch (type) {
      case "ext2", "ext3", "ext4" -> new String[] {program, "-q", "-E", "nodiscard", device};
      case "xfs", "btrfs" -> new String[] {program, "-q", "-K", device};
      default -> new String[] {program, device};
    };
  }
}

package io.mirrorctl.cli.command.array;

import io.mirrorctl.attach.FileSystemResizer;
import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.core.env.ByteSize;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.HostName;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.ArrayDetail;
import io.mirrorctl.node.daemon.ArrayHolder;
import io.mirrorctl.node.daemon.FileSystemUsage;
import java.io.IOException;
import java.util.Comparator;
import java.util.List;
import java.util.Optional;

/**
 * What {@code grow} has done with the file system of an array, or what remains to be done.
 *
 * @param host the host that has the array attached
 * @param command the command that enlarges the file system on that host, if one is needed and known
 * @param text the human-readable description
 */
record FileSystemGrowth(
    boolean resized, Optional<String> host, Optional<String> command, String text) {

  /** Enlarges the file system on this host. */
  static FileSystemGrowth resize(FileSystemResizer resizer, ArrayDetail array, Console console)
      throws IOException, InterruptedException {
    String size = ByteSize.format(array.sizeBytes());
    try {
      resizer.resize(array.sizeBytes(), note -> console.note("%s", note), Env.system());
    } catch (IOException e) {
      throw new CommandException(
          ExitCode.FAILED,
          "%s has %s, but its file system was not enlarged: %s. When the cause is fixed, run %s"
              .formatted(array.name(), size, e.getMessage(), resizeCommand(array.name())),
          e);
    }
    return new FileSystemGrowth(
        true,
        Optional.of(HostName.local()),
        Optional.empty(),
        "the file system at %s fills the %s of %s"
            .formatted(resizer.directory(), size, array.name()));
  }

  /** Describes where and how the file system can be enlarged. */
  static FileSystemGrowth remaining(
      String array, ArrayHolder holder, List<FileSystemUsage> fileSystems) {
    String command = resizeCommand(array);
    // After a failover, the previous host's report can remain for a moment.
    Optional<FileSystemUsage> mounted =
        fileSystems.stream()
            .filter(one -> one.array().equals(array))
            .min(Comparator.comparing(one -> !holder.allHosts().contains(one.host())));
    if (mounted.isPresent()) {
      FileSystemUsage usage = mounted.get();
      // Reports have the kernel's host name, so none of them may match the holder's cluster name.
      boolean isAmbiguous =
          fileSystems.stream()
              .anyMatch(one -> one.array().equals(array) && !one.host().equals(usage.host()));
      String host = holder.host().filter(_ -> isAmbiguous).orElse(usage.host());
      return new FileSystemGrowth(
          false,
          Optional.of(host),
          Optional.of(command).filter(_ -> usage.resizable()),
          usage.resizable()
              ? "to enlarge the file system at %s, run as root on %s: %s"
                  .formatted(usage.directory(), host, command)
              : "on %s, enlarge the %s file system at %s, and its partition if it has one, with their own tools"
                  .formatted(host, usage.type(), usage.directory()));
    }
    Optional<String> host = holder.allHosts().stream().findFirst();
    return new FileSystemGrowth(
        false,
        host,
        Optional.of(command),
        host.isPresent()
            ? "to enlarge a mounted ext4 or XFS file system, run as root on %s: %s (if that host has no node or an earlier release: resize2fs /run/mirrorctl/attach/%s/device, or xfs_growfs with the mount point)"
                .formatted(host.get(), command, array)
            : "no host has %s attached; to enlarge its file system, mount it with attach --at, and run on that host: %s"
                .formatted(array, command));
  }

  /** Describes how the file system of an iSCSI LUN can be enlarged. */
  static FileSystemGrowth onInitiator(String array) {
    return new FileSystemGrowth(
        false,
        Optional.empty(),
        Optional.empty(),
        "%s is an iSCSI LUN; on its initiator, rescan the disk (on Linux: iscsiadm -m session -R), and enlarge the file system with its own tool, such as resize2fs or xfs_growfs"
            .formatted(array));
  }

  /** Describes what remains to be done if the node cannot report the array's users. */
  static FileSystemGrowth onUnknownHost(String array) {
    String command = resizeCommand(array);
    return new FileSystemGrowth(
        false,
        Optional.empty(),
        Optional.of(command),
        "to enlarge the file system, run as root on the host that has mounted it: " + command);
  }

  private static String resizeCommand(String array) {
    return "mirrorctl grow %s --resize-fs".formatted(array);
  }

  CommandOutputReport report(Console console) {
    return console.isHumanReadable()
        ? CommandOutputReport.builder().line(text).build()
        : CommandOutputReport.builder()
            .group(
                "fileSystem",
                CommandOutputReport.builder()
                    .data("resized", resized)
                    .data("host", host)
                    .data("command", command)
                    .build())
            .build();
  }
}

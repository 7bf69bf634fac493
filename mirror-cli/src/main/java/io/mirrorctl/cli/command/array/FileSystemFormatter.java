package io.mirrorctl.cli.command.array;

import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.node.daemon.FileSystemUsage;

/** Formats the usage of the file systems on attached arrays. */
final class FileSystemFormatter {

  private FileSystemFormatter() {}

  /** Returns the line that {@code status} prints below the array's line. */
  static String line(FileSystemUsage usage) {
    return "  %s%s at %s on %s: %s"
        .formatted(
            usage.readOnly() ? "read-only " : "",
            usage.type(),
            usage.directory(),
            usage.host(),
            usage.describe());
  }

  /** Returns the keys for machine-readable output. */
  static CommandOutputReport data(FileSystemUsage usage) {
    return CommandOutputReport.builder()
        .data("host", usage.host())
        .data("directory", usage.directory())
        .data("type", usage.type())
        .data("readOnly", usage.readOnly())
        .data("sizeBytes", usage.bytes().total())
        .data("usedBytes", usage.bytes().used())
        .data("availableBytes", usage.bytes().available())
        .data("usedPercent", usage.bytes().percent())
        .data("inodes", usage.inodes().total())
        .data("usedInodes", usage.inodes().used())
        .data("stale", usage.stale())
        .build();
  }
}

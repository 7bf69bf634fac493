package io.mirrorctl.cli.command.array;

import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.core.env.ByteSize;
import io.mirrorctl.node.daemon.CheckedSnapshot;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.TreeSet;

/** Builds the report of what a check has found in snapshots. */
final class SnapshotCheckFormatter {
  private SnapshotCheckFormatter() {}

  static CommandOutputReport of(Console console, String volume, List<CheckedSnapshot> snapshots) {
    CommandOutputReport.Builder report = CommandOutputReport.builder();
    if (console.isHumanReadable()) {
      lines(volume, snapshots).forEach(report::line);
    } else {
      report.items("snapshots", snapshots.stream().map(SnapshotCheckFormatter::data).toList());
    }
    return report.build();
  }

  /** Returns a summary and the faults, or nothing if no snapshot was checked. */
  static List<String> lines(String volume, List<CheckedSnapshot> snapshots) {
    if (snapshots.isEmpty()) {
      return List.of();
    }
    long damaged = snapshots.stream().filter(CheckedSnapshot::damaged).count();
    List<String> lines = new ArrayList<>();
    lines.add(
        "check of %s: %s compared, %s"
            .formatted(
                snapshots.size() == 1
                    ? snapshots.getFirst().name()
                    : "%d snapshots of %s".formatted(snapshots.size(), volume),
                ByteSize.format(snapshots.stream().mapToLong(CheckedSnapshot::checkedBytes).sum()),
                damaged == 0
                    ? "no damage found"
                    : damaged == 1 ? "1 snapshot is damaged" : damaged + " snapshots are damaged"));
    Set<String> skippedPools = new TreeSet<>();
    for (CheckedSnapshot snapshot : snapshots) {
      for (CheckedSnapshot.Copy copy : snapshot.copies()) {
        copy.fault().ifPresent(lines::add);
        if (copy.result().equals(CheckedSnapshot.UNCHECKED)) {
          skippedPools.add(copy.pool());
        }
      }
      if (!snapshot.readable()) {
        lines.add(snapshot.name() + " cannot be read completely from the available copies");
      } else if (snapshot.damaged()) {
        lines.add(snapshot.name() + " is still readable, because each block has an intact copy");
      }
    }
    if (!skippedPools.isEmpty()) {
      lines.add(
          "copies in %s were not checked, because they are missing or unavailable"
              .formatted(String.join(", ", skippedPools)));
    }
    if (damaged > 0) {
      lines.add("damaged copies are repaired from the others; mirrorctl status shows the progress");
    }
    return List.copyOf(lines);
  }

  private static CommandOutputReport data(CheckedSnapshot snapshot) {
    return CommandOutputReport.builder()
        .data("name", snapshot.name())
        .data("uuid", snapshot.uuid().toString())
        .data("readable", snapshot.readable())
        .data("checkedBytes", snapshot.checkedBytes())
        .items("copies", snapshot.copies().stream().map(SnapshotCheckFormatter::data).toList())
        .build();
  }

  private static CommandOutputReport data(CheckedSnapshot.Copy copy) {
    return CommandOutputReport.builder()
        .data("pool", copy.pool())
        .data("result", copy.result())
        .data("fault", copy.fault())
        .build();
  }
}

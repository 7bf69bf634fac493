package io.mirrorctl.cli.command.array;

import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.core.env.ByteSize;
import io.mirrorctl.node.daemon.SnapshotDetail;
import io.mirrorctl.node.daemon.SnapshotSchedule;
import java.time.Instant;
import java.time.temporal.ChronoUnit;
import java.util.List;
import java.util.Optional;

/** Builds the reports of snapshots. A snapshot has the same keys in all of them. */
final class SnapshotFormatter {
  /** The number of snapshots that a human-readable report about something else lists. */
  private static final int MAX_IN_SUMMARY = 10;

  private SnapshotFormatter() {}

  /** Returns the full report of one snapshot. */
  static CommandOutputReport detail(SnapshotDetail snapshot) {
    CommandOutputReport.Builder report =
        fields(snapshot)
            .text("UUID", snapshot.uuid().toString())
            .text("Sector size", Integer.toString(snapshot.sectorBytes()));
    if (!snapshot.recorded()) {
      report.text("Note", "its record was lost, so only its files describe it");
    }
    return report
        .line("")
        .table("copies", snapshot.copies().stream().map(copy -> copy(copy, true)).toList())
        .build();
  }

  /** Returns a table of all the given snapshots. */
  static CommandOutputReport table(List<SnapshotDetail> snapshots) {
    return CommandOutputReport.builder()
        .table("snapshots", snapshots.stream().map(SnapshotFormatter::row).toList())
        .build();
  }

  /**
   * Returns the table as a part of another report. Its human-readable form has only the newest
   * snapshots, and is empty if there are none.
   */
  static CommandOutputReport summary(List<SnapshotDetail> snapshots, Console console) {
    if (!console.isHumanReadable()) {
      return table(snapshots);
    }
    CommandOutputReport.Builder report = CommandOutputReport.builder();
    int omitted = Math.max(0, snapshots.size() - MAX_IN_SUMMARY);
    if (!snapshots.isEmpty()) {
      report.line("").addAll(table(snapshots.subList(omitted, snapshots.size())));
    }
    if (omitted > 0) {
      report.line(
          "These are the newest of %d snapshots; mirrorctl snapshot --list shows all."
              .formatted(snapshots.size()));
    }
    return report.build();
  }

  /** Returns the report of one schedule. */
  static CommandOutputReport schedule(SnapshotSchedule schedule) {
    Optional<String> due = schedule.due().map(Instant::toString);
    return CommandOutputReport.builder()
        .field("volume", "Volume", schedule.volume())
        .field("state", "Schedule", schedule.state())
        .field("keep", "Keep", schedule.keep(), schedule.keep().orElse("-"))
        .field("due", "Next snapshot", due, due.orElse("-"))
        .data("failure", schedule.failure())
        .build();
  }

  /** Returns the table of schedules as a part of another report. */
  static CommandOutputReport schedules(List<SnapshotSchedule> schedules) {
    CommandOutputReport.Builder report = CommandOutputReport.builder();
    if (!schedules.isEmpty()) {
      report.line("");
    }
    report.table("schedules", schedules.stream().map(SnapshotFormatter::schedule).toList());
    schedules.stream()
        .flatMap(one -> one.failure().stream())
        .limit(MAX_IN_SUMMARY)
        .forEach(report::line);
    return report.build();
  }

  private static CommandOutputReport.Builder fields(SnapshotDetail snapshot) {
    Optional<Long> added =
        snapshot.copies().stream().flatMap(copy -> added(copy).stream()).max(Long::compare);
    return CommandOutputReport.builder()
        .field("name", "Snapshot", snapshot.name())
        .data("volume", snapshot.volume())
        .data("uuid", snapshot.uuid().toString())
        .field("time", "Time", snapshot.time().truncatedTo(ChronoUnit.SECONDS).toString())
        .field("state", "State", snapshot.state())
        .field("sizeBytes", "Size", snapshot.sizeBytes(), ByteSize.format(snapshot.sizeBytes()))
        .field("addedBytes", "Added", added, added.map(ByteSize::format).orElse("-"))
        .data("sectorBytes", snapshot.sectorBytes())
        .data("scheduled", snapshot.scheduled())
        .data("recorded", snapshot.recorded());
  }

  private static CommandOutputReport row(SnapshotDetail snapshot) {
    List<String> pools =
        snapshot.copies().stream()
            .map(copy ->
                copy.pool()
                    + (copy.present() && !copy.damaged() ? "" : " (%s)".formatted(stateText(copy))))
            .toList();
    return fields(snapshot)
        .text("Copies", String.join(", ", pools))
        .items("copies", snapshot.copies().stream().map(copy -> copy(copy, false)).toList())
        .build();
  }

  private static CommandOutputReport copy(SnapshotDetail.Copy copy, boolean labelled) {
    return CommandOutputReport.builder()
        .field("pool", labelled ? "Pool" : "", copy.pool())
        .field("state", labelled ? "State" : "", copy.state(), stateText(copy))
        .field("host", labelled ? "Host" : "", copy.host(), copy.host().orElse("-"))
        .field("path", labelled ? "Path" : "", copy.path(), copy.path().orElse("-"))
        .data("addedBytes", added(copy))
        .data("damaged", copy.damaged())
        .build();
  }

  private static String stateText(SnapshotDetail.Copy copy) {
    return copy.damaged() ? "damaged" : copy.state();
  }

  private static Optional<Long> added(SnapshotDetail.Copy copy) {
    return copy.addedBytes().stream().boxed().findAny();
  }
}

package io.mirrorctl.cli.command.array;

import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.core.env.ByteSize;
import io.mirrorctl.node.daemon.PoolOverview;
import io.mirrorctl.node.daemon.PoolOverview.Space;
import java.util.List;
import java.util.Optional;
import java.util.function.Function;

/** Builds the part of {@code status} that shows the pools and their unused files. */
final class PoolStatusFormatter {
  private PoolStatusFormatter() {}

  /** Returns the tables. Their human-readable form is empty if there are no pools. */
  static CommandOutputReport tables(PoolOverview overview, Console console) {
    CommandOutputReport.Builder report = CommandOutputReport.builder();
    addTable(
        report,
        "pools",
        overview.pools().stream().map(one -> row(one, overview)).toList(),
        console);
    addTable(
        report,
        "unusedFiles",
        overview.files().stream().map(PoolStatusFormatter::row).toList(),
        console);
    return report.build();
  }

  /** Returns the remark that follows the state of a volume, or nothing for another array. */
  static String suffix(String array, PoolOverview overview) {
    return overview
        .volume(array)
        .map(volume ->
            "  in "
                + String.join(", ", volume.pools())
                + volume.claim().map("  claim "::concat).orElse(""))
        .orElse("");
  }

  /** Returns the field with a volume's Kubernetes claim, or nothing if it has none. */
  static CommandOutputReport claim(String array, PoolOverview overview) {
    CommandOutputReport.Builder report = CommandOutputReport.builder();
    overview
        .volume(array)
        .flatMap(PoolOverview.Volume::claim)
        .ifPresent(claim -> report.field("claim", "Claim", claim));
    return report.build();
  }

  private static void addTable(
      CommandOutputReport.Builder report,
      String key,
      List<CommandOutputReport> rows,
      Console console) {
    if (!rows.isEmpty() || !console.isHumanReadable()) {
      report.line("").table(key, rows);
    }
  }

  private static CommandOutputReport row(PoolOverview.Pool pool, PoolOverview overview) {
    Optional<Space> space = pool.space();
    List<String> volumes = overview.volumesIn(pool);
    return CommandOutputReport.builder()
        .field("name", "Pool", pool.name())
        .data("uuid", pool.uuid().toString())
        .field("state", "State", pool.state())
        .data("reason", pool.fault())
        .field("volumes", "Volumes", volumes, "" + volumes.size())
        .field(
            "capacityBytes",
            "Size",
            space.map(Space::capacityBytes),
            text(space, known -> ByteSize.format(known.capacityBytes())))
        .field(
            "usedBytes",
            "Used",
            space.map(Space::usedBytes),
            text(
                space,
                known ->
                    "%s (%d %%)"
                        .formatted(
                            ByteSize.format(known.usedBytes()), (int) (100 * known.usedShare()))))
        .field(
            "promisedBytes",
            "Promised",
            space.map(Space::promisedBytes),
            text(
                space,
                known ->
                    "%s of %s"
                        .formatted(
                            ByteSize.format(known.promisedBytes()),
                            ByteSize.format(known.promiseLimitBytes()))))
        .data("promiseLimitBytes", space.map(Space::promiseLimitBytes))
        .build();
  }

  private static String text(Optional<Space> space, Function<Space, String> format) {
    return space.map(format).orElse("-");
  }

  private static CommandOutputReport row(PoolOverview.UnusedFile file) {
    return CommandOutputReport.builder()
        .field("name", "Unused file", file.name())
        .data("pool", file.pool())
        .data("volume", file.volume())
        .field("usedBytes", "Used", file.usedBytes(), ByteSize.format(file.usedBytes()))
        .field(
            "state",
            "State",
            file.state(),
            file.state() + (file.reason().isEmpty() ? "" : ": " + file.reason()))
        .data("reason", Optional.of(file.reason()).filter(reason -> !reason.isEmpty()))
        .build();
  }
}

package io.mirrorctl.cli.command.array;

import io.mirrorctl.cli.command.base.HealthReportFormatter;
import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.node.daemon.ArrayHolder;
import java.util.ArrayList;
import java.util.List;

/** Formats the report of which host has an array attached. */
final class ArrayHolderFormatter {
  private ArrayHolderFormatter() {}

  /** Returns the text for the end of the array's line in {@code status}. */
  static String suffix(ArrayHolder holder) {
    return holder.sharedBy().isEmpty()
        ? holder.host().map("  attached on "::concat).orElse("")
        : "  shared by " + String.join(", ", holder.sharedBy());
  }

  /** Returns the lines that {@code status} prints below the array's line. */
  static List<String> lines(ArrayHolder holder) {
    if (holder.failover().isEmpty()) {
      return List.of();
    }
    ArrayHolder.Failover failover = holder.failover().get();
    List<String> lines = new ArrayList<>();
    lines.add(
        "  failover%s: services %s; standbys: %s%s"
            .formatted(
                failover.paused() ? " (paused)" : "",
                failover.state(),
                failover.standbys().isEmpty() ? "none" : String.join(", ", failover.standbys()),
                failover.unavailable().isEmpty()
                    ? ""
                    : "; unavailable: " + String.join(", ", failover.unavailable())));
    List<String> resources = new ArrayList<>();
    failover.directory().ifPresent(directory -> resources.add("mount " + directory));
    failover.address().ifPresent(address -> resources.add("address " + address));
    failover.services().forEach(service -> resources.add(service.unit() + " " + service.state()));
    if (!resources.isEmpty()) {
      lines.add("    " + String.join("; ", resources));
    }
    failover
        .lastMove()
        .ifPresent(move ->
            lines.add(
                "  last %s at %s, because %s"
                    .formatted(
                        move.from().equals(move.to())
                            ? "restart: on " + move.to()
                            : "move: from %s to %s".formatted(move.from(), move.to()),
                        HealthReportFormatter.time(move.time()),
                        move.reason())));
    return List.copyOf(lines);
  }

  /** Returns the keys for machine-readable output. */
  static CommandOutputReport data(ArrayHolder holder) {
    return CommandOutputReport.builder()
        .data("attachedOn", holder.host())
        .data("sharedBy", holder.sharedBy())
        .group("failover", holder.failover().map(ArrayHolderFormatter::data))
        .build();
  }

  private static CommandOutputReport data(ArrayHolder.Failover failover) {
    return CommandOutputReport.builder()
        .data("state", failover.state())
        .data("paused", failover.paused())
        .data("standbys", failover.standbys())
        .data("unavailable", failover.unavailable())
        .data("directory", failover.directory())
        .data("address", failover.address())
        .items("services", failover.services().stream().map(ArrayHolderFormatter::data).toList())
        .group("lastMove", failover.lastMove().map(ArrayHolderFormatter::data))
        .build();
  }

  private static CommandOutputReport data(ArrayHolder.Service service) {
    return CommandOutputReport.builder()
        .data("unit", service.unit())
        .data("state", service.state())
        .build();
  }

  private static CommandOutputReport data(ArrayHolder.Move move) {
    return CommandOutputReport.builder()
        .data("from", move.from())
        .data("to", move.to())
        .data("cause", move.cause())
        .data("reason", move.reason())
        .data("time", move.time().toString())
        .build();
  }
}

package io.mirrorctl.cli.command.watch;

import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.cli.output.OutputSeverity;
import io.mirrorctl.core.env.ByteSize;
import io.mirrorctl.node.daemon.ClusterTraffic;
import io.mirrorctl.node.daemon.ClusterTraffic.Device;
import io.mirrorctl.node.daemon.IoRates;
import java.math.BigDecimal;
import java.math.MathContext;
import java.time.Instant;
import java.time.temporal.ChronoUnit;
import java.util.Comparator;
import java.util.List;
import java.util.Locale;
import java.util.Optional;
import java.util.OptionalDouble;
import java.util.function.UnaryOperator;

/** Builds the report of {@code top}. */
final class TrafficFormatter {
  /** The heading, two blank lines, two table headers, a note, and the line of the cursor. */
  private static final int FIXED_LINES = 7;

  private static final MathContext JSON_DIGITS = new MathContext(6);

  private TrafficFormatter() {}

  /**
   * Returns the report, with the busiest arrays and pools first.
   *
   * @param maxLines the height of the screen; the rows that do not fit are only counted
   */
  static CommandOutputReport report(ClusterTraffic traffic, Instant now, int maxLines) {
    String time = now.truncatedTo(ChronoUnit.SECONDS).toString();
    CommandOutputReport.Builder report =
        CommandOutputReport.builder()
            .data("time", time)
            .data("complete", traffic.complete())
            .line(
                "%s: rates and mean latencies of the last %d seconds"
                    .formatted(time, ClusterTraffic.INTERVAL.toSeconds()));
    traffic.missing().forEach(node -> report.line(node.message(), OutputSeverity.WARNING));
    int rows = Math.max(2, maxLines - FIXED_LINES - traffic.missing().size());
    int pools =
        Math.min(traffic.pools().size(), Math.max(rows / 2, rows - traffic.arrays().size()));
    int arrays = Math.min(traffic.arrays().size(), rows - pools);
    report.line("").table("arrays", rows("Array", traffic.arrays(), arrays, traffic.complete()));
    if (arrays == 0) {
      report.line("no arrays");
    }
    if (pools > 0) {
      report.line("");
    }
    report.table("pools", rows("Pool", traffic.pools(), pools, traffic.complete()));
    int hidden = traffic.arrays().size() - arrays + traffic.pools().size() - pools;
    if (hidden > 0) {
      report.line("and %d more; mirrorctl top --count 1 lists all".formatted(hidden));
    }
    return report
        .items("missing", traffic.missing().stream().map(TrafficFormatter::missing).toList())
        .build();
  }

  private static CommandOutputReport missing(ClusterTraffic.MissingNode node) {
    return CommandOutputReport.builder()
        .data("node", node.node())
        .data("reason", node.reason())
        .data("message", node.message())
        .build();
  }

  private static List<CommandOutputReport> rows(
      String title, List<Device> devices, int limit, boolean complete) {
    return devices.stream()
        .sorted(
            Comparator.comparingDouble((Device device) -> device.rates().requests())
                .thenComparingDouble(device -> device.rates().inFlight())
                .reversed())
        .limit(limit)
        .map(device -> row(title, device, complete))
        .toList();
  }

  private static CommandOutputReport row(String title, Device device, boolean complete) {
    IoRates rates = device.rates();
    // A node that does not report may be the one that serves the device.
    UnaryOperator<String> known = text -> complete || rates.hasRequests() ? text : "?";
    return CommandOutputReport.builder()
        .field("name", title, device.name())
        .text("IOPS", known.apply(requests(rates)))
        .text("Read/s", known.apply(bytes(rates.readBytes())))
        .text("Written/s", known.apply(bytes(rates.writtenBytes())))
        .text("Read ms", known.apply(millis(rates.readLatency())))
        .text("Write ms", known.apply(millis(rates.writeLatency())))
        .text("Flush ms", known.apply(millis(rates.flushLatency())))
        .field(
            "nodes",
            "Nodes",
            device.nodes(),
            known.apply(device.nodes().isEmpty() ? "-" : String.join(",", device.nodes())))
        .data("readsPerSecond", rounded(rates.reads()))
        .data("writesPerSecond", rounded(rates.writes()))
        .data("flushesPerSecond", rounded(rates.flushes()))
        .data("readBytesPerSecond", Math.round((double) rates.readBytes()))
        .data("writtenBytesPerSecond", Math.round((double) rates.writtenBytes()))
        .data("readLatencySeconds", rounded(rates.readLatency()))
        .data("writeLatencySeconds", rounded(rates.writeLatency()))
        .data("flushLatencySeconds", rounded(rates.flushLatency()))
        .data("inFlight", Math.round(rates.inFlight()))
        .build();
  }

  private static String requests(IoRates rates) {
    if (rates.requests() > 0) {
      return String.format(Locale.ROOT, rates.requests() < 10 ? "%.1f" : "%.0f", rates.requests());
    }
    return rates.hasRequests() ? "waiting" : "0";
  }

  private static String bytes(double perSecond) {
    return perSecond > 0 ? ByteSize.format(Math.round(perSecond)) : "0";
  }

  private static String millis(OptionalDouble seconds) {
    if (seconds.isEmpty()) {
      return "-";
    }
    double millis = 1000 * seconds.getAsDouble();
    return String.format(Locale.ROOT, millis < 100 ? "%.2f" : "%.0f", millis);
  }

  private static double rounded(double value) {
    return BigDecimal.valueOf(value).round(JSON_DIGITS).doubleValue();
  }

  private static Optional<Double> rounded(OptionalDouble value) {
    return value.isPresent() ? Optional.of(rounded(value.getAsDouble())) : Optional.empty();
  }
}

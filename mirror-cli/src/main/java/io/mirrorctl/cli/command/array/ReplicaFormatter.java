package io.mirrorctl.cli.command.array;

import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.cli.output.DurationFormatter;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.daemon.ReplicaStatus;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.Optional;

/** Builds the reports of replications. A replication has the same keys in all of them. */
final class ReplicaFormatter {

  private ReplicaFormatter() {}

  static CommandOutputReport of(ReplicaStatus one) {
    Optional<Duration> age = one.ageAt(Env.system().wallClock().instant());
    Optional<Integer> percent = one.percent().stream().boxed().findAny();
    return CommandOutputReport.builder()
        .field("volume", "Replicated", one.volume())
        .field("role", "Role", one.role())
        .field("peer", "Source", one.peer(), one.peer().orElse("-"))
        .field(
            "state",
            "State",
            one.state(),
            one.state() + percent.map(", receiving (%d %%)"::formatted).orElse(""))
        .field("snapshot", "Newest", one.snapshot(), one.snapshot().orElse("-"))
        .field(
            "ageSeconds",
            "Age",
            age.map(Duration::toSeconds),
            age.map(ReplicaFormatter::text).orElse("-"))
        .field(
            "intervalSeconds",
            "Every",
            one.interval().toSeconds(),
            one.interval().isZero() ? "-" : text(one.interval()))
        .data("time", one.time().map(Instant::toString))
        .data("percent", percent)
        .data("cause", one.cause())
        .build();
  }

  private static String text(Duration time) {
    return DurationFormatter.text(time.toMillis());
  }

  /** Returns the table of replications as a part of another report. */
  static CommandOutputReport table(List<ReplicaStatus> all) {
    CommandOutputReport.Builder report = CommandOutputReport.builder();
    if (!all.isEmpty()) {
      report.line("");
    }
    report.table("replicas", all.stream().map(ReplicaFormatter::of).toList());
    all.forEach(one -> one.cause().ifPresent(cause -> report.line(one.volume() + ": " + cause)));
    return report.build();
  }
}

package io.mirrorctl.cli.command.cluster;

import io.mirrorctl.cli.command.base.DurationOptionParser;
import io.mirrorctl.cli.command.base.NodeSubcommand;
import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.HostShutdownReadiness;
import io.mirrorctl.node.daemon.NodeRequest;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import picocli.CommandLine.Command;
import picocli.CommandLine.Option;

/** The {@code ok-to-stop} command, which checks whether this host can be stopped safely. */
@Command(
    name = "ok-to-stop",
    description = {
      "Check whether this host can be stopped safely.",
      "Exits with status 0 if every clustered array of the node would keep a current copy, another"
          + " node and a ZooKeeper majority without the node's host, and no host is being upgraded."
          + " Otherwise, prints the reasons and exits with status 1. The check reserves nothing, so stop one host at a time."
    })
public final class OkToStopCommand extends NodeSubcommand {
  private static final Duration POLL_INTERVAL = Duration.ofSeconds(1);

  @Option(names = "--wait", description = "Wait until the host can be stopped.")
  private boolean wait;

  @Option(
      names = "--timeout",
      paramLabel = "TIME",
      description =
          "With --wait, exit with status 1 after this time, such as 30m. Default: no limit.")
  private Optional<String> timeout;

  @Override
  protected ExitCode run(Console console) throws IOException, InterruptedException {
    long limit = waitMillis();
    Env env = Env.system();
    long start = env.millis();
    List<HostShutdownReadiness.Reason> shown = List.of();
    HostShutdownReadiness report = check();
    while (!report.reasons().isEmpty() && env.millis() - start < limit) {
      for (HostShutdownReadiness.Reason reason : report.reasons()) {
        if (!shown.contains(reason)) {
          console.note("waiting: %s", reason.text());
        }
      }
      shown = report.reasons();
      env.sleep(POLL_INTERVAL);
      report = check();
    }
    console.print(render(report));
    return report.reasons().isEmpty() ? ExitCode.DONE : ExitCode.FAILED;
  }

  private long waitMillis() {
    if (timeout.isEmpty()) {
      return wait ? Long.MAX_VALUE : 0;
    }
    if (!wait) {
      throw usage("--timeout requires --wait");
    }
    try {
      return DurationOptionParser.parse("--timeout", timeout.get()).toMillis();
    } catch (IllegalArgumentException e) {
      throw usage("%s", e.getMessage());
    }
  }

  private HostShutdownReadiness check() throws IOException, InterruptedException {
    node().checkRelease();
    return node().call(new NodeRequest.OkToStop());
  }

  private static CommandOutputReport render(HostShutdownReadiness report) {
    boolean ok = report.reasons().isEmpty();
    CommandOutputReport.Builder out =
        CommandOutputReport.builder()
            .data("okToStop", ok)
            .line(ok ? "This host can be stopped." : "Do not stop this host now:");
    report.reasons().forEach(reason -> out.line("- " + reason.text()));
    report.notes().forEach(note -> out.line("Note: " + note));
    return out.items("reasons", report.reasons().stream().map(OkToStopCommand::render).toList())
        .data("notes", report.notes())
        .build();
  }

  private static CommandOutputReport render(HostShutdownReadiness.Reason reason) {
    return CommandOutputReport.builder()
        .data("kind", reason.kind())
        .data("array", reason.array())
        .data("text", reason.text())
        .build();
  }
}

package io.mirrorctl.cli.command.watch;

import io.mirrorctl.cli.command.base.HealthReportFormatter;
import io.mirrorctl.cli.command.base.NodeSubcommand;
import io.mirrorctl.cli.command.base.WaitReasonPrinter;
import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.BlockedOperation;
import io.mirrorctl.node.daemon.Health;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.PoolOverview;
import io.mirrorctl.node.daemon.Problem;
import io.mirrorctl.node.daemon.health.ProblemGroup;
import java.io.IOException;
import java.util.List;
import java.util.Optional;
import picocli.CommandLine.Command;
import picocli.CommandLine.Parameters;

/** The {@code why} command, which explains why requests are blocked and what to do about it. */
@Command(
    name = "why",
    description = {
      "Explain why requests are blocked and what to do about it.",
      "The report covers this node, its clients and its running commands, followed by the problems of the cluster."
    })
public final class WhyCommand extends NodeSubcommand {
  @Parameters(
      paramLabel = "NAME",
      arity = "0..1",
      description = "The name of the array (default: all arrays and the node itself).")
  private Optional<String> name;

  @Override
  protected ExitCode run(Console console) throws IOException, InterruptedException {
    List<BlockedOperation> waiters = node().call(new NodeRequest.Why(name.map(this::array)));
    PoolOverview pools = node().call(new NodeRequest.Pools());
    Health health = relevant(node().call(new NodeRequest.Problems()));
    CommandOutputReport.Builder report =
        CommandOutputReport.builder().addAll(report(console, waiters, health.problems()));
    report.addAll(HealthReportFormatter.of(health, pools, console));
    console.print(report.build());
    return ExitCode.DONE;
  }

  /** Omits the problems of other arrays if the user has named an array. */
  private Health relevant(Health health) {
    return new Health(
        health.node(),
        health.problems().stream()
            .filter(problem ->
                problem.array().isEmpty() || name.map(problem.array()::equals).orElse(true))
            .toList(),
        health.stale());
  }

  private static CommandOutputReport report(
      Console console, List<BlockedOperation> waiters, List<Problem> problems) {
    CommandOutputReport.Builder report = CommandOutputReport.builder();
    if (!console.isHumanReadable()) {
      return report.items("waits", waiters.stream().map(WhyCommand::waiter).toList()).build();
    }
    if (waiters.isEmpty() && !problems.isEmpty()) {
      // A service that is down sends no requests, so their absence is no good news.
      int count = ProblemGroup.of(problems).size();
      report.line(count == 1 ? "1 problem:" : count + " problems, the most severe first:");
    } else if (waiters.isEmpty()) {
      report.line("no requests are blocked; mirrorctl status shows the health of the arrays");
    }
    waiters.forEach(
        waiter -> addLines(waiter, "", waiter.array().map(name -> name + ": ").orElse(""), report));
    return report.build();
  }

  private static CommandOutputReport waiter(BlockedOperation waiter) {
    return CommandOutputReport.builder()
        .data("array", waiter.array())
        .data("who", waiter.who())
        .data("what", waiter.what())
        .data("by", waiter.by())
        .data("millis", waiter.millis())
        .data("atLeast", waiter.atLeast())
        .data("advice", waiter.advice())
        .items("because", waiter.because().stream().map(WhyCommand::waiter).toList())
        .build();
  }

  private static void addLines(
      BlockedOperation waiter, String indent, String prefix, CommandOutputReport.Builder report) {
    report.line(indent + prefix + WaitReasonPrinter.describe(waiter));
    waiter.advice().ifPresent(advice -> report.line("%s  (%s)".formatted(indent, advice)));
    waiter.because().forEach(reason -> addLines(reason, indent + "  ", "as ", report));
  }
}

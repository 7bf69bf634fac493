package io.mirrorctl.cli.attach;

import io.mirrorctl.cli.command.base.NodeSubcommand;
import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.failover.FailoverRecord;
import io.mirrorctl.nbd.failover.FailoverRecord.Candidate;
import io.mirrorctl.nbd.failover.FailoverRecord.Holder;
import io.mirrorctl.nbd.failover.FailoverRequest;
import io.mirrorctl.nbd.failover.FailoverSettings;
import io.mirrorctl.nbd.failover.InactiveUnit;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import java.io.IOException;
import java.util.List;
import java.util.Optional;
import java.util.stream.Stream;
import picocli.CommandLine.Command;
import picocli.CommandLine.Mixin;
import picocli.CommandLine.Option;
import picocli.CommandLine.Parameters;

/** The {@code failover} command, which shows, changes, suspends and resumes an array's failover. */
@Command(
    name = "failover",
    description = {
      "Show, change, pause or resume the failover of an array.",
      "The array must have been attached with --failover. Without an option, this command shows"
          + " the holder, the standbys and the settings. A change of the settings applies to all hosts,"
          + " and restarts no other unit. It is undone if the holder cannot make it."
    })
public final class FailoverCommand extends NodeSubcommand {
  @Parameters(paramLabel = "NAME", description = "The array.")
  private String name;

  @Option(names = "--pause", description = "Suspend takeovers, for example during maintenance.")
  private boolean pause;

  @Option(
      names = "--resume",
      description = "Allow takeovers again, and clear the recorded failures of all hosts.")
  private boolean resume;

  @Option(
      names = "--forget",
      paramLabel = "HOST",
      description =
          "Withdraw a host that is offline for good. On a running host, use detach --forget.")
  private Optional<String> forget;

  @Mixin private FailoverChangeOptions change;

  @Override
  protected ExitCode run(Console console) throws IOException, InterruptedException {
    if (Stream.of(pause, resume, forget.isPresent(), change.isGiven())
            .filter(given -> given)
            .count()
        > 1) {
      throw usage("specify only one of --pause, --resume, --forget and a change of the settings");
    }
    try (var cluster = FailoverCluster.open(array(name), node(), Env.system())) {
      FailoverRecord record = cluster.read();
      if (!record.inUse()) {
        throw new CommandException(
            ExitCode.FAILED,
            "%1$s has no failover; to set it up, run mirrorctl attach %1$s --at DIR --failover on each host"
                .formatted(name));
      }
      if (change.isGiven()) {
        record = change(cluster, record, console);
      } else if (pause || resume) {
        record = cluster.run(new FailoverRequest.Pause(cluster.uuid(), pause));
      } else if (forget.isPresent()) {
        record =
            cluster.run(
                new FailoverRequest.Withdraw(cluster.uuid(), offlineHost(record, forget.get())));
      }
      console.print(report(record));
    }
    return ExitCode.DONE;
  }

  private FailoverRecord change(FailoverCluster cluster, FailoverRecord record, Console console)
      throws IOException, InterruptedException {
    FailoverSettings wanted = parseArgument(() -> change.applyTo(record.sharedSettings()));
    var _ = parseArgument(() -> new FailoverRequest.Configure(cluster.uuid(), wanted.toMap()));
    return new FailoverChange(
            HostSystem.local(),
            name,
            cluster,
            text -> console.note("%s: %s", name, text),
            Env.system())
        .run(record, wanted);
  }

  private String offlineHost(FailoverRecord record, String host) throws CommandException {
    Optional<Candidate> candidate = record.resolve(host);
    if (candidate.isEmpty()) {
      throw new CommandException(
          ExitCode.FAILED,
          "%s is not a failover host of %s; these are: %s"
              .formatted(host, name, String.join(", ", names(record.candidates()))));
    }
    if (candidate.get().state() == FailoverRecord.State.ONLINE) {
      throw new CommandException(
          ExitCode.FAILED,
          "%s is online, and would enroll again; run mirrorctl detach %s --forget there"
              .formatted(host, name));
    }
    return candidate.get().host();
  }

  private static List<String> names(List<Candidate> hosts) {
    return hosts.stream().map(Candidate::host).toList();
  }

  private CommandOutputReport report(FailoverRecord record) {
    Optional<String> holder = record.holder().map(Holder::host);
    List<String> standbys = names(record.standbys());
    CommandOutputReport.Builder report =
        CommandOutputReport.builder()
            .field("name", "Name", name)
            .field("holder", "Holder", holder.orElse(null), holder.orElse("none"))
            .data("running", record.holder().filter(Holder::servicesRun).isPresent())
            .field(
                "standbys",
                "Standbys",
                standbys,
                standbys.isEmpty() ? "none" : String.join(", ", standbys))
            .field("paused", "Takeovers", record.paused(), record.paused() ? "paused" : "allowed");
    FailoverSettings settings = record.sharedSettings();
    Optional<String> health = settings.health().map(FailoverSettings.Health::command);
    report
        .field(
            "directory",
            "Mount point",
            settings.directory().orElse(null),
            settings.directory().orElse("none (raw device)"))
        .field(
            "units",
            "Units",
            settings.units(),
            settings.units().isEmpty() ? "none" : String.join(", ", settings.units()))
        .field(
            "address",
            "Address",
            settings.address().orElse(null),
            settings.address().orElse("none"))
        .field(
            "health",
            "Health",
            health.orElse(null),
            settings
                .health()
                .map(one -> "%s (timeout %d s)".formatted(one.command(), one.timeout().toSeconds()))
                .orElse("none"))
        .data("healthTimeoutSeconds", settings.health().map(one -> one.timeout().toSeconds()));
    for (InactiveUnit unit : record.holder().map(Holder::inactive).orElse(List.of())) {
      report.line(unit.describe());
    }
    for (Candidate host : record.candidates()) {
      host.failure()
          .ifPresent(failure -> report.text("Failure on " + host.host(), failure.reason()));
      record
          .obstacle(host)
          .ifPresent(reason -> report.text("Old settings on " + host.host(), reason));
    }
    return report.build();
  }
}

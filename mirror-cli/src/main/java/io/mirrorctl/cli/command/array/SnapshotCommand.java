package io.mirrorctl.cli.command.array;

import io.mirrorctl.attach.AttachmentStateRecord;
import io.mirrorctl.attach.AttachmentWritebackWaiter;
import io.mirrorctl.cli.command.base.NodeSubcommand;
import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.ArrayHolder;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.PoolOverview;
import io.mirrorctl.node.daemon.SnapshotChange;
import io.mirrorctl.node.daemon.SnapshotDetail;
import io.mirrorctl.node.daemon.SnapshotName;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import picocli.CommandLine.Command;
import picocli.CommandLine.Mixin;
import picocli.CommandLine.Option;
import picocli.CommandLine.Parameters;

/** The {@code snapshot} command, which takes, schedules or lists snapshots. */
@Command(
    name = "snapshot",
    description = {
      "Take, schedule or list the snapshots of a volume.",
      "A snapshot is a read-only image of one point in time, stored beside each in-sync copy of the"
          + " volume. It holds what a power failure could have left, including every flushed write."
          + " If the volume is attached on this host, its cached data is written back first, for up"
          + " to 30 seconds.",
      "The pools must be on XFS with reflinks, and must have space for the data that has changed since the previous snapshot."
          + " An existing name is refused. The snapshot remains until you delete it, even if its"
          + " volume is deleted.",
      "With --keep, the nodes take a snapshot at the start of each period, in UTC, while the volume runs on any host."
          + " It holds every flushed write. They then delete up to four scheduled snapshots that the policy no longer keeps."
          + " Other snapshots are never deleted automatically."
    },
    customSynopsis = {
      "mirrorctl snapshot VOLUME@NAME [--dry-run] [--socket PATH]",
      "       mirrorctl snapshot VOLUME --keep POLICY [--dry-run] [--socket PATH]",
      "       mirrorctl snapshot --list [VOLUME] [--socket PATH]"
    },
    footer = {"", "Example: mirrorctl snapshot db@monday"})
public final class SnapshotCommand extends NodeSubcommand {
  private static final Duration WRITEBACK_LIMIT = Duration.ofSeconds(30);

  @Parameters(
      arity = "0..1",
      paramLabel = "VOLUME@NAME",
      description =
          "The volume and the name of its new snapshot. With --keep or --list, only a volume.")
  private Optional<String> target = Optional.empty();

  @Option(
      names = "--list",
      description =
          "List the snapshots, the oldest first, including those of deleted volumes and those whose"
              + " record was lost.")
  private boolean list;

  @Option(
      names = "--keep",
      paramLabel = "POLICY",
      description =
          "Schedule snapshots, and keep this many hourly, daily, weekly and monthly ones, such as"
              + " hourly=24,daily=7,weekly=4. The policy off ends the schedule, and deletes nothing.")
  private Optional<String> keep = Optional.empty();

  @Mixin private DryRunOption dryRun = new DryRunOption();

  @Override
  protected ExitCode run(Console console) throws IOException, InterruptedException {
    if (keep.isPresent()) {
      return schedule(console, keep.get());
    }
    if (list) {
      return list(console);
    }
    String typed =
        target.orElseThrow(() -> usage("Missing required parameter: VOLUME@NAME, or --list"));
    SnapshotName name = parseArgument(() -> SnapshotName.parse(typed));
    var request = SnapshotChange.Create.of(name);
    if (dryRun.isGiven()) {
      return performDryRun(console, request);
    }
    boolean wroteBack = writeBack(console, name.volume());
    SnapshotDetail snapshot = send(console, request);
    console.print(
        CommandOutputReport.builder()
            .line("created snapshot " + snapshot.name())
            .addAll(SnapshotFormatter.detail(snapshot))
            .data("wroteBack", wroteBack)
            .build());
    if (snapshot.copies().size() == 1) {
      console.note(
          "the snapshot has only one copy, in %s, and does not survive the loss of that pool",
          snapshot.copies().getFirst().pool());
    }
    return ExitCode.DONE;
  }

  /** Requests the writeback of the volume's cached data, and returns whether it has finished. */
  private boolean writeBack(Console console, String volume)
      throws IOException, InterruptedException {
    if (AttachmentStateRecord.find(volume).isEmpty()) {
      List<String> hosts =
          node().call(new NodeRequest.Holders()).getOrDefault(volume, ArrayHolder.NONE).allHosts();
      if (!hosts.isEmpty()) {
        console.note(
            "%s is attached on %s, so the snapshot lacks the data that is still cached there; to include it, run the command on that host",
            volume, String.join(" and ", hosts));
      }
      return false;
    }
    boolean finished =
        AttachmentWritebackWaiter.writeBackWithin(volume, WRITEBACK_LIMIT, Env.system());
    if (!finished) {
      console.note(
          "the writeback of %s has failed or has not finished, so the snapshot may lack data that was never flushed",
          volume);
    }
    return finished;
  }

  private ExitCode schedule(Console console, String policy)
      throws IOException, InterruptedException {
    if (list) {
      throw usage("--list and --keep cannot be combined");
    }
    String volume =
        target
            .filter(name -> !SnapshotName.isSnapshot(name))
            .map(this::array)
            .orElseThrow(() ->
                usage(
                    "--keep takes the name of a volume, as in mirrorctl snapshot db --keep daily=7"));
    SnapshotChange.Schedule request =
        parseArgument(() -> new SnapshotChange.Schedule(volume, policy));
    if (dryRun.isGiven()) {
      return performDryRun(console, request);
    }
    SnapshotChange.Scheduled result = send(console, request);
    console.print(
        CommandOutputReport.builder()
            .addAll(SnapshotFormatter.schedule(result.schedule()))
            .data("expired", result.expired())
            .build());
    if (!result.expired().isEmpty()) {
      console.note(
          "this policy does not keep %s; up to four snapshots are deleted after each new one",
          PoolOverview.abbreviate(result.expired()));
    }
    return ExitCode.DONE;
  }

  private ExitCode list(Console console) throws IOException, InterruptedException {
    if (dryRun.isGiven()) {
      throw usage("--list and --dry-run cannot be combined");
    }
    if (target.filter(SnapshotName::isSnapshot).isPresent()) {
      throw usage(
          "--list takes the name of a volume; to show one snapshot, run mirrorctl detail %s",
          target.get());
    }
    Optional<String> volume = target.map(this::array);
    List<SnapshotDetail> snapshots =
        send(console, new NodeRequest.Snapshots()).stream()
            .filter(snapshot -> volume.map(snapshot.volume()::equals).orElse(true))
            .toList();
    CommandOutputReport.Builder report =
        CommandOutputReport.builder().addAll(SnapshotFormatter.table(snapshots));
    if (snapshots.isEmpty()) {
      report.line("no snapshots");
    }
    report.addAll(
        SnapshotFormatter.schedules(
            node().call(new NodeRequest.Schedules()).stream()
                .filter(one -> volume.map(one.volume()::equals).orElse(true))
                .toList()));
    console.print(report.build());
    console.checkOutputWritten();
    return ExitCode.DONE;
  }
}

package io.mirrorctl.cli.command.array;

import io.mirrorctl.cli.command.base.NodeSubcommand;
import io.mirrorctl.cli.command.base.SizeConverters;
import io.mirrorctl.cli.command.iscsi.TargetStatusFormatter;
import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.core.env.ByteSize;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.ArrayDetail;
import io.mirrorctl.node.daemon.AutostartNames;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.PoolOverview;
import io.mirrorctl.node.daemon.SnapshotName;
import java.io.IOException;
import java.util.Optional;
import java.util.OptionalLong;
import picocli.CommandLine.ArgGroup;
import picocli.CommandLine.Command;
import picocli.CommandLine.Option;
import picocli.CommandLine.Parameters;

/** The small commands that operate on an array as a whole. */
public final class ArrayCommands {
  private ArrayCommands() {}

  @Command(
      name = "detail",
      description = {
        "Show an array's members, bitmap and sync progress.",
        "For a volume, the command also lists its snapshots. For a snapshot, it shows the time, and"
            + " the host and path of each copy."
      })
  public static final class Detail extends NodeSubcommand {
    @Parameters(
        index = "0",
        paramLabel = "NAME",
        description = "The name of the array, or VOLUME@NAME for a snapshot.")
    private String name = "";

    @Override
    protected ExitCode run(Console console) throws IOException, InterruptedException {
      if (SnapshotName.isSnapshot(name)) {
        SnapshotName snapshot = parseArgument(() -> SnapshotName.parse(name));
        var request = new NodeRequest.Snapshot(snapshot.volume(), snapshot.name());
        console.print(SnapshotFormatter.detail(send(console, request)));
        return ExitCode.DONE;
      }
      ArrayDetail array = send(console, new NodeRequest.Detail(array(name)));
      CommandOutputReport.Builder report =
          CommandOutputReport.builder()
              .addAll(
                  ArrayStatusFormatter.detail(
                      array,
                      TargetStatusFormatter.lun(array.name(), targets()),
                      node().call(new NodeRequest.DiskNames())));
      PoolOverview pools = node().call(new NodeRequest.Pools());
      if (pools.volume(name).isPresent()) {
        report
            .addAll(PoolStatusFormatter.claim(name, pools))
            .addAll(SnapshotFormatter.summary(pools.snapshotsOf(name), console))
            .addAll(SnapshotFormatter.schedules(pools.scheduleOf(name).stream().toList()));
      }
      console.print(report.build());
      return ExitCode.DONE;
    }
  }

  @Command(name = "wait", description = "Wait until an array has finished syncing.")
  public static final class Wait extends ArraySubcommand {

    @Option(
        names = "--for",
        paramLabel = "idle|in-sync|checksums",
        defaultValue = "idle",
        description =
            "The condition to wait for. idle: no resync, rebuild, check or repair is"
                + " running. in-sync: the array is idle and no member is missing. checksums: the"
                + " array is idle and all data has checksums.")
    private String until;

    @Option(
        names = "--timeout",
        paramLabel = "TIME",
        description =
            "Fail after this time, such as 30s, 5m, 2h or 500ms. The default unit is seconds.")
    private String timeout;

    @Override
    protected ExitCode run(Console console) throws IOException, InterruptedException {
      String array = array();
      NodeRequest.Wait.Until state = until();
      OptionalLong millis =
          timeout == null
              ? OptionalLong.empty()
              : OptionalLong.of(parseDuration("--timeout", timeout).toMillis());
      return ArrayStatusFormatter.printOutcome(
          console, sendWithProgress(console, new NodeRequest.Wait(array, state, millis)), null);
    }

    private NodeRequest.Wait.Until until() {
      return switch (until) {
        case "idle" -> NodeRequest.Wait.Until.IDLE;
        case "in-sync" -> NodeRequest.Wait.Until.IN_SYNC;
        case "checksums" -> NodeRequest.Wait.Until.CHECKSUMS;
        default -> throw usage("--for must be idle, in-sync or checksums, not %s", until);
      };
    }
  }

  @Command(name = "sync", description = "Pause, resume or throttle a resync, rebuild or check.")
  public static final class Sync extends ArraySubcommand {

    @ArgGroup(multiplicity = "1", exclusive = false)
    private SyncOptions options;

    /**
     * The options that control background copying and checking. At least one of these options is
     * required.
     */
    private static final class SyncOptions {
      @Option(
          names = "--pause",
          description = "Pause all background copying and checking until --resume.")
      private boolean pause;

      @Option(names = "--resume", description = "Resume after --pause.")
      private boolean resume;

      @Option(names = "--cancel", description = "Cancel a running check or repair.")
      private boolean cancel;

      @Option(
          names = "--min",
          converter = SizeConverters.Rate.class,
          paramLabel = "RATE",
          description =
              "The minimum rate in bytes per second, maintained even while clients are active.")
      private ByteSize min;

      @Option(
          names = "--max",
          converter = SizeConverters.Rate.class,
          paramLabel = "RATE",
          description = "The maximum rate in bytes per second, or max for no limit.")
      private ByteSize max;

      @Option(
          names = "--remember",
          description =
              "Apply --min and --max on all nodes, and keep them after restarts. Otherwise, they apply on this node until the array stops.")
      private boolean remember;

      @Option(
          names = "--forget",
          description =
              "Remove the remembered limits, and return to the defaults: --min 10M --max max.")
      private boolean forget;
    }

    @Override
    protected ExitCode run(Console console) throws IOException, InterruptedException {
      if (options.pause && options.resume) {
        throw usage("--pause and --resume cannot be combined");
      }
      boolean hasLimits = options.min != null || options.max != null;
      if (options.forget && (hasLimits || options.remember)) {
        throw usage("--forget cannot be combined with --min, --max or --remember");
      }
      if (options.remember && (!hasLimits || options.pause)) {
        throw usage(
            "--remember keeps only the limits; use it with --min or --max, and without --pause");
      }
      if (options.min != null && options.min.isMax()) {
        throw usage("--min requires a numeric rate");
      }
      if (options.min != null && options.max != null && options.min.bytes() > options.max.bytes()) {
        throw usage("--min %s is more than --max %s", options.min, options.max);
      }
      var request =
          new NodeRequest.Sync(
              array(),
              options.pause,
              options.resume,
              options.cancel,
              options.min == null ? OptionalLong.empty() : OptionalLong.of(options.min.bytes()),
              options.max == null
                  ? OptionalLong.empty()
                  : OptionalLong.of(options.max.isMax() ? 0 : options.max.bytes()),
              options.remember,
              options.forget);
      return change(console, request, false, null);
    }
  }

  @Command(
      name = "stop",
      description = {
        "Stop an array.",
        "Its NBD clients are disconnected, and its disks are closed."
      })
  public static final class Stop extends ArraySubcommand {
    @Option(
        names = "--forget",
        description =
            "Reverse create --start or assemble --remember: stop the array on all nodes, and do"
                + " not start it automatically again. Its data is not changed. Each node that keeps"
                + " the array is named in a note.")
    private boolean forget;

    @Override
    protected ExitCode run(Console console) throws IOException, InterruptedException {
      String name = array();
      Optional<ClusterWideCheck.Result> others = Optional.empty();
      if (forget) {
        others = Optional.of(forget(console, name));
      } else {
        var _ = send(console, new NodeRequest.Stop(name));
      }
      AutostartNames autostart = node().call(new NodeRequest.Autostart());
      if (autostart.configured().contains(name)) {
        console.note(
            "%s starts again when the node restarts, because the node's configuration lists it",
            name);
      } else if (autostart.remembered().contains(name)) {
        console.note(
            "%1$s starts again when the node restarts; to stop it permanently on all nodes, run mirrorctl stop %1$s --forget",
            name);
      }
      CommandOutputReport.Builder report =
          CommandOutputReport.builder().data("name", name).data("stopped", true);
      others.ifPresent(result -> report.addAll(result.data()));
      boolean partial = others.filter(result -> !result.complete()).isPresent();
      console.print(report.line(name + (partial ? ": stopped on this node" : ": stopped")).build());
      return ExitCode.DONE;
    }

    private ClusterWideCheck.Result forget(Console console, String name)
        throws IOException, InterruptedException {
      boolean remembered = send(console, new NodeRequest.Autostart()).remembered().contains(name);
      ClusterWideCheck check = ClusterWideCheck.of(node(), name);
      var _ = send(console, new NodeRequest.Forget(name));
      return check.awaitStopped(console, remembered);
    }
  }
}

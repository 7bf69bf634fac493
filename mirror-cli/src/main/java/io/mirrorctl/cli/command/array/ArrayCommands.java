package io.mirrorctl.cli.command.array;

import io.mirrorctl.cli.command.iscsi.TargetReports;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.cli.output.Report;
import io.mirrorctl.node.answer.ByteSize;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.ArrayDetail;
import io.mirrorctl.node.daemon.NodeRequest;
import java.io.IOException;
import java.util.OptionalLong;
import picocli.CommandLine.ArgGroup;
import picocli.CommandLine.Command;
import picocli.CommandLine.Option;

/** The short commands about an array as a whole. */
public final class ArrayCommands {
  private ArrayCommands() {}

  @Command(name = "detail", description = "Show an array: its members, bitmap, and what is copied.")
  public static final class Detail extends ArraySubcommand {

    @Override
    protected ExitCode run(Console console) throws IOException, InterruptedException {
      ArrayDetail array = ask(console, new NodeRequest.Detail(array()));
      console.print(ArrayReport.detail(array, TargetReports.lun(array.name(), targets())));
      return ExitCode.DONE;
    }
  }

  @Command(name = "wait", description = "Wait until an array has nothing more to copy.")
  public static final class Wait extends ArraySubcommand {

    @Option(
        names = "--for",
        paramLabel = "idle|in-sync|checksums",
        defaultValue = "idle",
        description =
            "idle: nothing is copied or checked; in-sync: and no member is missing; checksums: idle, and all data have checksums.")
    private String until;

    @Option(
        names = "--timeout",
        paramLabel = "TIME",
        description = "Fail after this time: 30s, 5m, 2h, 500ms; without a unit it is seconds.")
    private String timeout;

    @Override
    protected ExitCode run(Console console) throws IOException, InterruptedException {
      String array = array();
      NodeRequest.Wait.Until state = until();
      OptionalLong millis =
          timeout == null
              ? OptionalLong.empty()
              : OptionalLong.of(time("--timeout", timeout).toMillis());
      return ArrayReport.outcome(
          console, follow(console, new NodeRequest.Wait(array, state, millis)), null);
    }

    private NodeRequest.Wait.Until until() {
      return switch (until) {
        case "idle" -> NodeRequest.Wait.Until.IDLE;
        case "in-sync" -> NodeRequest.Wait.Until.IN_SYNC;
        case "checksums" -> NodeRequest.Wait.Until.CHECKSUMS;
        default -> throw usage("--for takes idle, in-sync or checksums, not %s", until);
      };
    }
  }

  @Command(name = "sync", description = "Pause, resume or slow down copying and checking.")
  public static final class Sync extends ArraySubcommand {

    @ArgGroup(multiplicity = "1", exclusive = false)
    private Wish wish;

    /** At least one of them. */
    private static final class Wish {
      @Option(names = "--pause", description = "Copy and compare nothing until --resume.")
      private boolean pause;

      @Option(names = "--resume", description = "Go on.")
      private boolean resume;

      @Option(names = "--cancel", description = "Break a check or repair off.")
      private boolean cancel;

      @Option(
          names = "--min",
          paramLabel = "RATE",
          description = "Bytes a second to be kept up also beside clients.")
      private ByteSize min;

      @Option(
          names = "--max",
          paramLabel = "RATE",
          description = "Bytes a second never to be exceeded; max for no limit.")
      private ByteSize max;
    }

    @Override
    protected ExitCode run(Console console) throws IOException, InterruptedException {
      if (wish.pause && wish.resume) {
        throw usage("--pause and --resume contradict each other");
      }
      if (wish.min != null && wish.min.isMax()) {
        throw usage("--min wants a rate");
      }
      if (wish.min != null && wish.max != null && wish.min.bytes() > wish.max.bytes()) {
        throw usage("--min %s is more than --max %s", wish.min, wish.max);
      }
      var request =
          new NodeRequest.Sync(
              array(),
              wish.pause,
              wish.resume,
              wish.cancel,
              wish.min == null ? OptionalLong.empty() : OptionalLong.of(wish.min.bytes()),
              wish.max == null
                  ? OptionalLong.empty()
                  : OptionalLong.of(wish.max.isMax() ? 0 : wish.max.bytes()));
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

    @Override
    protected ExitCode run(Console console) throws IOException, InterruptedException {
      String name = array();
      var _ = ask(console, new NodeRequest.Stop(name));
      console.print(
          Report.builder()
              .data("name", name)
              .data("stopped", true)
              .line(name + ": stopped")
              .build());
      return ExitCode.DONE;
    }
  }
}

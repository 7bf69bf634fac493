package io.mirrorctl.cli.command.watch;

import com.google.common.base.Splitter;
import com.google.common.primitives.Ints;
import io.mirrorctl.cli.command.base.NodeSubcommand;
import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.CommandFailure;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.ClusterTraffic;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.control.NodeClient;
import io.mirrorctl.node.host.ExternalProgramRunner;
import java.io.IOException;
import java.io.PrintWriter;
import java.io.StringWriter;
import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import picocli.CommandLine.Command;
import picocli.CommandLine.Option;

/** The {@code top} command, which shows the load of each array and pool in the cluster. */
@Command(
    name = "top",
    description = {
      "Show the load of each volume and pool in the cluster.",
      "The command lists the requests, throughput and mean latency of all nodes, with the busiest"
          + " volume or array first. In a terminal, it updates the screen every 2 seconds until it"
          + " is interrupted. Otherwise, and with --json, it prints one report."
    })
public final class TopCommand extends NodeSubcommand {
  private static final Duration NODE_TIMEOUT = Duration.ofSeconds(10);
  private static final int DEFAULT_SCREEN_LINES = 24;

  /** Erases from the top, because some terminals would copy a cleared screen to their history. */
  private static final String CLEAR_SCREEN = "\033[H\033[J";

  private static final String WRAPPING_OFF = "\033[?7l";
  private static final String WRAPPING_ON = "\033[?7h";

  @Option(
      names = "--count",
      paramLabel = "N",
      description =
          "Print N reports one below the other, 2 seconds apart. With 0, continue until the"
              + " command is interrupted.")
  private Optional<Integer> count = Optional.empty();

  @Override
  protected ExitCode run(Console console) throws IOException, InterruptedException {
    int reports = count.orElse(1);
    if (reports < 0) {
      throw usage("--count must not be negative");
    }
    Env env = Env.system();
    if (count.isEmpty() && console.isHumanReadable() && hasScreen()) {
      return showLive(console, env);
    }
    for (long printed = 0; reports == 0 || printed < reports; printed++) {
      if (printed > 0) {
        env.sleep(ClusterTraffic.INTERVAL);
        if (console.isHumanReadable()) {
          console.out().println();
        }
      }
      console.print(report(env, Integer.MAX_VALUE));
      console.checkOutputWritten();
    }
    return ExitCode.DONE;
  }

  private static boolean hasScreen() {
    return Console.standardOutputIsTerminal()
        && !System.getenv().getOrDefault("TERM", "dumb").equals("dumb");
  }

  /** Redraws the screen forever. Only a failure of the first query ends the command. */
  private ExitCode showLive(Console console, Env env) throws IOException, InterruptedException {
    String screen = screen(console, env);
    while (true) {
      console.out().print(CLEAR_SCREEN + screen);
      console.checkOutputWritten(); // This also flushes the output.
      env.sleep(ClusterTraffic.INTERVAL);
      try {
        screen = screen(console, env);
      } catch (IOException e) {
        screen = CommandFailure.of(e).text() + "\nThe command keeps trying.\n";
      }
    }
  }

  /** Returns the screen as one text, so that Ctrl-C cannot leave the wrapping of lines off. */
  private String screen(Console console, Env env) throws IOException, InterruptedException {
    var text = new StringWriter();
    new Console(
            new PrintWriter(text),
            console.err(),
            console.format(),
            console.terminal(),
            console.colours())
        .print(report(env, screenLines()));
    return WRAPPING_OFF + text + WRAPPING_ON;
  }

  private static int screenLines() {
    try {
      String terminal = "/proc/%d/fd/1".formatted(ProcessHandle.current().pid());
      String size = ExternalProgramRunner.query("stty", "-F", terminal, "size").output();
      Integer lines = Ints.tryParse(Splitter.on(' ').splitToList(size).getFirst());
      return lines == null || lines == 0 ? DEFAULT_SCREEN_LINES : lines;
    } catch (IOException e) {
      return DEFAULT_SCREEN_LINES;
    }
  }

  private CommandOutputReport report(Env env, int maxLines)
      throws IOException, InterruptedException {
    NodeClient node = node();
    var query = new FutureTask<>(() -> node.call(new NodeRequest.Traffic()));
    env.io().execute(query);
    try {
      ClusterTraffic traffic = query.get(NODE_TIMEOUT.toMillis(), TimeUnit.MILLISECONDS);
      return TrafficFormatter.report(traffic, env.wallClock().instant(), maxLines);
    } catch (ExecutionException e) {
      throw e.getCause() instanceof IOException failure ? failure : new IOException(e.getCause());
    } catch (TimeoutException e) {
      throw new CommandException(
          ExitCode.FAILED,
          "the node at %s has not responded within %d seconds; check its log"
              .formatted(node.socket(), NODE_TIMEOUT.toSeconds()),
          e);
    } finally {
      query.cancel(true); // The interrupt closes the connection.
    }
  }
}

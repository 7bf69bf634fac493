package io.mirrorctl.cli.command.watch;

import com.google.common.base.Strings;
import com.google.common.collect.Comparators;
import io.mirrorctl.cli.command.base.HealthReportFormatter;
import io.mirrorctl.cli.command.base.NodeSubcommand;
import io.mirrorctl.cli.command.base.SpellingSuggester;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.core.block.SizeLimitedFileIo;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.answer.TerminalTextEscaper;
import io.mirrorctl.node.daemon.EventKind;
import io.mirrorctl.node.daemon.EventWireTexts;
import io.mirrorctl.node.daemon.NodeEvent;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.Severity;
import io.mirrorctl.node.daemon.control.NodeClient;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.HashSet;
import java.util.Iterator;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import org.jspecify.annotations.Nullable;
import picocli.CommandLine.Command;
import picocli.CommandLine.Option;

/**
 * The {@code monitor} command, which shows the current problems and then prints events as they
 * happen.
 */
@Command(
    name = "monitor",
    description = {
      "Show current problems, then events as they happen.",
      "The command runs until it is interrupted or the node stops."
    })
public final class MonitorCommand extends NodeSubcommand {
  private static final Duration RECONNECT_DELAY = Duration.ofSeconds(1);

  /** The line with which a script asks for alerts, so that the service suits old and new hooks. */
  private static final String ALERTS_MARKER = "# mirrorctl: alerts";

  @Option(
      names = "--event",
      paramLabel = "NAME",
      split = ",",
      completionCandidates = EventNames.class,
      description =
          "Show only events with this name. This option may be repeated. See mirrorctl"
              + " help events.")
  private Set<String> names = new LinkedHashSet<>();

  @Option(
      names = "--min-severity",
      paramLabel = "SEVERITY",
      description =
          "Show only events of this severity or higher: ${COMPLETION-CANDIDATES}. By"
              + " default, text output omits debug events.")
  private Optional<Severity> minSeverity;

  @Option(
      names = "--exec",
      paramLabel = "CMD",
      description = {
        "Run this shell command as CMD EVENT ARRAY DISK for each event, one at a time."
            + " The command receives the event as a line of JSON on standard input, and in the"
            + " variables MIRRORCTL_EVENT, _SEVERITY, _ARRAY, _DISK, _NODE, _ACTION, _TIME,"
            + " _MESSAGE and _STATE (true for a problem that already existed)."
            + " MIRRORCTL_SOCKET is the node's control socket. The command's output goes to"
            + " standard error. If the command fails, monitor reports the failure and"
            + " continues. Up to 1000 events are queued; further events are dropped and"
            + " counted in an events-lost event."
      })
  private Optional<String> exec;

  @Option(
      names = "--exec-timeout",
      paramLabel = "TIME",
      defaultValue = "60s",
      description =
          "Kill the --exec command after this time, such as 30s or 5m (default:"
              + " ${DEFAULT-VALUE}).")
  private String execTimeout;

  @Option(
      names = "--alerts",
      description =
          "Run the --exec command once for each incident instead of each event, on only one of"
              + " the hosts that have the same command. The events are alert-warning,"
              + " alert-critical and all-clear, and a command that fails is retried. The command also receives MIRRORCTL_HEADLINE, which is one line, and MIRRORCTL_REPORT, which has a paragraph for each problem. This option"
              + " implies --reconnect. A script that contains the line \""
              + ALERTS_MARKER
              + "\" gets alerts without this option, unless --event is given.")
  private boolean alerts;

  @Option(
      names = "--alert-delay",
      paramLabel = "TIME",
      defaultValue = "30s",
      description =
          "Send an alert when no further problem has appeared for this time, but at the latest"
              + " after twice this time. Send the all-clear when there has been no problem for"
              + " this time (default: ${DEFAULT-VALUE}).")
  private String alertDelay;

  @Option(
      names = "--reconnect",
      description =
          "Wait for the node if it is not running or stops. Problems that were already"
              + " reported are not repeated.")
  private boolean reconnect;

  /** The event names for shell completion. */
  static final class EventNames implements Iterable<String> {
    @Override
    public Iterator<String> iterator() {
      return NodeEvent.names().iterator();
    }
  }

  @Override
  protected ExitCode run(Console console) throws IOException, InterruptedException {
    checkNames();
    if (exec.isPresent()) {
      checkHook(exec.get());
    }
    Optional<EventHookRunner.Settings> settings =
        exec.map(command -> new EventHookRunner.Settings(command, parseExecTimeout()));
    Optional<AlertSender.Settings> alertSettings = alertSettings();
    NodeClient node = node();
    Env env = Env.system();
    try (EventHookRunner hookRunner =
            settings.isPresent()
                ? new EventHookRunner(settings.get(), node.socket(), console, env)
                : null;
        AlertSender alertSender =
            hookRunner != null && alertSettings.isPresent()
                ? new AlertSender(
                    alertSettings.get(),
                    node,
                    hookRunner,
                    sent -> print(console, sent),
                    console,
                    env)
                : null;
        var watchdog =
            new NodeWatchdog(
                node, event -> deliver(event, console, hookRunner, alertSender), env)) {
      var reportedProblems = new ReportedProblems();
      NodeClient.Progress<NodeEvent> listener =
          event -> {
            watchdog.onEvent(event);
            if (reportedProblems.isNew(event)) {
              deliver(event, console, hookRunner, alertSender);
            }
            // Check the output only if there is no hook, because a hook is useful even if no
            // process reads the output.
            if (hookRunner == null) {
              console.checkOutputWritten();
            }
          };
      watchdog.start();
      if (alertSender != null) {
        alertSender.start();
      }
      while (true) {
        try {
          env.ioWhenPossible(watchdog::check);
          listen(node, listener);
          return ExitCode.DONE;
        } catch (CommandException e) {
          watchdog.onDisconnected();
          if ((!reconnect && alertSender == null) || e.code() != ExitCode.NO_NODE) {
            throw e;
          }
          env.sleep(RECONNECT_DELAY);
        }
      }
    }
  }

  private void deliver(
      NodeEvent event,
      Console console,
      @Nullable EventHookRunner hookRunner,
      @Nullable AlertSender alertSender) {
    if (alertSender != null) {
      alertSender.submit(event);
    }
    if (!matchesFilter(event)) {
      return;
    }
    if (isShown(event, console)) {
      print(console, event);
    }
    if (hookRunner != null && alertSender == null) {
      hookRunner.submit(event);
    }
  }

  /** Returns the settings for alerts, or empty if the hook gets every event. */
  private Optional<AlertSender.Settings> alertSettings() {
    if (alerts && (exec.isEmpty() || !names.isEmpty())) {
      throw usage("--alerts needs --exec, and cannot be combined with --event");
    }
    Duration delay = parseDuration("--alert-delay", alertDelay);
    if (delay.isZero()) {
      throw usage("--alert-delay must be greater than 0");
    }
    Optional<String> script = exec.flatMap(MonitorCommand::readScript);
    boolean asksForAlerts =
        script.stream().flatMap(String::lines).map(String::strip).anyMatch(ALERTS_MARKER::equals);
    if (!alerts && !(asksForAlerts && names.isEmpty())) {
      return Optional.empty();
    }
    Severity severity = Comparators.max(minSeverity.orElse(Severity.WARNING), Severity.WARNING);
    String group =
        AlertSender.group(
            List.of(
                script.orElseGet(exec::orElseThrow),
                Strings.nullToEmpty(System.getenv("MAILTO")),
                severity.toString()));
    return Optional.of(new AlertSender.Settings(group, delay, parseExecTimeout(), severity));
  }

  /** Returns the content of a hook that is given as the path of a small file. */
  private static Optional<String> readScript(String command) {
    if (!command.matches("[\\w./@+-]*/[\\w./@+-]+")) {
      return Optional.empty();
    }
    try {
      return Optional.of(
          new String(SizeLimitedFileIo.read(Path.of(command)), StandardCharsets.ISO_8859_1));
    } catch (IOException _) {
      return Optional.empty();
    }
  }

  /** Rejects a hook that could never run. Only the shell can judge other forms of command. */
  private static void checkHook(String command) throws CommandException {
    if (!command.matches("/[\\w./@+-]+")) {
      return;
    }
    Path hook = Path.of(command);
    if (!Files.isRegularFile(hook)) {
      throw new CommandException(
          ExitCode.FAILED,
          "--exec %s: there is no such file, so no alert would be sent; create it".formatted(hook));
    }
    if (!Files.isExecutable(hook)) {
      throw new CommandException(
          ExitCode.FAILED,
          "--exec %1$s: the file is not executable, so no alert would be sent; run chmod +x %1$s"
              .formatted(hook));
    }
  }

  private void checkNames() {
    for (String name : names) {
      if (!NodeEvent.names().contains(name)) {
        throw usage(
            "unknown event %s%s",
            name,
            SpellingSuggester.suggest(name, NodeEvent.names())
                .map("; did you mean %s?"::formatted)
                .orElse(""));
      }
    }
  }

  private boolean matchesFilter(NodeEvent event) {
    return (names.isEmpty() || names.contains(event.event()))
        && event.severity().compareTo(minSeverity.orElse(Severity.DEBUG)) >= 0;
  }

  /** Returns whether an event is printed. Text output includes debug events only on request. */
  private boolean isShown(NodeEvent event, Console console) {
    return !console.isHumanReadable()
        || event.severity() != Severity.DEBUG
        || minSeverity.isPresent()
        || !names.isEmpty();
  }

  private static void listen(NodeClient node, NodeClient.Progress<NodeEvent> listener)
      throws IOException, InterruptedException {
    try {
      node.checkRelease();
      node.call(new NodeRequest.Monitor(true), NodeEvent.class, listener);
    } catch (NodeClient.NodeDisconnectedException e) {
      throw new CommandException(
          ExitCode.NO_NODE,
          "the node at %s has stopped; check its log if this was unexpected"
              .formatted(node.socket()),
          e);
    }
  }

  private Duration parseExecTimeout() {
    Duration time = parseDuration("--exec-timeout", execTimeout);
    if (time.isZero()) {
      throw usage("--exec-timeout must be greater than 0");
    }
    return time;
  }

  private static void print(Console console, NodeEvent event) {
    console
        .out()
        .println(
            !console.isHumanReadable()
                ? event.toJson()
                : console.colours()
                    ? HealthReportFormatter.outputSeverity(event.severity()).colorize(text(event))
                    : text(event));
    console.out().flush();
  }

  private static String text(NodeEvent event) {
    return TerminalTextEscaper.escape(
        "%s %s: %s"
            .formatted(
                event.time().replaceFirst("\\.[0-9]+Z$", "Z"), event.event(), event.sentence()));
  }

  /**
   * A record of the problems that have already been shown. The record prevents a problem from being
   * reported again after a reconnect.
   *
   * <p>Threading: not thread-safe.
   */
  static final class ReportedProblems {
    /**
     * The events that clear an array's list of reported problems. If a problem recurs afterwards,
     * it is reported again.
     */
    private static final Set<String> RESET_EVENTS =
        Set.of("member-in-sync", "member-removed", "array-stopped");

    private final Set<ProblemKey> reported = new HashSet<>();

    private record ProblemKey(String event, String array, String disk, String node, String code) {}

    /**
     * Returns the problem code if the event's name starts with {@code problem-}, and an empty
     * string otherwise.
     */
    private static String code(NodeEvent event) {
      return event.event().startsWith("problem-")
          ? EventWireTexts.problemCode(event).orElse("")
          : "";
    }

    /**
     * Returns whether an event has not been shown yet. A repeated event is suppressed only if it
     * describes a current state. An event that reports a change is always shown.
     */
    boolean isNew(NodeEvent event) {
      if (RESET_EVENTS.contains(event.event())) {
        reported.removeIf(problem -> problem.array().equals(event.array()));
      }
      if (EventKind.PROBLEM_RESOLVED.matches(event)) {
        reported.removeIf(
            problem -> problem.array().equals(event.array()) && problem.code().equals(code(event)));
      }
      boolean first =
          reported.add(
              new ProblemKey(
                  event.event(),
                  event.array(),
                  event.disk().orElse(""),
                  event.node().orElse(""),
                  code(event)));
      return first || !event.state();
    }
  }
}

package io.mirrorctl.it;

import static java.util.stream.Collectors.joining;
import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.base.Joiner;
import com.google.common.base.Ticker;
import io.mirrorctl.cli.output.ConsoleProgressBar;
import java.io.IOException;
import java.io.PrintWriter;
import java.io.StringWriter;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.ArrayList;
import java.util.List;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.assertj.core.api.SoftAssertions;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.io.CleanupMode;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/**
 * Runs the commands of the manual's examples, each example in one shell, and compares their output
 * with the page. In a console block, a line that begins with {@code $} is a command. Such a line in
 * a comment is also a command, and must print nothing. An output line {@code ...} stands for one or
 * more omitted lines. A comment that begins with {@code steps:} inserts a part of another page.
 */
@Tag("slow")
class ManualExamplesIT {
  private static final Path DOCUMENTS = Path.of("../docs");
  private static final Pattern HIDDEN = Pattern.compile("<!-- \\$ (.*) -->");
  private static final Pattern INSERTED =
      Pattern.compile("<!-- steps: (\\S+), from \"(.*)\" to \"(.*)\" -->");

  private static final long PROCESS = ProcessHandle.current().pid();

  /** Addresses whose ports neither another test nor another run of this one uses. */
  private static final String NET = "127.%d.%d.".formatted(200 + PROCESS / 256 % 50, PROCESS % 256);

  private static final String LOOPBACK_ADDRESS = NET + "100";

  /** The output that varies between runs. Only this output may differ from the document. */
  private static final Pattern VARIABLE_OUTPUT =
      Pattern.compile(
          "\\b[0-9a-f]{8}(:[0-9a-f]{8}){3}\\b" // UUIDs
              + "|(?m:^)\\d(?= +n\\d )" // node numbers, which depend on the order of joining
              + "|\\b\\d{4}-\\d\\d-\\d\\dT[0-9:.]+Z");

  /** Progress output, which only slow operations print. */
  private static final Pattern PROGRESS =
      Pattern.compile("^(?!mirrorctl: )[^:\n]+: \\d+0 %, .*\n", Pattern.MULTILINE);

  /** The shell reports a killed job during whichever command it runs when the job ends. */
  private static final String KILLED_JOB = "(?m)^\\S*typed\\.sh: line \\d+: +\\d+ Killed .*\n";

  @TempDir(cleanup = CleanupMode.ON_SUCCESS)
  Path directory;

  private record Step(String place, String command, String output) {}

  @ParameterizedTest
  @CsvSource({"'### The operating tutorial', '### Two iSCSI nodes'", "'### Two iSCSI nodes', ''"})
  void commandsPrintWhatThePageShows(String heading, String nextHeading) throws IOException {
    List<Step> steps = steps("manual-setup.md", heading, nextHeading);
    assertThat(steps).hasSizeGreaterThan(20);

    List<String> printed;
    try {
      printed = run(steps);
    } catch (AssertionError e) { // A step timed out while waiting.
      printLogs();
      throw e;
    }

    var all = new SoftAssertions();
    for (int i = 0; i < steps.size(); i++) {
      Step step = steps.get(i);
      all.assertThat(i < printed.size() ? normalize(printed.get(i)) : "it was not reached")
          .as("%s: $ %s", step.place, step.command)
          .matches(expectedOutput(step));
    }
    if (!all.wasSuccess()) {
      printLogs();
    }
    all.assertAll();
  }

  @ParameterizedTest
  @CsvSource({"resync, 10", "recovery by n2, 93", "compare of /disks/disk2, 100"})
  void progressIsIgnoredWhicheverNodeDoesTheWork(String task, int percent) {
    var printed = new StringWriter();
    try (var bar = new ConsoleProgressBar(new PrintWriter(printed), false, Ticker.systemTicker())) {
      bar.withoutDelay().update(task, percent, "26.4 MiB/s, 0 s left");
    }
    String results = "vol: clean, 2 of 2 members in sync\nmirrorctl: 90 %, and then an error\n";

    assertThat(printed.toString()).startsWith(task);
    assertThat(normalize(printed + results)).isEqualTo(results);
  }

  /** Returns a pattern for the step's output. Omitted lines must not be error messages. */
  private static String expectedOutput(Step step) {
    return normalize(step.output)
        .lines()
        .map(line -> line.equals("...") ? "(?:(?!mirrorctl: ).*\n)+" : Pattern.quote(line) + "\n")
        .collect(joining());
  }

  /** Returns the steps between two headings. An empty heading means the end of the page. */
  private static List<Step> steps(String page, String from, String to) throws IOException {
    List<String> lines = Files.readAllLines(DOCUMENTS.resolve(page));
    assertThat(lines).containsSubsequence(from, to);
    int end = to.isEmpty() ? lines.size() : lines.indexOf(to);
    var steps = new ArrayList<Step>();
    boolean console = false;
    for (int i = lines.indexOf(from); i < end; i++) {
      String line = lines.get(i);
      String place = page + ":" + (i + 1);
      Matcher inserted = INSERTED.matcher(line);
      Matcher hidden = HIDDEN.matcher(line);
      if (line.startsWith("```")) {
        console = line.equals("```console");
      } else if (inserted.matches()) {
        steps.addAll(steps(inserted.group(1), inserted.group(2), inserted.group(3)));
      } else if (hidden.matches()) {
        steps.add(new Step(place, hidden.group(1), ""));
      } else if (console && line.startsWith("$ ")) {
        steps.add(new Step(place, line.substring(2), ""));
      } else if (console) {
        Step step = steps.removeLast();
        steps.add(new Step(step.place, step.command, step.output + line + "\n"));
      }
    }
    return steps;
  }

  /** Returns the output of each command. Commands that were not reached are omitted. */
  private List<String> run(List<Step> steps) throws IOException {
    String text =
        runInShell(
            steps.stream()
                .map(step -> "echo '%s'\n%s\n".formatted(mark(step), step.command))
                .collect(joining()));

    var printed = new ArrayList<String>();
    int end = text.length();
    for (Step step : steps.reversed()) {
      int start = text.indexOf(mark(step) + "\n");
      if (start >= 0) {
        printed.addFirst(text.substring(start + mark(step).length() + 1, end));
        end = start;
      }
    }
    return printed;
  }

  /** Runs commands in a shell that has mirrorctl and an empty directory, and returns the output. */
  private String runInShell(String commands) throws IOException {
    Path programs = Files.createDirectory(directory.resolve("bin"));
    Path disks = Files.createDirectory(directory.resolve("disks"));
    Path mirrorctl = programs.resolve("mirrorctl");
    String java = Joiner.on("' '").join(Jvm.mirrorctl());
    Files.writeString(mirrorctl, "#!/bin/sh\nexec '%s' \"$@\"\n".formatted(java));
    Files.setPosixFilePermissions(mirrorctl, PosixFilePermissions.fromString("rwxr-xr-x"));
    String script =
        """
        exec 2>&1
        PATH=%s:$PATH
        trap '{ kill -CONT $(jobs -p); kill $(jobs -p); wait; } > /dev/null 2>&1' EXIT
        """
            .formatted(programs);
    Path file =
        Files.writeString(
            directory.resolve("typed.sh"),
            script + commands.replace("127.0.0.1", LOOPBACK_ADDRESS).replace("127.7.0.", NET));

    return Tool.of("bash", file)
        .directory(disks)
        .environment("XDG_STATE_HOME", directory.resolve("state"))
        .runUnchecked()
        .out()
        .replaceAll(KILLED_JOB, "")
        .replace(disks.toString(), "/disks")
        .replace(LOOPBACK_ADDRESS, "127.0.0.1")
        .replace(NET, "127.7.0.");
  }

  private static String mark(Step step) {
    return "--- " + step.place;
  }

  /**
   * Normalizes output that depends on timing. A rebuild may already have started when a command
   * runs, and its bits may still be set.
   */
  private static String normalize(String output) {
    return VARIABLE_OUTPUT
        .matcher(PROGRESS.matcher(output).replaceAll(""))
        .replaceAll("...")
        .replace(": recovering, ", ": degraded, ")
        .replace(": active, ", ": clean, ");
  }

  private void printLogs() throws IOException {
    try (var files = Files.newDirectoryStream(directory.resolve("disks"), "*.{log,out}")) {
      for (Path file : files) {
        System.out.printf("--- %s%n%s", file.getFileName(), Files.readString(file));
      }
    }
  }
}

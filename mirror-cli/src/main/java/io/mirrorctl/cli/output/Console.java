package io.mirrorctl.cli.output;

import com.google.errorprone.annotations.FormatMethod;
import com.google.errorprone.annotations.FormatString;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.CommandFailure;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.answer.TerminalTextEscaper;
import java.io.IOException;
import java.io.PrintWriter;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;

/**
 * The output streams of a command. Reports go to standard output, and everything else to standard
 * error.
 *
 * <p>Threading: thread-safe.
 *
 * @param format the format of the reports
 * @param terminal whether standard error is a terminal
 * @param colours whether standard output uses colours
 */
public record Console(
    PrintWriter out, PrintWriter err, ReportFormat format, boolean terminal, boolean colours) {
  private static final String PREFIX = "mirrorctl: ";

  /** Returns whether this process's standard error is a terminal. */
  public static boolean standardErrorIsTerminal() {
    return isTerminal(2);
  }

  /** Returns whether this process's standard output is a terminal. */
  public static boolean standardOutputIsTerminal() {
    return isTerminal(1);
  }

  /**
   * Returns whether standard output is a terminal that supports colours, and the user has not
   * disabled colours.
   */
  public static boolean standardOutputHasColours(Map<String, String> environment) {
    return environment.getOrDefault("NO_COLOR", "").isEmpty()
        && !environment.getOrDefault("TERM", "dumb").equals("dumb")
        && isTerminal(1);
  }

  private static boolean isTerminal(int descriptor) {
    try {
      String target = Files.readSymbolicLink(Path.of("/proc/self/fd/" + descriptor)).toString();
      return target.startsWith("/dev/pts/") || target.startsWith("/dev/tty");
    } catch (IOException e) {
      return false;
    }
  }

  /** Prints one report. */
  public void print(CommandOutputReport report) {
    print(List.of(report));
  }

  /**
   * Prints reports. In JSON, a single report is printed as an object, and several reports are
   * printed as an array.
   */
  public void print(List<CommandOutputReport> reports) {
    out.print(
        colours && isHumanReadable() ? TextRenderer.render(reports, true) : format.render(reports));
    out.flush();
  }

  /**
   * Checks that the printed output was written successfully.
   *
   * @throws CommandException if the pipe is closed or the disk is full
   */
  public void checkOutputWritten() throws CommandException {
    if (out.checkError()) {
      throw new CommandException(
          ExitCode.FAILED,
          "standard output cannot be written: the pipe is closed or the disk is full");
    }
  }

  /** Returns whether reports are printed in human-readable form. */
  public boolean isHumanReadable() {
    return format == ReportFormat.TEXT;
  }

  /**
   * Returns a progress display for a long operation. The caller must close the display when the
   * operation ends.
   */
  public ConsoleProgressBar progress(Env env) {
    return new ConsoleProgressBar(err, terminal, env.ticker());
  }

  /** Returns a progress display for work that is measured in bytes. */
  public ByteProgressDisplay progress(String task, long totalBytes, Env env) {
    return new ByteProgressDisplay(progress(env), task, totalBytes, env.ticker());
  }

  /** Prints a note, which is not part of the result, on standard error. */
  @FormatMethod
  public void note(@FormatString String text, Object... arguments) {
    err.println(PREFIX + "note: " + TerminalTextEscaper.escape(text.formatted(arguments)));
    err.flush();
  }

  /** Shows the user why the command failed. */
  public void printFailure(CommandFailure failure) {
    err.println(PREFIX + failure.text());
    err.flush();
  }
}

package io.mirrorctl.cli.output;

import com.google.errorprone.annotations.FormatMethod;
import com.google.errorprone.annotations.FormatString;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.answer.Failure;
import io.mirrorctl.node.answer.PlainText;
import java.io.IOException;
import java.io.PrintWriter;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;

/**
 * Where a command says what it has to say: reports on standard output, everything else on standard
 * error.
 *
 * <p>Threading: safe from any thread.
 *
 * @param format of the reports
 * @param terminal whether somebody watches standard error
 * @param colours whether standard output shows them
 */
public record Console(
    PrintWriter out, PrintWriter err, Format format, boolean terminal, boolean colours) {
  private static final String PREFIX = "mirrorctl: ";

  /** Whether this process's standard error is a terminal. */
  public static boolean standardErrorIsTerminal() {
    return isTerminal(2);
  }

  /** Whether standard output is a terminal that has colours, and nobody minds them. */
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
  public void print(Report report) {
    print(List.of(report));
  }

  /** Prints reports; as JSON one is an object, several are an array. */
  public void print(List<Report> reports) {
    out.print(
        colours && isForPeople() ? TextRenderer.render(reports, true) : format.render(reports));
    out.flush();
  }

  /**
   * Makes sure that what was printed has got out.
   *
   * @throws CommandException if nobody reads it any more, or the disk that takes it is full
   */
  public void checkOut() throws CommandException {
    if (out.checkError()) {
      throw new CommandException(
          ExitCode.FAILED,
          "standard output cannot be written: the pipe is closed or the disk is full");
    }
  }

  /** Whether reports are for people. */
  public boolean isForPeople() {
    return format == Format.TEXT;
  }

  /** Shows the user the progress of long work; close it when the work ends. */
  public Progress progress(Env env) {
    return new Progress(err, terminal, env.ticker());
  }

  /** The same for work that is measured in bytes. */
  public ByteProgress progress(String task, long totalBytes, Env env) {
    return new ByteProgress(progress(env), task, totalBytes, env.ticker());
  }

  /** Shows the user something that is not a result. */
  @FormatMethod
  public void note(@FormatString String text, Object... arguments) {
    err.println(PREFIX + "note: " + PlainText.of(text.formatted(arguments)));
    err.flush();
  }

  /** Shows the user why the command failed. */
  public void fail(Failure failure) {
    err.println(PREFIX + failure.text());
    err.flush();
  }
}

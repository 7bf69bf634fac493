package io.mirrorctl.cli.command.base;

import io.mirrorctl.cli.output.Console;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.CommandFailure;
import io.mirrorctl.node.answer.ExitCode;
import java.io.IOException;
import picocli.CommandLine.Option;

/**
 * The {@code --test} option of commands that check a state. Without it, they also exit with status
 * 1 if the check could not be performed, as in the first release.
 */
public final class TestOption {
  @Option(
      names = "--test",
      description =
          "Exit with status 1 only if a problem is found, and with status 3 or 5 if the"
              + " state cannot be determined.")
  private boolean given;

  /** The check that a command performs. */
  @FunctionalInterface
  public interface Check {
    ExitCode check(Console console) throws IOException, InterruptedException;
  }

  /** Returns whether the exit status must distinguish a problem from a failure to check. */
  public boolean isGiven() {
    return given;
  }

  /** Runs the check. If the option is given, a failure to check gets its own exit status. */
  public ExitCode run(Check look, Console console) throws IOException, InterruptedException {
    try {
      return look.check(console);
    } catch (IOException e) {
      CommandFailure failure = CommandFailure.of(e);
      if (!given || failure.code() != ExitCode.FAILED) {
        throw e;
      }
      throw new CommandException(ExitCode.UNKNOWN, failure.text(), e);
    }
  }
}

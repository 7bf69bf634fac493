package io.mirrorctl.cli.command.base;

import io.mirrorctl.cli.output.Console;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.CommandFailure;
import io.mirrorctl.node.answer.ExitCode;
import java.io.IOException;
import picocli.CommandLine.Option;

/**
 * The {@code --test} option of commands that check a state. Without {@code --test}, exit status 1
 * means either that the check found a problem or that the check could not be performed. This
 * ambiguous exit status matches the behavior of the first release of mirrorctl.
 */
public final class TestExitStatusOption {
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

  /**
   * Returns whether {@code --test} was given. With {@code --test}, the exit status distinguishes a
   * detected problem from a check that could not be performed.
   */
  public boolean isGiven() {
    return given;
  }

  /**
   * Runs the check. With {@code --test}, the exit status distinguishes "the check could not run"
   * from "the check found a problem".
   */
  public ExitCode run(Check check, Console console) throws IOException, InterruptedException {
    try {
      return check.check(console);
    } catch (IOException e) {
      CommandFailure failure = CommandFailure.of(e);
      if (!given || failure.code() != ExitCode.FAILED) {
        throw e;
      }
      throw new CommandException(ExitCode.UNKNOWN, failure.text(), e);
    }
  }
}

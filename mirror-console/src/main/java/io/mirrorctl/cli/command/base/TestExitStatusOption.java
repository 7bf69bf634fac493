package io.mirrorctl.cli.command.base;

import io.mirrorctl.cli.output.Console;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.CommandFailure;
import io.mirrorctl.node.answer.ExitCode;
import java.io.IOException;
import picocli.CommandLine.Option;

/**
 * The {@code --test} option of commands that check a state. Without {@code --test}, a checking
 * command exits with status 1 in two cases: the check found a problem, or the check could not be
 * performed. The first release of mirrorctl likewise exited with status 1 for both a problem and a
 * failed check.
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

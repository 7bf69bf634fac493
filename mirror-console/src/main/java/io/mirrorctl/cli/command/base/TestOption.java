package io.mirrorctl.cli.command.base;

import io.mirrorctl.cli.output.Console;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.answer.Failure;
import java.io.IOException;
import picocli.CommandLine.Option;

/**
 * Of commands that look how something is. Without it they end with 1 also when they could not look,
 * as in the first release.
 */
public final class TestOption {
  @Option(
      names = "--test",
      description =
          "Exit with status 1 only if a problem is found, and with status 3 or 5 if the"
              + " state cannot be determined.")
  private boolean given;

  /** The work of a command. */
  @FunctionalInterface
  public interface Look {
    ExitCode look(Console console) throws IOException, InterruptedException;
  }

  /** Whether the exit code has to distinguish a problem from a failure to check. */
  public boolean isGiven() {
    return given;
  }

  /** Looks; a failure to do so has its own exit code if that is wanted. */
  public ExitCode run(Look look, Console console) throws IOException, InterruptedException {
    try {
      return look.look(console);
    } catch (IOException e) {
      Failure failure = Failure.of(e);
      if (!given || failure.code() != ExitCode.FAILED) {
        throw e;
      }
      throw new CommandException(ExitCode.UNKNOWN, failure.text(), e);
    }
  }
}

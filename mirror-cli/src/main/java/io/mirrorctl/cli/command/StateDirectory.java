package io.mirrorctl.cli.command;

import static com.google.common.base.Strings.isNullOrEmpty;

import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import java.nio.file.Path;
import java.util.Map;

/** Where a process keeps what has to outlive it. */
final class StateDirectory {
  private StateDirectory() {}

  /**
   * The directory of this program, for this user.
   *
   * @throws CommandException if the user has no home, and has named no other place
   */
  static Path ours() throws CommandException {
    return state(System.getenv(), System.getProperty("user.name"), System.getProperty("user.home"))
        .resolve("mirrorctl");
  }

  static Path state(Map<String, String> environment, String user, String home)
      throws CommandException {
    String named = environment.get("XDG_STATE_HOME");
    if (!isNullOrEmpty(named)) {
      return Path.of(named);
    }
    if ("root".equals(user)) {
      return Path.of("/var/lib");
    }
    if (!Path.of(home).isAbsolute()) { // Java says "?" if it knows none
      throw new CommandException(
          ExitCode.USAGE,
          "there is no directory for the state that must outlive this process: this user has no home; set XDG_STATE_HOME to a directory that is kept, or set HOME");
    }
    return Path.of(home, ".local", "state");
  }
}

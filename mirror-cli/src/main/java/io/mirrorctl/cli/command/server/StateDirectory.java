package io.mirrorctl.cli.command.server;

import static com.google.common.base.Strings.isNullOrEmpty;

import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Map;
import java.util.stream.Stream;

/** Where a process keeps what has to outlive it. */
final class StateDirectory {
  private static final Path IN_HOME = Path.of(".local", "state");

  private StateDirectory() {}

  /**
   * The directory of this program, for this user.
   *
   * @throws CommandException if the user has no home, and has named no other place
   */
  static Path ours() throws CommandException {
    return inUse(
        state(System.getenv(), System.getProperty("user.name"), System.getProperty("user.home"))
            .resolve("mirrorctl"));
  }

  /** In container images of earlier releases this directory was the home, with the state in it. */
  static Path inUse(Path ours) {
    Path earlier = ours.resolve(IN_HOME).resolve("mirrorctl");
    boolean isUsed =
        Stream.of("nodes", "targets", "fences").map(ours::resolve).anyMatch(Files::exists);
    return Files.isDirectory(earlier) && !isUsed ? earlier : ours;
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
    Path state = Path.of(home).resolve(IN_HOME);
    // Java says "?" if it knows no home, and earlier releases made a directory of that name
    if (!state.isAbsolute() && !Files.isDirectory(state.resolve("mirrorctl"))) {
      throw new CommandException(
          ExitCode.USAGE,
          "there is no directory for the state that must outlive this process: this user has no home; set XDG_STATE_HOME to a directory that is kept, or set HOME");
    }
    return state;
  }
}

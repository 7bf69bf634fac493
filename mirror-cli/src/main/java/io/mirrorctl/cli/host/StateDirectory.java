package io.mirrorctl.cli.host;

import io.mirrorctl.core.env.StateHome;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Map;
import java.util.stream.Stream;

/** Locates the directory in which a process stores its persistent state. */
public final class StateDirectory {
  private static final Path HOME_SUBDIRECTORY = Path.of(".local", "state");

  private StateDirectory() {}

  /** Returns the state directory that the services of a host use. */
  public static Path forServices(HostSystem host) throws CommandException {
    return host.runsSystemd() ? inUse(host.path(HostSystem.STATE_DIRECTORY)) : forCurrentUser();
  }

  /**
   * Returns the state directory of this program for the current user.
   *
   * @throws CommandException if the user has no home directory and has not specified another
   *     location
   */
  public static Path forCurrentUser() throws CommandException {
    return inUse(
        stateHome(System.getenv(), System.getProperty("user.name"), System.getProperty("user.home"))
            .resolve("mirrorctl"));
  }

  /**
   * Returns the state directory that is actually in use. This is normally {@code standard}.
   * However, container images of earlier releases used {@code standard} as their home directory,
   * and therefore stored their state in the subdirectory {@code .local/state/mirrorctl}. That
   * subdirectory is returned if it exists and {@code standard} holds no state.
   */
  static Path inUse(Path standard) {
    Path legacy = standard.resolve(HOME_SUBDIRECTORY).resolve("mirrorctl");
    boolean isUsed =
        Stream.of("nodes", "targets", "fences").map(standard::resolve).anyMatch(Files::exists);
    return Files.isDirectory(legacy) && !isUsed ? legacy : standard;
  }

  static Path stateHome(Map<String, String> environment, String user, String home)
      throws CommandException {
    return StateHome.of(environment, user, home)
        .orElseThrow(() ->
            new CommandException(
                ExitCode.USAGE,
                "there is no directory for persistent state: this user has no home directory;"
                    + " set XDG_STATE_HOME to a persistent directory, or set HOME"));
  }
}

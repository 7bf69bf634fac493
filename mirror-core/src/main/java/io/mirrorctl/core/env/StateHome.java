package io.mirrorctl.core.env;

import static com.google.common.base.Strings.isNullOrEmpty;

import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Map;
import java.util.Optional;

/** Locates the directory in which a user's programs store their persistent state. */
public final class StateHome {
  private StateHome() {}

  /** Returns the directory of the current user, or empty if that user has none. */
  public static Optional<Path> ofCurrentUser() {
    return of(System.getenv(), System.getProperty("user.name"), System.getProperty("user.home"));
  }

  /** Returns the directory of a user who has the given environment and home directory. */
  public static Optional<Path> of(Map<String, String> environment, String user, String home) {
    String named = environment.get("XDG_STATE_HOME");
    if (!isNullOrEmpty(named)) {
      return Optional.of(Path.of(named));
    }
    if ("root".equals(user)) {
      return Optional.of(Path.of("/var/lib"));
    }
    // Java reports "?" if the home directory is unknown, and earlier releases created a directory
    // of that name.
    return Optional.of(Path.of(home, ".local", "state"))
        .filter(state -> state.isAbsolute() || Files.isDirectory(state.resolve("mirrorctl")));
  }
}

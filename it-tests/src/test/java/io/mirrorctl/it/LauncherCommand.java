package io.mirrorctl.it;

import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.stream.Stream;

/** Runs {@code mirrorctl} as users do: through the launcher, in a separate process. */
final class LauncherCommand {
  private static final Path LAUNCHER =
      Path.of("../mirror-cli/bin/mirrorctl").toAbsolutePath().normalize();
  private static final Duration TIMEOUT_WITH_BUILD = Duration.ofMinutes(10);

  private LauncherCommand() {}

  /** Returns an invocation of the command that has not been started yet. */
  static Tool of(Object... arguments) {
    return Tool.of(command(arguments)).limit(TIMEOUT_WITH_BUILD);
  }

  /** Returns the command line for such an invocation. */
  static List<String> command(Object... arguments) {
    return Stream.concat(Stream.of(LAUNCHER), Stream.of(arguments)).map(Object::toString).toList();
  }
}

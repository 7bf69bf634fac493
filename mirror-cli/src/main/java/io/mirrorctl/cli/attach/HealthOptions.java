package io.mirrorctl.cli.attach;

import static com.google.common.base.Preconditions.checkArgument;

import com.google.common.base.CharMatcher;
import io.mirrorctl.cli.command.base.DurationOptionParser;
import io.mirrorctl.nbd.failover.FailoverSettings.Health;
import java.time.Duration;
import java.util.Optional;
import picocli.CommandLine.Option;

/** The options that set the health command of an array with failover. */
final class HealthOptions {
  private static final int MAX_CHARS = 1000;
  private static final Duration MIN_TIMEOUT = Duration.ofSeconds(5);
  private static final Duration MAX_TIMEOUT = Duration.ofHours(24);

  @Option(
      names = "--health",
      paramLabel = "COMMAND",
      description =
          "A shell command that succeeds while the services of a failover work, or none. The"
              + " holder runs it every 10 seconds as the user nobody.")
  private Optional<String> command = Optional.empty();

  @Option(
      names = "--health-timeout",
      paramLabel = "TIME",
      description =
          "Count the services as failed when the health command has not succeeded for this long."
              + " The time during which the array is busy does not count. Default: 60s.")
  private Optional<String> timeout = Optional.empty();

  boolean isGiven() {
    return command.isPresent() || timeout.isPresent();
  }

  /**
   * Returns the health command after these options have changed it.
   *
   * @throws IllegalArgumentException if they are invalid
   */
  Optional<Health> applyTo(Optional<Health> current) {
    Optional<String> text =
        command.or(() -> current.map(Health::command)).filter(one -> !one.equals("none"));
    checkArgument(text.isPresent() || timeout.isEmpty(), "--health-timeout requires --health");
    checkArgument(
        text.stream()
            .allMatch(one ->
                !one.isBlank()
                    && one.length() <= MAX_CHARS
                    && CharMatcher.javaIsoControl().matchesNoneOf(one)),
        "--health requires one line of at most %s characters; put a longer command into a script",
        MAX_CHARS);
    Duration limit =
        timeout
            .map(one -> DurationOptionParser.parse("--health-timeout", one))
            .or(() -> current.map(Health::timeout))
            .orElse(Health.DEFAULT_TIMEOUT);
    checkArgument(
        limit.compareTo(MIN_TIMEOUT) >= 0 && limit.compareTo(MAX_TIMEOUT) <= 0,
        "--health-timeout must be between 5s and 24h");
    return text.map(one -> new Health(one, Duration.ofSeconds(limit.toSeconds())));
  }
}

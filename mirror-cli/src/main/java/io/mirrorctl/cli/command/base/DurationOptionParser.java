package io.mirrorctl.cli.command.base;

import java.time.Duration;
import java.util.Locale;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * A parser for durations on the command line, such as {@code 30s}, {@code 5m}, {@code 2h} and
 * {@code 500ms}.
 */
public final class DurationOptionParser {
  private static final Pattern TIME = Pattern.compile("([0-9]{1,9})(ms|s|m|h)?");

  private DurationOptionParser() {}

  /**
   * Parses a duration. A number without a unit means seconds.
   *
   * @param option the name of the option, for the error message
   * @throws IllegalArgumentException if the text is not a valid duration
   */
  public static Duration parse(String option, String text) {
    Matcher time = TIME.matcher(text.toLowerCase(Locale.ROOT));
    if (!time.matches()) {
      throw new IllegalArgumentException(
          "%s requires a duration such as 30s, 5m, 2h or 500ms, not %s".formatted(option, text));
    }
    long number = Long.parseLong(time.group(1));
    return switch (time.group(2)) {
      case "ms" -> Duration.ofMillis(number);
      case "m" -> Duration.ofMinutes(number);
      case "h" -> Duration.ofHours(number);
      case null, default -> Duration.ofSeconds(number);
    };
  }
}

package io.mirrorctl.cli.host;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.NoSuchFileException;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * Finds the lines of a service's {@code EnvironmentFile} that systemd drops. A service that started
 * without such a line might lack a restriction, such as {@code --allow}. The syntax is described in
 * {@code systemd.exec(5)}.
 */
public final class EnvironmentFileChecker {
  /** The variable in which a unit names its file. */
  public static final String VARIABLE = "MIRRORCTL_ENVIRONMENT_FILE";

  /** The ways in which a setting gets lost. */
  enum Fault {
    NO_ASSIGNMENT(
        "systemd ignores this line, because it is not of the form NAME=VALUE; remove any \"export\","
            + " close all quotes, and end the previous line with a backslash if this one continues it"),
    REPEATED("this line discards an earlier value of the same variable; merge the two lines"),
    CONTINUED_COMMENT(
        "this comment ends with a backslash, so systemd may ignore the next line; remove the backslash"),
    ENCODING("systemd cannot read this line; save the file as UTF-8 without a byte order mark");

    private final String text;

    Fault(String text) {
      this.text = text;
    }
  }

  /** A fault and its line, counted from 1. */
  record Finding(Fault fault, long line) {}

  /** Matches white space, a comment or an assignment. Quotes count only at the start of a value. */
  private static final Pattern ELEMENT =
      Pattern.compile(
          """
          \\s++ | (?<comment>[\\#;][^\\n\\r]*+) | (?<name>[A-Za-z_]\\w*+) \\h*+ =
            (?: \\h*+ (?: '[^']*+' | "(?:[^"\\\\]++|\\\\.)*+" ) )*+
            \\h*+ (?!['"]) (?:[^\\\\\\n\\r]++|\\\\.?)*+
          """,
          Pattern.COMMENTS | Pattern.DOTALL);

  private static final Set<String> EMPTY_VALUES = Set.of("", "''", "\"\"");
  private static final Pattern SETTING_ON_NEXT_LINE = Pattern.compile("\\n\\h*+[^#;\\s]");
  private static final Pattern UNREADABLE = Pattern.compile("[\\x00\\uFEFF\\uFFFD]");

  private EnvironmentFileChecker() {}

  /** Returns the error message for a faulty file. A missing file has no faults. */
  public static Optional<String> check(Path file) {
    try {
      return firstFinding(new String(Files.readAllBytes(file), UTF_8))
          .map(found -> "%s, line %d: %s".formatted(file, found.line(), found.fault().text));
    } catch (NoSuchFileException e) {
      return Optional.empty();
    } catch (IOException e) {
      // systemd reads the file as root, whereas a drop-in may run the service as another user.
      System.err.printf("mirrorctl: note: %s was not checked for ignored lines: %s%n", file, e);
      return Optional.empty();
    }
  }

  static Optional<Finding> firstFinding(String text) {
    Map<String, String> values = new HashMap<>();
    Matcher element = ELEMENT.matcher(text);
    for (int start = 0; start < text.length(); start = element.end()) {
      if (!element.region(start, text.length()).lookingAt()) {
        boolean unreadable = UNREADABLE.matcher(text).region(start, start + 1).find();
        return finding(unreadable ? Fault.ENCODING : Fault.NO_ASSIGNMENT, text, start);
      }
      String name = element.group("name");
      if (name != null && UNREADABLE.matcher(element.group()).find()) {
        return finding(Fault.ENCODING, text, start);
      }
      if (name != null) {
        String value = element.group().substring(element.group().indexOf('=') + 1).strip();
        String earlier = values.put(name, value);
        if (earlier != null && !EMPTY_VALUES.contains(earlier) && !earlier.equals(value)) {
          return finding(Fault.REPEATED, text, start);
        }
      }
      if (element.group("comment") != null
          && element.group().endsWith("\\")
          && SETTING_ON_NEXT_LINE.matcher(text).region(element.end(), text.length()).lookingAt()) {
        return finding(Fault.CONTINUED_COMMENT, text, start);
      }
    }
    return Optional.empty();
  }

  private static Optional<Finding> finding(Fault fault, String text, int offset) {
    return Optional.of(
        new Finding(fault, 1 + text.chars().limit(offset).filter(c -> c == '\n').count()));
  }
}

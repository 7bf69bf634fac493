package io.mirrorctl.cli.host;

import static com.google.common.base.Preconditions.checkArgument;
import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.stream.Collectors.joining;

import java.nio.file.Path;
import java.util.HexFormat;
import java.util.List;

/** An encoder that escapes text for systemd, so that no character has a special meaning. */
public final class SystemdUnitEscaper {
  /**
   * The maximum length of a unit name. The general limit is 255 characters, but four are reserved
   * for the suffix ".new". The unit file has this suffix while it is being written.
   */
  private static final int MAX_UNIT_NAME = 251;

  private SystemdUnitEscaper() {}

  /**
   * Formats a variable as a line of an environment file. The systemd unit uses the value as a
   * single argument.
   */
  public static String variable(String name, String value) {
    return name + "=" + quote(singleLine(value)) + "\n";
  }

  /**
   * Formats a variable as a line of an environment file. The systemd unit splits the value into
   * arguments.
   */
  public static String arguments(String name, List<String> arguments) {
    return variable(name, arguments.stream().map(SystemdUnitEscaper::quote).collect(joining(" ")));
  }

  private static String quote(String text) {
    return text.matches("[\\w/.:=,@+-]+")
        ? text
        : '"' + text.replaceAll("[\\\\\"]", "\\\\$0") + '"';
  }

  /** Escapes a value for a systemd setting that is not split into words. */
  public static String value(String text) {
    checkArgument(
        text.equals(text.strip()) && !text.endsWith("\\"),
        "systemd cannot represent \"%s\", because of its first or last character",
        text);
    return singleLine(text).replace("%", "%%");
  }

  private static String singleLine(String text) {
    checkArgument(
        text.chars().noneMatch(Character::isISOControl),
        "systemd cannot represent a path or option that contains a control character");
    return text;
  }

  /** Returns the name of a directory's mount unit, as {@code systemd-escape --path} computes it. */
  public static String mountUnit(Path directory) {
    var name = new StringBuilder();
    for (byte octet : directory.toString().substring(1).getBytes(UTF_8)) {
      boolean plain =
          (octet > 0 && Character.isLetterOrDigit(octet))
              || octet == ':'
              || octet == '_'
              || (octet == '.' && !name.isEmpty());
      name.append(
          octet == '/'
              ? "-"
              : plain ? Character.toString(octet) : "\\x" + HexFormat.of().toHexDigits(octet));
    }
    String unit = name + ".mount";
    checkArgument(
        unit.length() <= MAX_UNIT_NAME,
        "%s is too long for the name of a systemd unit; choose a shorter path",
        directory);
    return unit;
  }
}

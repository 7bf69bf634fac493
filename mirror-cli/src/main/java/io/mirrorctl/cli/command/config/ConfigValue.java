package io.mirrorctl.cli.command.config;

import com.google.common.collect.ImmutableList;
import com.google.common.collect.ImmutableMap;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import java.nio.file.Path;
import java.util.Optional;
import java.util.function.Function;

/** A value in a configuration file, together with its location in the file. */
public sealed interface ConfigValue {

  /**
   * A location in a configuration file.
   *
   * @param line the line number, starting at 1
   */
  record Location(Path file, int line) {
    /** Returns a usage error for this location. */
    CommandException error(String problem) {
      return new CommandException(ExitCode.USAGE, this + ": " + problem);
    }

    @Override
    public String toString() {
      return "%s line %d".formatted(file, line);
    }
  }

  Location location();

  /** Returns a usage error that describes a problem with this value of the given key. */
  default CommandException error(String key, String problem) {
    return location().error(key + ": " + problem);
  }

  /** Returns a usage error stating that this value does not have the type that the key requires. */
  default CommandException unexpected(String key, String expected) {
    return error(key, "is %s, but must be %s".formatted(kind(), expected));
  }

  /** Returns this value as a scalar. Throws a usage error if the value is not a scalar. */
  default Scalar asScalar(String key) throws CommandException {
    if (this instanceof Scalar scalar) {
      return scalar;
    }
    throw unexpected(key, "a single value");
  }

  /**
   * Parses the text of this scalar value.
   *
   * @param parser throws an {@link IllegalArgumentException} that describes the problem if the text
   *     is invalid
   */
  default <T> T parse(String key, Function<String, T> parser) throws CommandException {
    try {
      return parser.apply(asScalar(key).text());
    } catch (IllegalArgumentException e) {
      throw error(key, e.getMessage());
    }
  }

  /** Returns this value as a boolean. Throws a usage error if the value is not a boolean. */
  default boolean requireBoolean(String key) throws CommandException {
    Scalar scalar = asScalar(key);
    return scalar
        .asBoolean()
        .orElseThrow(() -> error(key, "is %s, but must be true or false".formatted(scalar.text())));
  }

  /** Returns a description of this value's type, for error messages. */
  default String kind() {
    return switch (this) {
      case Scalar _ -> "a single value";
      case Sequence _ -> "a list";
      case Mapping _ -> "a set of keys";
      case Empty _ -> "empty";
    };
  }

  /** A scalar value (a string, a number, {@code true} or {@code false}) as it was written. */
  record Scalar(Location location, String text) implements ConfigValue {
    /**
     * Returns the boolean that the text represents, or empty if no version of YAML treats the text
     * as a boolean.
     */
    Optional<Boolean> asBoolean() {
      return switch (text) {
        case "true", "True", "TRUE", "yes", "Yes", "YES", "on", "On", "ON" -> Optional.of(true);
        case "false", "False", "FALSE", "no", "No", "NO", "off", "Off", "OFF" -> Optional.of(false);
        default -> Optional.empty();
      };
    }
  }

  /** A list. */
  record Sequence(Location location, ImmutableList<ConfigValue> values) implements ConfigValue {}

  /** A mapping from keys to values, in file order. */
  record Mapping(Location location, ImmutableMap<String, ConfigValue> values)
      implements ConfigValue {}

  /** A key without a value. */
  record Empty(Location location) implements ConfigValue {}
}

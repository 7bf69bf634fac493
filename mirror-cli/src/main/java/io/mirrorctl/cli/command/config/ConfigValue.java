package io.mirrorctl.cli.command.config;

import com.google.common.collect.ImmutableList;
import com.google.common.collect.ImmutableMap;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import java.nio.file.Path;
import java.util.Optional;
import java.util.function.Function;

/** What stands in a configuration file, with its place there. */
public sealed interface ConfigValue {

  /**
   * A line of a file.
   *
   * @param line counted from 1
   */
  record Place(Path file, int line) {
    /** What is wrong there. */
    CommandException wrong(String what) {
      return new CommandException(ExitCode.USAGE, this + ": " + what);
    }

    @Override
    public String toString() {
      return "%s line %d".formatted(file, line);
    }
  }

  Place place();

  /** What is wrong with it as the value of a key. */
  default CommandException wrong(String key, String what) {
    return place().wrong(key + ": " + what);
  }

  /** It is not of the kind that the key takes. */
  default CommandException unexpected(String key, String expected) {
    return wrong(key, "is %s, expected is %s".formatted(kind(), expected));
  }

  /** The single value that it has to be. */
  default Word word(String key) throws CommandException {
    if (this instanceof Word word) {
      return word;
    }
    throw unexpected(key, "a single value");
  }

  /**
   * What its text says.
   *
   * @param parser throws {@link IllegalArgumentException} with what is wrong
   */
  default <T> T parse(String key, Function<String, T> parser) throws CommandException {
    try {
      return parser.apply(word(key).text());
    } catch (IllegalArgumentException e) {
      throw wrong(key, e.getMessage());
    }
  }

  /** The switch that it has to be. */
  default boolean flag(String key) throws CommandException {
    Word word = word(key);
    return word.truth()
        .orElseThrow(() -> wrong(key, "is %s, expected is true or false".formatted(word.text())));
  }

  /** What it is, for messages. */
  default String kind() {
    return switch (this) {
      case Word _ -> "a single value";
      case Items _ -> "a list";
      case Table _ -> "a set of keys";
      case Nothing _ -> "empty";
    };
  }

  /** A text, a number, {@code true} or {@code false}, as it was written. */
  record Word(Place place, String text) implements ConfigValue {
    /** What it says as a switch, in any spelling that some release of YAML has for that. */
    Optional<Boolean> truth() {
      return switch (text) {
        case "true", "True", "TRUE", "yes", "Yes", "YES", "on", "On", "ON" -> Optional.of(true);
        case "false", "False", "FALSE", "no", "No", "NO", "off", "Off", "OFF" -> Optional.of(false);
        default -> Optional.empty();
      };
    }
  }

  /** A list. */
  record Items(Place place, ImmutableList<ConfigValue> values) implements ConfigValue {}

  /** Keys with their values, in the order of the file. */
  record Table(Place place, ImmutableMap<String, ConfigValue> values) implements ConfigValue {}

  /** A key without a value. */
  record Nothing(Place place) implements ConfigValue {}
}

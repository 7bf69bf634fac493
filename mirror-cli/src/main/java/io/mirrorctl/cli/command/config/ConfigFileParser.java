package io.mirrorctl.cli.command.config;

import com.google.common.collect.ImmutableList;
import com.google.common.collect.ImmutableMap;
import io.mirrorctl.core.block.SizeLimitedFileIo;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.CommandFailure;
import io.mirrorctl.node.answer.ExitCode;
import java.io.IOException;
import java.nio.charset.CharacterCodingException;
import java.nio.file.FileSystemException;
import java.nio.file.Path;
import java.util.HashSet;
import java.util.Set;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import tools.jackson.core.JacksonException;
import tools.jackson.core.JsonToken;
import tools.jackson.core.ObjectReadContext;
import tools.jackson.core.StreamReadConstraints;
import tools.jackson.dataformat.yaml.YAMLFactory;
import tools.jackson.dataformat.yaml.YAMLParser;

/**
 * Parses a configuration file. The file uses a subset of YAML: mappings, lists and scalar values.
 */
final class ConfigFileParser {
  private static final int MAX_DEPTH = 8;

  private static final Pattern ERROR_LOCATION = Pattern.compile("line ([0-9]{1,9}), column");
  private static final YAMLFactory YAML =
      YAMLFactory.builder()
          .streamReadConstraints(StreamReadConstraints.builder().maxNestingDepth(MAX_DEPTH).build())
          .build();

  private final Path file;
  private final YAMLParser parser;

  private ConfigFileParser(Path file, YAMLParser parser) {
    this.file = file;
    this.parser = parser;
  }

  /**
   * Reads the top-level mapping of the file.
   *
   * @throws CommandException if the file does not contain a valid mapping; the message names the
   *     file and the line
   */
  static ConfigValue.Mapping read(Path file) throws IOException {
    try (YAMLParser parser =
        (YAMLParser) YAML.createParser(ObjectReadContext.empty(), text(file))) {
      return new ConfigFileParser(file, parser).parseDocument();
    } catch (JacksonException e) {
      throw new CommandException(
          ExitCode.USAGE, "%s line %d: invalid YAML: %s".formatted(file, line(e), problem(e)), e);
    }
  }

  private static String text(Path file) throws IOException {
    try {
      return SizeLimitedFileIo.readText(file);
    } catch (CharacterCodingException e) {
      throw new CommandException(ExitCode.USAGE, file + ": is not UTF-8 text; save it as UTF-8", e);
    } catch (FileSystemException e) {
      throw new CommandException(
          ExitCode.FAILED,
          "configuration file %s; check its path".formatted(CommandFailure.of(e).text()),
          e);
    } catch (IOException e) {
      throw new CommandException(
          ExitCode.USAGE, "%s is not a configuration file: %s".formatted(file, e.getMessage()), e);
    }
  }

  /**
   * Returns the number of the line that caused the parse error. That line can differ from the line
   * at which the parser stopped.
   */
  private static int line(JacksonException e) {
    Matcher location = ERROR_LOCATION.matcher(e.getOriginalMessage());
    if (location.find()) {
      return Integer.parseInt(location.group(1));
    }
    return e.getLocation() == null ? 1 : Math.max(1, e.getLocation().getLineNr());
  }

  /**
   * Returns the last unindented line of the parser's message. The unindented lines before it
   * describe the context of the error, and the indented lines give its location.
   */
  private static String problem(JacksonException e) {
    return e.getOriginalMessage()
        .lines()
        .filter(line -> !line.isEmpty() && !Character.isWhitespace(line.charAt(0)))
        .reduce((_, last) -> last)
        .orElse("it cannot be read");
  }

  private ConfigValue.Mapping parseDocument() throws CommandException {
    if (parser.nextToken() == null) {
      return new ConfigValue.Mapping(new ConfigValue.Location(file, 1), ImmutableMap.of());
    }
    ConfigValue root = value("the file");
    if (!(root instanceof ConfigValue.Mapping table)) {
      throw root.location()
          .error(
              "lines of the form KEY: VALUE are expected, with an ordinary space after"
                  + " the colon");
    }
    if (parser.nextToken() != null) {
      throw currentLocation()
          .error("a second document begins here; the file must contain only one YAML document");
    }
    return table;
  }

  private ConfigValue value(String key) throws CommandException {
    ConfigValue.Location location = currentLocation();
    if (parser.isCurrentAlias()) {
      throw location.error(
          key
              + ": YAML anchors and aliases are not supported; write the value out, or"
              + " quote it if it begins with *");
    }
    return switch (parser.currentToken()) {
      case START_OBJECT -> table(location);
      case START_ARRAY -> {
        var items = ImmutableList.<ConfigValue>builder();
        while (parser.nextToken() != JsonToken.END_ARRAY) {
          items.add(value(key));
        }
        yield new ConfigValue.Sequence(location, items.build());
      }
      case VALUE_NULL -> new ConfigValue.Empty(location);
      case VALUE_STRING, VALUE_NUMBER_INT, VALUE_NUMBER_FLOAT, VALUE_TRUE, VALUE_FALSE ->
          new ConfigValue.Scalar(location, parser.getString());
      default -> throw location.error(key + ": text, a number, true or false is expected");
    };
  }

  private ConfigValue.Mapping table(ConfigValue.Location location) throws CommandException {
    var values = ImmutableMap.<String, ConfigValue>builder();
    Set<String> keys = new HashSet<>();
    while (parser.nextToken() != JsonToken.END_OBJECT) {
      String key = parser.currentName();
      if (!keys.add(key)) {
        throw currentLocation().error(key + ": appears more than once; remove the duplicate");
      }
      parser.nextToken();
      values.put(key, value(key));
    }
    return new ConfigValue.Mapping(location, values.buildOrThrow());
  }

  private ConfigValue.Location currentLocation() {
    return new ConfigValue.Location(file, parser.currentTokenLocation().getLineNr());
  }
}

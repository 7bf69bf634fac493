package io.mirrorctl.cli.command.config;

import static java.util.stream.Collectors.joining;

import com.google.common.collect.ImmutableList;
import com.google.common.collect.ImmutableSet;
import io.mirrorctl.cli.command.base.SpellingSuggester;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.daemon.PoolConfig;
import io.mirrorctl.node.daemon.ScanConfig;
import io.mirrorctl.node.daemon.WantedArray;
import io.mirrorctl.node.daemon.disks.MemberDiskScanner;
import io.mirrorctl.node.targets.WantedTarget;
import java.io.IOException;
import java.nio.file.Path;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.TreeSet;
import java.util.function.Predicate;
import java.util.regex.Pattern;
import picocli.CommandLine.Model.CommandSpec;
import picocli.CommandLine.Model.OptionSpec;
import picocli.CommandLine.ParseResult;

/**
 * The configuration file of a node. The file's keys are the options of the {@code node} command
 * without the leading dashes, so that each setting has one name and one meaning. The file also has
 * the keys {@code disks}, {@code pools}, {@code arrays} and {@code targets}.
 *
 * @param settings the options in the file
 * @param scan the configured disks and arrays
 * @param withoutCoherentKey the locations of the array entries that have no {@code coherent} key,
 *     by array name
 * @param targets the configured iSCSI targets
 * @param pools the pools of this host
 */
public record NodeConfigFile(
    ImmutableList<Setting> settings,
    ScanConfig scan,
    Map<String, ConfigValue.Location> withoutCoherentKey,
    List<WantedTarget> targets,
    List<PoolConfig> pools) {
  private static final String DISKS = "disks";
  private static final String ARRAYS = "arrays";
  private static final String TARGETS = "targets";
  private static final String UNIX = "unix:";
  private static final String ZOOKEEPER_DIRECTORY = "--embedded-zookeeper";

  /**
   * The options that are not allowed as top-level keys. Array options are set per array, and {@code
   * --force} and {@code --check} apply to a single invocation.
   */
  private static final ImmutableSet<String> EXCLUDED_OPTIONS =
      ImmutableSet.of("config", "assemble", "run", "readonly", "force", "coherent", "check");

  /**
   * The options that locate ZooKeeper. If any one of these options is on the command line, all of
   * them are ignored in the configuration file.
   */
  private static final ImmutableSet<String> ZOOKEEPER_LOCATION_OPTIONS =
      ImmutableSet.of("zookeeper", "embedded-zookeeper", "zookeeper-listen");

  /**
   * One option from the file.
   *
   * @param arguments the equivalent command-line arguments
   */
  public record Setting(
      String key, ConfigValue.Location location, ImmutableList<String> arguments) {}

  /**
   * Reads a configuration file.
   *
   * @param node the command whose options are the valid keys
   * @throws CommandException if the file is invalid; the message names the file, the line and the
   *     key
   */
  public static NodeConfigFile read(Path file, CommandSpec node) throws IOException {
    ConfigValue.Mapping all = ConfigFileParser.read(file);
    var settings = ImmutableList.<Setting>builder();
    var arrays = new ArrayConfigParser();
    List<String> disks = List.of();
    List<WantedTarget> targets = List.of();
    List<PoolConfig> pools = List.of();
    for (Map.Entry<String, ConfigValue> entry : all.values().entrySet()) {
      String key = entry.getKey();
      ConfigValue value = entry.getValue();
      switch (key) {
        case DISKS -> disks = ArrayConfigParser.disks(key, value, MemberDiskScanner::checkPattern);
        case ARRAYS -> arrays.read(value);
        case TARGETS -> targets = TargetConfigParser.read(value);
        case PoolConfigParser.POOLS -> pools = PoolConfigParser.read(value);
        default ->
            settings.add(
                new Setting(
                    key, value.location(), arguments(option(key, value, node), key, key, value)));
      }
    }
    return new NodeConfigFile(
        settings.build(),
        new ScanConfig(disks, arrays.all()),
        arrays.arraysWithoutCoherentKey(),
        targets,
        pools);
  }

  private static OptionSpec option(String key, ConfigValue value, CommandSpec node)
      throws CommandException {
    OptionSpec option = node.optionsMap().get("--" + key);
    if (option == null || !isAllowedInFile(key, option)) {
      TreeSet<String> known = keys(node);
      throw value.error(
          key,
          "is not known here; "
              + SpellingSuggester.suggest(key, known)
                  .map("did you mean %s?"::formatted)
                  .orElse("the valid keys are " + String.join(", ", known)));
    }
    return option;
  }

  public static boolean isAllowedInFile(String key, OptionSpec option) {
    return !EXCLUDED_OPTIONS.contains(key)
        && !option.inherited()
        && !option.usageHelp()
        && !option.versionHelp();
  }

  /** Returns all valid top-level keys in sorted order. */
  static TreeSet<String> keys(CommandSpec node) {
    var keys = new TreeSet<String>();
    node.optionsMap()
        .forEach((name, option) -> {
          if (name.startsWith("--") && isAllowedInFile(name.substring(2), option)) {
            keys.add(name.substring(2));
          }
        });
    keys.add(DISKS);
    keys.add(ARRAYS);
    keys.add(TARGETS);
    keys.add(PoolConfigParser.POOLS);
    return keys;
  }

  /**
   * Converts the value of a key to the equivalent command-line arguments.
   *
   * @param key the option's name without dashes
   * @param keyPath the human-readable path of the key, for error messages
   */
  static ImmutableList<String> arguments(
      OptionSpec option, String key, String keyPath, ConfigValue value) throws CommandException {
    var arguments = ImmutableList.<String>builder();
    switch (value) {
      case ConfigValue.Scalar scalar -> arguments.addAll(argument(option, key, keyPath, scalar));
      case ConfigValue.Sequence items when option.isMultiValue() -> {
        for (ConfigValue item : items.values()) {
          if (!(item instanceof ConfigValue.Scalar scalar)) {
            throw item.error(
                keyPath, "its items must be single values, but this item is " + item.kind());
          }
          arguments.addAll(argument(option, key, keyPath, scalar));
        }
      }
      default ->
          throw value.unexpected(
              keyPath,
              isFlag(option)
                  ? "true or false"
                  : option.isMultiValue() ? "a value, or a list of them" : "a value");
    }
    return arguments.build();
  }

  private static boolean isFlag(OptionSpec option) {
    return option.arity().max() == 0;
  }

  private static List<String> argument(
      OptionSpec option, String key, String keyPath, ConfigValue.Scalar scalar)
      throws CommandException {
    boolean valueIsOptional = option.arity().min() == 0;
    if (isFlag(option) || (valueIsOptional && scalar.asBoolean().isPresent())) {
      return scalar.requireBoolean(keyPath) ? List.of("--" + key) : List.of();
    }
    return List.of("--%s=%s".formatted(key, scalar.text()));
  }

  /**
   * Converts the file's options to command-line arguments, omitting the options that the actual
   * command line overrides.
   *
   * @param isOnCommandLine tests whether the option with the given name is on the command line
   */
  public List<String> argumentsNotOverridden(Predicate<String> isOnCommandLine) {
    boolean overridesZooKeeper =
        ZOOKEEPER_LOCATION_OPTIONS.stream().anyMatch(key -> isOnCommandLine.test("--" + key));
    return settings.stream()
        .filter(setting -> !isOnCommandLine.test("--" + setting.key()))
        .filter(
            setting -> !overridesZooKeeper || !ZOOKEEPER_LOCATION_OPTIONS.contains(setting.key()))
        .flatMap(setting -> setting.arguments().stream())
        .toList();
  }

  /**
   * Returns a warning for each given array whose entry has no {@code coherent} key. The {@code
   * --coherent} option does not apply to arrays in the configuration file, although a user might
   * expect it to. Earlier releases also ignore the option for those arrays. If this release applied
   * the option, old and new nodes could disagree on a setting that must match across the cluster.
   */
  public List<String> coherentKeyWarnings(List<WantedArray> arrays) {
    return arrays.stream()
        .filter(array -> withoutCoherentKey.containsKey(array.name()))
        .map(array ->
            "%s: --coherent does not apply to %s; add coherent: true or coherent: false here, with the same value on all nodes"
                .formatted(withoutCoherentKey.get(array.name()), array.name()))
        .toList();
  }

  /** Extends an error message with the file and line of each setting that it mentions. */
  public String withLocations(String message) {
    String locations =
        settings.stream()
            .filter(setting -> isMentioned("--" + setting.key(), message))
            .map(setting -> setting.location().toString())
            .collect(joining(", "));
    return locations.isEmpty() ? message : "%s (%s)".formatted(message, locations);
  }

  private static boolean isMentioned(String option, String message) {
    return Pattern.compile(Pattern.quote(option) + "(?![a-z-])").matcher(message).find();
  }

  /**
   * Converts the options with which a node was started to the keys and values of a configuration
   * file. Paths are made absolute, because the next start may use a different working directory.
   */
  public static Map<String, Object> toSettings(ParseResult parsed) {
    Map<String, Object> settings = new LinkedHashMap<>();
    for (OptionSpec option : parsed.matchedOptions()) {
      String key = option.longestName().substring(2);
      if (isAllowedInFile(key, option)) {
        List<String> values =
            option.originalStringValues().stream().map(value -> absolute(option, value)).toList();
        settings.put(key, option.isMultiValue() ? values : value(option, values.getLast()));
      }
    }
    return settings;
  }

  private static Object value(OptionSpec option, String value) {
    return option.arity().min() == 0 && (value.isEmpty() || value.equals("true")) ? true : value;
  }

  private static String absolute(OptionSpec option, String value) {
    if (value.startsWith(UNIX)) {
      return UNIX + Path.of(value.substring(UNIX.length())).toAbsolutePath().normalize();
    }
    boolean isPath =
        List.of(option.auxiliaryTypes()).contains(Path.class)
            || option.longestName().equals(ZOOKEEPER_DIRECTORY);
    return isPath && !value.isEmpty()
        ? Path.of(value).toAbsolutePath().normalize().toString()
        : value;
  }
}

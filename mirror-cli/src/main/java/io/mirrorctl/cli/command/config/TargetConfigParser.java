package io.mirrorctl.cli.command.config;

import com.google.common.collect.ImmutableMap;
import com.google.common.collect.ImmutableSet;
import com.google.common.collect.Sets;
import io.mirrorctl.cli.command.iscsi.TargetCommand;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.targets.TargetChangeRequest;
import io.mirrorctl.node.targets.WantedTarget;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import picocli.CommandLine;
import picocli.CommandLine.Model.OptionSpec;
import picocli.CommandLine.ParameterException;

/**
 * The parser for the {@code targets} key of a node's configuration file. A target's keys are the
 * options of {@code target create}, a LUN's keys are the options of {@code target map}, and an
 * initiator's keys are the options of {@code target allow}. Each value is parsed by the command
 * that defines the corresponding option.
 */
public final class TargetConfigParser {
  private static final String TARGETS = "targets";
  private static final String NAME = "name";
  private static final String LUNS = "luns";
  private static final String INITIATORS = "initiators";

  /**
   * The configuration keys of a target that have no matching command-line option, with their
   * descriptions in Markdown.
   */
  public static final ImmutableMap<String, String> KEYS =
      ImmutableMap.of(
          NAME,
          "The target's name, such as `iqn.2026-01.com.example:disks`.",
          LUNS,
          "A list of array names, or of entries with the LUN keys below. Any other LUN"
              + " of the target is removed. LUNs that remain keep their reservations.",
          INITIATORS,
          "A list of the initiators that may log in, as names or as entries with the"
              + " keys below. No other initiator may log in.");

  private static final ImmutableSet<String> OPTIONS = ImmutableSet.of("mode", "balanced");

  /**
   * The options that are valid only on the command line, because they confirm a one-time decision
   * or locate the node.
   */
  public static final ImmutableSet<String> COMMAND_LINE_ONLY =
      ImmutableSet.of("socket", "moved", "copy");

  private TargetConfigParser() {}

  /** Reads the value of {@code targets}. */
  static List<WantedTarget> read(ConfigValue value) throws CommandException {
    List<WantedTarget> all = new ArrayList<>();
    for (ConfigValue item : items(TARGETS, value)) {
      WantedTarget target = target(item);
      if (all.stream().anyMatch(other -> other.name().equals(target.name()))) {
        throw item.error(TARGETS, "%s is listed twice".formatted(target.name()));
      }
      all.add(target);
    }
    return all;
  }

  private static WantedTarget target(ConfigValue value) throws CommandException {
    if (!(value instanceof ConfigValue.Mapping table)
        || !(table.values().get(NAME) instanceof ConfigValue.Scalar name)) {
      throw value.error(TARGETS, "a target has no name; add name: IQN");
    }
    List<String> arguments = new ArrayList<>();
    arguments.add(name.text());
    for (Map.Entry<String, ConfigValue> entry : table.values().entrySet()) {
      String key = entry.getKey();
      if (OPTIONS.contains(key)) {
        arguments.addAll(option(new TargetCommand.Create(), TARGETS, key, entry.getValue()));
      } else if (!KEYS.containsKey(key)) {
        throw entry
            .getValue()
            .error(
                TARGETS + "." + key,
                "is not known; the valid keys are "
                    + String.join(", ", Sets.union(KEYS.keySet(), OPTIONS)));
      }
    }
    var create =
        (TargetChangeRequest.Create) toRequest(new TargetCommand.Create(), arguments, name, NAME);
    String iqn = create.target();
    List<TargetChangeRequest.Map> luns = new ArrayList<>();
    for (ConfigValue lun : items(table, LUNS)) {
      luns.add(
          (TargetChangeRequest.Map) toRequest(new TargetCommand.MapLun(), "array", iqn, lun, LUNS));
    }
    List<TargetChangeRequest.Allow> initiators = new ArrayList<>();
    for (ConfigValue initiator : items(table, INITIATORS)) {
      initiators.add(
          (TargetChangeRequest.Allow)
              toRequest(new TargetCommand.Allow(), NAME, iqn, initiator, INITIATORS));
    }
    return new WantedTarget(iqn, create.mode(), luns, initiators);
  }

  private static List<ConfigValue> items(ConfigValue.Mapping table, String key)
      throws CommandException {
    ConfigValue value = table.values().get(key);
    return value == null ? List.of() : items(TARGETS + "." + key, value);
  }

  private static List<ConfigValue> items(String key, ConfigValue value) throws CommandException {
    return switch (value) {
      case ConfigValue.Sequence items -> items.values();
      case ConfigValue.Scalar scalar -> List.of(scalar);
      default -> throw value.unexpected(key, "a list");
    };
  }

  /**
   * Converts a LUN or initiator entry into the request that the equivalent {@code target} command
   * would send.
   *
   * @param parameterKey the key whose value becomes the command's second parameter, after the
   *     target name. If the item is a scalar, the item itself becomes the second parameter.
   */
  private static TargetChangeRequest toRequest(
      TargetCommand.Change command, String parameterKey, String iqn, ConfigValue value, String key)
      throws CommandException {
    List<String> arguments = new ArrayList<>();
    arguments.add(iqn);
    if (value instanceof ConfigValue.Scalar scalar) {
      arguments.add(scalar.text());
    } else if (value instanceof ConfigValue.Mapping table
        && table.values().get(parameterKey) instanceof ConfigValue.Scalar named) {
      arguments.add(named.text());
      for (Map.Entry<String, ConfigValue> entry : table.values().entrySet()) {
        if (!entry.getKey().equals(parameterKey)) {
          arguments.addAll(option(command, TARGETS + "." + key, entry.getKey(), entry.getValue()));
        }
      }
    } else {
      throw value.error(TARGETS + "." + key, "an item lacks the key %s".formatted(parameterKey));
    }
    return toRequest(command, arguments, value, key);
  }

  private static List<String> option(
      TargetCommand.Change command, String parentKey, String key, ConfigValue value)
      throws CommandException {
    OptionSpec option = new CommandLine(command).getCommandSpec().findOption("--" + key);
    String keyPath = parentKey + "." + key;
    if (option == null || COMMAND_LINE_ONLY.contains(key)) {
      throw value.error(
          keyPath, "is not known here; the valid keys are the options of mirrorctl target");
    }
    return NodeConfigFile.arguments(option, key, keyPath, value);
  }

  private static TargetChangeRequest toRequest(
      TargetCommand.Change command, List<String> arguments, ConfigValue value, String key)
      throws CommandException {
    try {
      var _ = new CommandLine(command).parseArgs(arguments.toArray(String[]::new));
      return command.toRequest(arguments.getFirst());
    } catch (ParameterException | IllegalArgumentException e) {
      throw value.error(TARGETS + "." + key, e.getMessage());
    }
  }
}

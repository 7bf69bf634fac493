package io.mirrorctl.cli.command.config;

import com.google.common.collect.ImmutableMap;
import com.google.common.collect.ImmutableSet;
import com.google.common.collect.Sets;
import io.mirrorctl.cli.command.iscsi.TargetCommand;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.targets.TargetChange;
import io.mirrorctl.node.targets.WantedTarget;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import picocli.CommandLine;
import picocli.CommandLine.Model.OptionSpec;
import picocli.CommandLine.ParameterException;

/**
 * The key {@code targets} of a node's configuration file. A target, a LUN and an initiator have the
 * options of {@code target create}, {@code target map} and {@code target allow} as keys, and these
 * commands read them.
 */
public final class TargetEntries {
  private static final String TARGETS = "targets";
  private static final String NAME = "name";
  private static final String LUNS = "luns";
  private static final String INITIATORS = "initiators";

  /** The keys of a target that are no options, with their meanings in Markdown. */
  public static final ImmutableMap<String, String> KEYS =
      ImmutableMap.of(
          NAME,
          "The target's name, such as `iqn.2026-01.com.example:disks`.",
          LUNS,
          "Names of arrays, or for each LUN the keys below. Other LUNs of the target are taken away."
              + " LUNs that stay keep what initiators have reserved.",
          INITIATORS,
          "Names of initiators that may log in, or for each the keys below. Others may not.");

  private static final ImmutableSet<String> OPTIONS = ImmutableSet.of("mode", "balanced");

  /** Options that answer a question once, or find the node. */
  public static final ImmutableSet<String> TYPED_ONLY = ImmutableSet.of("socket", "moved", "copy");

  private TargetEntries() {}

  /** Reads the value of {@code targets}. */
  static List<WantedTarget> read(ConfigValue value) throws CommandException {
    List<WantedTarget> all = new ArrayList<>();
    for (ConfigValue item : items(TARGETS, value)) {
      WantedTarget target = target(item);
      if (all.stream().anyMatch(other -> other.name().equals(target.name()))) {
        throw item.wrong(TARGETS, "%s stands there twice".formatted(target.name()));
      }
      all.add(target);
    }
    return all;
  }

  private static WantedTarget target(ConfigValue value) throws CommandException {
    if (!(value instanceof ConfigValue.Table table)
        || !(table.values().get(NAME) instanceof ConfigValue.Word name)) {
      throw value.wrong(TARGETS, "a target has no name; give it one by name: IQN");
    }
    List<String> words = new ArrayList<>();
    words.add(name.text());
    for (Map.Entry<String, ConfigValue> entry : table.values().entrySet()) {
      String key = entry.getKey();
      if (OPTIONS.contains(key)) {
        words.addAll(option(new TargetCommand.Create(), TARGETS, key, entry.getValue()));
      } else if (!KEYS.containsKey(key)) {
        throw entry
            .getValue()
            .wrong(
                TARGETS + "." + key,
                "is not known; known are " + String.join(", ", Sets.union(KEYS.keySet(), OPTIONS)));
      }
    }
    var made = (TargetChange.Create) change(new TargetCommand.Create(), words, name, NAME);
    String iqn = made.target();
    List<TargetChange.Map> luns = new ArrayList<>();
    for (ConfigValue lun : items(table, LUNS)) {
      luns.add((TargetChange.Map) change(new TargetCommand.MapLun(), "array", iqn, lun, LUNS));
    }
    List<TargetChange.Allow> initiators = new ArrayList<>();
    for (ConfigValue initiator : items(table, INITIATORS)) {
      initiators.add(
          (TargetChange.Allow) change(new TargetCommand.Allow(), NAME, iqn, initiator, INITIATORS));
    }
    return new WantedTarget(iqn, made.mode(), luns, initiators);
  }

  private static List<ConfigValue> items(ConfigValue.Table table, String key)
      throws CommandException {
    ConfigValue value = table.values().get(key);
    return value == null ? List.of() : items(TARGETS + "." + key, value);
  }

  private static List<ConfigValue> items(String key, ConfigValue value) throws CommandException {
    return switch (value) {
      case ConfigValue.Items items -> items.values();
      case ConfigValue.Word word -> List.of(word);
      default -> throw value.unexpected(key, "a list");
    };
  }

  /**
   * What a command would change.
   *
   * @param what the key of what the command names after the target; a single value is that
   */
  private static TargetChange change(
      TargetCommand.Change command, String what, String iqn, ConfigValue value, String key)
      throws CommandException {
    List<String> words = new ArrayList<>();
    words.add(iqn);
    if (value instanceof ConfigValue.Word word) {
      words.add(word.text());
    } else if (value instanceof ConfigValue.Table table
        && table.values().get(what) instanceof ConfigValue.Word named) {
      words.add(named.text());
      for (Map.Entry<String, ConfigValue> entry : table.values().entrySet()) {
        if (!entry.getKey().equals(what)) {
          words.addAll(option(command, TARGETS + "." + key, entry.getKey(), entry.getValue()));
        }
      }
    } else {
      throw value.wrong(TARGETS + "." + key, "an item lacks %s: ...".formatted(what));
    }
    return change(command, words, value, key);
  }

  private static List<String> option(
      TargetCommand.Change command, String above, String key, ConfigValue value)
      throws CommandException {
    OptionSpec option = new CommandLine(command).getCommandSpec().findOption("--" + key);
    String place = above + "." + key;
    if (option == null || TYPED_ONLY.contains(key)) {
      throw value.wrong(place, "is not known here; keys are the options of mirrorctl target");
    }
    return NodeFile.arguments(option, key, place, value);
  }

  private static TargetChange change(
      TargetCommand.Change command, List<String> words, ConfigValue value, String key)
      throws CommandException {
    try {
      var _ = new CommandLine(command).parseArgs(words.toArray(String[]::new));
      return command.change(words.getFirst());
    } catch (ParameterException | IllegalArgumentException e) {
      throw value.wrong(TARGETS + "." + key, e.getMessage());
    }
  }
}

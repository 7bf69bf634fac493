package io.mirrorctl.cli.command.config;

import static com.google.common.base.Preconditions.checkArgument;
import static java.util.stream.Collectors.joining;

import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.daemon.WantedArray;
import io.mirrorctl.node.daemon.disks.DiskOpener;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.function.UnaryOperator;
import java.util.regex.Pattern;

/** Parses the {@code arrays} and {@code disks} keys of a node's configuration file. */
public final class ArrayConfigParser {
  private static final String ARRAYS = "arrays";

  /** The separator between disks that are listed on one line, as in {@code --assemble}. */
  private static final Pattern DISK_SEPARATOR = Pattern.compile(" *, *(?=/|nbds?[:+])");

  /** The keys of an array entry. */
  public enum Key {
    NAME("The name of the array on this node. Clients also use this name."),
    DISKS("The members, as absolute paths or NBD URLs. Specify either this key or `uuid`."),
    UUID(
        "The `set_uuid` that `examine` shows. The node searches for the members on the"
            + " `disks` of the file and on all block devices of the host."),
    RUN(
        "`true` starts the array even if members are missing; when the node starts, it"
            + " first waits 30 s for them. `false` always waits for all members. By default,"
            + " an array starts degraded after 30 s if the node or its cluster proves that the"
            + " available disks are current."),
    READONLY("If `true`, nothing is written to the disks."),
    COHERENT(
        "If `true`, requests from different nodes to the same block are serialized. The"
            + " value must be the same on all nodes. `--coherent` does not apply to arrays in"
            + " the file.");

    private final String description;

    /**
     * Creates a key.
     *
     * @param description the description of the key, in Markdown
     */
    Key(String description) {
      this.description = description;
    }

    /** Returns the description of the key's value, in Markdown. */
    public String description() {
      return description;
    }

    /** Returns the key as it is spelled in the file. */
    @Override
    public String toString() {
      return name().toLowerCase(Locale.ROOT);
    }
  }

  private final List<WantedArray> arrays = new ArrayList<>();
  private final Map<String, ConfigValue.Location> locations = new HashMap<>();
  private final Map<String, ConfigValue.Location> withoutCoherentKey = new HashMap<>();

  /** Returns the arrays that have been read. */
  List<WantedArray> all() {
    return arrays;
  }

  /**
   * Returns the file location of each array entry that has no {@code coherent} key. The map is
   * keyed by array name.
   */
  Map<String, ConfigValue.Location> arraysWithoutCoherentKey() {
    return withoutCoherentKey;
  }

  /** Reads the value of {@code arrays}. */
  void read(ConfigValue value) throws CommandException {
    if (!(value instanceof ConfigValue.Sequence items)) {
      throw value.unexpected(ARRAYS, "a list: - name: ...");
    }
    for (ConfigValue item : items.values()) {
      if (!(item instanceof ConfigValue.Mapping table)) {
        throw item.error(
            ARRAYS,
            "has %s as an item, but each item must have a name, and disks or uuid"
                .formatted(item.kind()));
      }
      add(table);
    }
  }

  private void add(ConfigValue.Mapping table) throws CommandException {
    Optional<String> name = Optional.empty();
    Optional<UUID> uuid = Optional.empty();
    List<String> disks = List.of();
    Optional<Boolean> run = Optional.empty();
    boolean readOnly = false;
    boolean coherent = false;
    for (Map.Entry<String, ConfigValue> entry : table.values().entrySet()) {
      String key = ARRAYS + "." + entry.getKey();
      ConfigValue value = entry.getValue();
      switch (key(entry.getKey(), value)) {
        case NAME -> name = Optional.of(name(key, value));
        case UUID -> uuid = Optional.of(uuid(key, value));
        case DISKS -> disks = disks(key, value, ArrayConfigParser::disk);
        case RUN -> run = Optional.of(value.requireBoolean(key));
        case READONLY -> readOnly = value.requireBoolean(key);
        case COHERENT -> coherent = value.requireBoolean(key);
      }
    }
    if (name.isEmpty()) {
      throw table.error(ARRAYS, "an array has no name; add name: NAME");
    }
    if (disks.isEmpty() == uuid.isEmpty()) {
      throw table.error(
          ARRAYS,
          "array %s needs either disks: [DISK, DISK] or uuid: UUID, which examine shows as set_uuid"
              .formatted(name.get()));
    }
    if (!table.values().containsKey(Key.COHERENT.toString())) {
      withoutCoherentKey.put(name.get(), locations.get(name.get()));
    }
    arrays.add(
        new WantedArray(
            name.get(), disks, uuid, run.orElse(false), readOnly, coherent, !run.orElse(true)));
  }

  private Key key(String name, ConfigValue value) throws CommandException {
    for (Key key : Key.values()) {
      if (key.toString().equals(name)) {
        return key;
      }
    }
    throw value.error(
        ARRAYS + "." + name,
        "is not known; the known keys are "
            + Arrays.stream(Key.values()).map(Key::toString).collect(joining(", ")));
  }

  private String name(String key, ConfigValue value) throws CommandException {
    String name =
        value.parse(
            key,
            text -> {
              WantedArray.checkName(text);
              return text;
            });
    ConfigValue.Location before = locations.putIfAbsent(name, value.location());
    if (before != null) {
      throw value.error(
          key,
          "%s is already the name of another array, in line %d".formatted(name, before.line()));
    }
    return name;
  }

  private UUID uuid(String key, ConfigValue value) throws CommandException {
    UUID uuid = value.parse(key, MdUuid::parse);
    for (WantedArray other : arrays) {
      if (other.uuid().equals(Optional.of(uuid))) {
        throw value.error(
            key,
            "is already the UUID of %s, in line %d"
                .formatted(other.name(), locations.get(other.name()).line()));
      }
    }
    return uuid;
  }

  private static String disk(String text) {
    checkArgument(
        NbdUri.hasNbdScheme(text) || text.startsWith("/"),
        "\"%s\" is neither an absolute path nor an NBD URL",
        text);
    return DiskOpener.canonicalName(text);
  }

  /** Reads a list of disks, which may be written on a single line. */
  static List<String> disks(String key, ConfigValue value, UnaryOperator<String> parser)
      throws CommandException {
    List<String> disks = new ArrayList<>();
    for (ConfigValue item : list(key, value)) {
      disks.add(item.parse(key, parser));
    }
    return disks;
  }

  private static List<ConfigValue> list(String key, ConfigValue value) throws CommandException {
    return switch (value) {
      case ConfigValue.Sequence items when !items.values().isEmpty() -> items.values();
      case ConfigValue.Scalar scalar ->
          DISK_SEPARATOR
              .splitAsStream(scalar.text())
              .map(disk -> (ConfigValue) new ConfigValue.Scalar(scalar.location(), disk))
              .toList();
      default -> throw value.unexpected(key, "a list of disks");
    };
  }
}

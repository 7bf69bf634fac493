package io.mirrorctl.cli.command.config;

import static com.google.common.base.Preconditions.checkArgument;
import static java.util.stream.Collectors.joining;

import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.daemon.WantedArray;
import io.mirrorctl.node.daemon.disks.Disks;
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

/** The keys {@code arrays} and {@code disks} of a node's configuration file. */
public final class ArrayEntries {
  private static final String ARRAYS = "arrays";

  /** Between disks on one line, as {@code --assemble} takes them. */
  private static final Pattern BETWEEN = Pattern.compile(" *, *(?=/|nbds?[:+])");

  /** The keys of an array. */
  public enum Key {
    NAME("What the node calls the array. Clients use this name, too."),
    DISKS("The members: absolute paths or NBD URLs. Give either these or `uuid`."),
    UUID(
        "`set_uuid` of `examine`. The node looks for the members on the `disks` of the file"
            + " and on all block devices of the host."),
    RUN(
        "`true`: start the array although members are missing. When the node starts, it waits 30 s"
            + " for them. `false`: always wait for all members. By default, a shared array starts"
            + " degraded after 30 s if the cluster proves that the available disks are current."),
    READONLY("`true`: write nothing at all to the disks."),
    COHERENT(
        "`true`: requests of different nodes to one block are ordered. Must be the same on all nodes."
            + " `--coherent` does not count for arrays in the file.");

    private final String meaning;

    /**
     * @param meaning in Markdown
     */
    Key(String meaning) {
      this.meaning = meaning;
    }

    /** What its value says, in Markdown. */
    public String meaning() {
      return meaning;
    }

    /** As it stands in the file. */
    @Override
    public String toString() {
      return name().toLowerCase(Locale.ROOT);
    }
  }

  private final List<WantedArray> arrays = new ArrayList<>();
  private final Map<String, ConfigValue.Place> places = new HashMap<>();
  private final Map<String, ConfigValue.Place> silent = new HashMap<>();

  /** What was read. */
  List<WantedArray> all() {
    return arrays;
  }

  /** The places of those that do not say whether they are coherent, by name. */
  Map<String, ConfigValue.Place> silentOnOrder() {
    return silent;
  }

  /** Reads the value of {@code arrays}. */
  void read(ConfigValue value) throws CommandException {
    if (!(value instanceof ConfigValue.Items items)) {
      throw value.unexpected(ARRAYS, "a list: - name: ...");
    }
    for (ConfigValue item : items.values()) {
      if (!(item instanceof ConfigValue.Table table)) {
        throw item.wrong(
            ARRAYS,
            "has %s as an item, expected are name, and disks or uuid".formatted(item.kind()));
      }
      add(table);
    }
  }

  private void add(ConfigValue.Table table) throws CommandException {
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
        case DISKS -> disks = disks(key, value, ArrayEntries::disk);
        case RUN -> run = Optional.of(value.flag(key));
        case READONLY -> readOnly = value.flag(key);
        case COHERENT -> coherent = value.flag(key);
      }
    }
    if (name.isEmpty()) {
      throw table.wrong(ARRAYS, "an array has no name; give it one by name: NAME");
    }
    if (disks.isEmpty() == uuid.isEmpty()) {
      throw table.wrong(
          ARRAYS,
          "array %s needs either disks: [DISK, DISK] or uuid: UUID, which examine shows as set_uuid"
              .formatted(name.get()));
    }
    if (!table.values().containsKey(Key.COHERENT.toString())) {
      silent.put(name.get(), places.get(name.get()));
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
    throw value.wrong(
        ARRAYS + "." + name,
        "is not known; known are "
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
    ConfigValue.Place before = places.putIfAbsent(name, value.place());
    if (before != null) {
      throw value.wrong(
          key, "%s is the name of another array, in line %d".formatted(name, before.line()));
    }
    return name;
  }

  private UUID uuid(String key, ConfigValue value) throws CommandException {
    UUID uuid = value.parse(key, MdUuid::parse);
    for (WantedArray other : arrays) {
      if (other.uuid().equals(Optional.of(uuid))) {
        throw value.wrong(
            key,
            "is that of %s, in line %d".formatted(other.name(), places.get(other.name()).line()));
      }
    }
    return uuid;
  }

  private static String disk(String text) {
    checkArgument(
        NbdUri.looksLike(text) || text.startsWith("/"),
        "\"%s\" is neither an absolute path nor an NBD URL",
        text);
    return Disks.name(text);
  }

  /** Reads a list of disks, which may stand on one line. */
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
      case ConfigValue.Items items when !items.values().isEmpty() -> items.values();
      case ConfigValue.Word word ->
          BETWEEN
              .splitAsStream(word.text())
              .map(disk -> (ConfigValue) new ConfigValue.Word(word.place(), disk))
              .toList();
      default -> throw value.unexpected(key, "a list of disks");
    };
  }
}

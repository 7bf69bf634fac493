package io.mirrorctl.cli.command.config;

import static com.google.common.base.Preconditions.checkArgument;
import static java.util.stream.Collectors.joining;

import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.daemon.PoolConfig;
import io.mirrorctl.node.daemon.VolumeConfig;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.EnumMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.UUID;

/** Parses the {@code pools} key of a node's configuration file. */
public final class PoolConfigParser {
  static final String POOLS = "pools";

  /** The keys of a pool entry. */
  public enum Key {
    NAME("The name of the pool on this host. Commands refer to the pool as `NODE:NAME`."),
    UUID("The UUID in the pool's marker. Without that marker, the pool is unavailable."),
    PATH("For a standalone node, the absolute path of the pool's directory."),
    URL("For a cluster node, the NBD URL at which all nodes reach the pool's server.");

    private final String description;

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

  private PoolConfigParser() {}

  static List<PoolConfig> read(ConfigValue value) throws CommandException {
    if (!(value instanceof ConfigValue.Sequence items)) {
      throw value.unexpected(POOLS, "a list: - name: ...");
    }
    List<PoolConfig> pools = new ArrayList<>();
    for (ConfigValue item : items.values()) {
      try {
        pools.add(pool(item));
        var _ = VolumeConfig.of(pools.toArray(PoolConfig[]::new));
      } catch (IllegalArgumentException e) {
        throw item.error(POOLS, e.getMessage());
      }
    }
    return pools;
  }

  private static PoolConfig pool(ConfigValue item) throws CommandException {
    Map<Key, String> values = new EnumMap<>(Key.class);
    if (item instanceof ConfigValue.Mapping table) {
      for (Map.Entry<String, ConfigValue> entry : table.values().entrySet()) {
        String path = POOLS + "." + entry.getKey();
        values.put(key(entry.getKey(), entry.getValue()), entry.getValue().asScalar(path).text());
      }
    }
    boolean served = values.containsKey(Key.URL);
    checkArgument(
        values.containsKey(Key.NAME)
            && values.containsKey(Key.UUID)
            && served != values.containsKey(Key.PATH),
        "each item must have a name, a uuid, and either a path or a url");
    String location = values.get(served ? Key.URL : Key.PATH);
    checkArgument(
        NbdUri.hasNbdScheme(location) == served,
        "\"%s\" is not %s",
        location,
        served ? "an NBD URL" : "a path");
    String uuid = values.get(Key.UUID);
    checkArgument(
        uuid.matches("\\p{XDigit}{8}(-\\p{XDigit}{4}){3}-\\p{XDigit}{12}"),
        "\"%s\" is not a UUID",
        uuid);
    return new PoolConfig(values.get(Key.NAME), UUID.fromString(uuid), location);
  }

  private static Key key(String name, ConfigValue value) throws CommandException {
    for (Key key : Key.values()) {
      if (key.toString().equals(name)) {
        return key;
      }
    }
    throw value.error(
        POOLS + "." + name,
        "is not known; the known keys are "
            + Arrays.stream(Key.values()).map(Key::toString).collect(joining(", ")));
  }
}

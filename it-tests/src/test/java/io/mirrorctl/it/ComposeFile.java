package io.mirrorctl.it;

import com.google.common.collect.ImmutableList;
import com.google.common.collect.ImmutableMap;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.regex.Pattern;
import org.snakeyaml.engine.v2.api.Load;
import org.snakeyaml.engine.v2.api.LoadSettings;

/**
 * A parsed compose file, limited to the features that this project's files use. Every setting is
 * either represented here or rejected as an error, so a test that starts the services exercises the
 * whole file.
 *
 * @param directory the directory of the file, against which its paths are resolved
 * @param networks whether each network is isolated from the outside, by network name
 */
record ComposeFile(
    Path directory,
    ImmutableMap<String, Service> services,
    ImmutableMap<String, Boolean> networks) {
  private static final Pattern VARIABLE = Pattern.compile("\\$\\{([A-Z_]+)(?::-([^}]*))?}");
  private static final Set<String> KNOWN =
      Set.of(
          "image",
          "entrypoint",
          "command",
          "depends_on",
          "environment",
          "networks",
          "volumes",
          "ports",
          "init",
          "restart",
          "stop_grace_period");

  /**
   * The definition of one container.
   *
   * @param volumes the volumes, as {@code source:target} or {@code source:target:ro}
   * @param ports the container's published ports, as {@code address:port:port}
   * @param init whether a small init process reaps the other processes and forwards signals to them
   * @param prerequisites the services that must have exited successfully before this one starts
   */
  record Service(
      String name,
      String image,
      ImmutableList<String> entrypoint,
      ImmutableList<String> command,
      ImmutableMap<String, String> environment,
      ImmutableList<String> networks,
      ImmutableList<String> volumes,
      ImmutableList<String> ports,
      boolean init,
      ImmutableList<String> prerequisites) {}

  /**
   * Reads a compose file.
   *
   * @param variables the values to substitute for {@code ${NAME}}
   */
  static ComposeFile read(Path file, Map<String, String> variables) throws IOException {
    String text =
        VARIABLE
            .matcher(Files.readString(file))
            .replaceAll(found -> variables.getOrDefault(found.group(1), found.group(2)));
    Map<?, ?> all = map(new Load(LoadSettings.builder().build()).loadFromString(text));
    var services = ImmutableMap.<String, Service>builder();
    map(all.get("services"))
        .forEach((name, value) -> services.put(name.toString(), service(name.toString(), value)));
    var networks = ImmutableMap.<String, Boolean>builder();
    map(all.get("networks"))
        .forEach((name, value) ->
            networks.put(
                name.toString(), value != null && Boolean.TRUE.equals(map(value).get("internal"))));
    return new ComposeFile(
        file.toAbsolutePath().getParent(), services.buildOrThrow(), networks.buildOrThrow());
  }

  private static Service service(String name, Object value) {
    Map<Object, Object> keys = new LinkedHashMap<>(map(value));
    Object shared = keys.remove("<<");
    if (shared != null) {
      map(shared).forEach(keys::putIfAbsent);
    }
    if (!KNOWN.containsAll(keys.keySet())) {
      throw new AssertionError("%s has keys besides %s: %s".formatted(name, KNOWN, keys.keySet()));
    }
    if (!keys.containsKey("entrypoint") && !"on-failure".equals(keys.get("restart"))) {
      throw new AssertionError(name + " is not started again when it fails");
    }
    var environment = ImmutableMap.<String, String>builder();
    if (keys.containsKey("environment")) {
      map(keys.get("environment")).forEach((k, v) -> environment.put(k.toString(), v.toString()));
    }
    Map<?, ?> prerequisites = map(keys.getOrDefault("depends_on", Map.of()));
    if (!prerequisites.values().stream()
        .allMatch(Map.of("condition", "service_completed_successfully")::equals)) {
      throw new AssertionError(name + " has an unknown kind of dependency");
    }
    return new Service(
        name,
        keys.get("image").toString(),
        words(keys.get("entrypoint")),
        words(keys.get("command")),
        environment.buildOrThrow(),
        words(keys.get("networks")),
        words(keys.get("volumes")),
        words(keys.get("ports")),
        Boolean.TRUE.equals(keys.get("init")),
        words(List.copyOf(prerequisites.keySet())));
  }

  private static Map<?, ?> map(Object value) {
    return (Map<?, ?>) value;
  }

  private static ImmutableList<String> words(Object value) {
    return value == null
        ? ImmutableList.of()
        : ((List<?>) value).stream().map(Object::toString).collect(ImmutableList.toImmutableList());
  }
}

package io.mirrorctl.attach.failover;

import io.mirrorctl.node.host.ExternalProgramRunner;
import java.io.IOException;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.stream.Stream;

/** Queries and controls the units of this host. */
@FunctionalInterface
public interface Systemd {
  /** The service manager of the running system. */
  Systemd LOCAL =
      arguments ->
          ExternalProgramRunner.runUnchecked(
              Stream.concat(Stream.of("systemctl"), arguments.stream()).toArray(String[]::new));

  /** Runs {@code systemctl} with the given arguments. */
  ExternalProgramRunner.ExitResult systemctl(List<String> arguments) throws IOException;

  /** The properties of a unit, as {@code systemctl show} prints them. */
  record Unit(Map<String, String> properties) {
    /** Returns the value of a property, or an empty string if the unit does not have it. */
    public String get(String property) {
      return properties.getOrDefault(property, "");
    }

    /** Returns the canonical name, which differs from the queried one for an alias. */
    public String name() {
      return get("Id");
    }

    /** Returns the units that a dependency such as {@code Triggers} lists. */
    public List<String> units(String property) {
      // systemctl quotes a name that contains a backslash, as a shell would need it.
      return Stream.of(get(property).split(" ", -1))
          .filter(word -> !word.isEmpty())
          .map(word -> word.replace("\"", "").replace("\\\\", "\\"))
          .toList();
    }

    boolean isActive() {
      return get("ActiveState").equals("active") || get("ActiveState").equals("reloading");
    }

    /** Returns whether the unit has failed, and systemd will not restart it. */
    boolean hasFailed() {
      return get("SubState").equals("failed") && !hasJob();
    }

    /** Returns whether the unit neither runs nor is about to. */
    public boolean isDown() {
      return hasFailed() || (get("SubState").equals("dead") && !hasJob());
    }

    /** Returns whether processes remain, as they do after systemd has given up killing them. */
    boolean hasProcesses() {
      return get("TasksCurrent").matches("[1-9][0-9]{0,8}");
    }

    boolean hasJob() {
      return !get("Job").isEmpty();
    }

    int restarts() {
      return get("NRestarts").isEmpty() ? 0 : Integer.parseInt(get("NRestarts"));
    }
  }

  /** Returns the state of each unit. The units are queried in the given order. */
  default List<Unit> show(List<String> units, String... moreProperties) throws IOException {
    if (units.isEmpty()) {
      return List.of();
    }
    List<String> arguments = new ArrayList<>();
    arguments.add("show");
    arguments.add("--property=Id,ActiveState,SubState,Job,Result,InvocationID,NRestarts");
    Stream.of(moreProperties).forEach(property -> arguments.add("--property=" + property));
    arguments.add("--");
    arguments.addAll(units);
    ExternalProgramRunner.ExitResult result = systemctl(arguments);
    List<Unit> found = new ArrayList<>();
    for (String block : result.output().split("\n\n", -1)) {
      Map<String, String> properties = new HashMap<>();
      block
          .lines()
          .map(line -> line.split("=", 2))
          .filter(parts -> parts.length == 2)
          .forEach(parts -> properties.put(parts[0], parts[1]));
      found.add(new Unit(properties));
    }
    if (result.status() != 0 || found.size() != units.size()) {
      throw new IOException("systemctl show failed: " + result.output().replace('\n', ' '));
    }
    return found;
  }

  /** Runs a command such as {@code start} on some units, and returns whether it has succeeded. */
  default boolean apply(List<String> command, List<String> units) throws IOException {
    return units.isEmpty()
        || systemctl(Stream.of(command, List.of("--"), units).flatMap(List::stream).toList())
                .status()
            == 0;
  }

  /** Returns whether this host is shutting down. */
  default boolean isHostStopping() throws IOException {
    return systemctl(List.of("is-system-running")).output().equals("stopping");
  }
}

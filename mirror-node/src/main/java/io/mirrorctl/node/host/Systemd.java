package io.mirrorctl.node.host;

import com.google.common.base.Splitter;
import com.google.common.collect.Lists;
import io.mirrorctl.node.host.ExternalProgramRunner.ProgramFailedException;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.stream.Stream;

/** Queries and controls the units of a host through {@code systemctl}. */
public record Systemd(HostPrograms programs) {
  /** The service manager of the running system. */
  public static final Systemd LOCAL = new Systemd(HostPrograms.LOCAL);

  /** Returns whether systemd runs the host that has this root directory. */
  public static boolean runs(Path root) {
    return Files.isDirectory(root.resolve("run/systemd/system"));
  }

  /**
   * Runs an action such as {@code stop UNIT}, however long it takes.
   *
   * @throws IOException with the output of systemctl, if it fails
   */
  public void run(String... arguments) throws IOException {
    var _ = programs.run(systemctl(arguments));
  }

  /** Runs an action like {@link #run}, but fails after a timeout. Its job then continues. */
  public void runWithin(Duration timeout, String... arguments) throws IOException {
    List<String> command = systemctl(arguments);
    command.addAll(0, List.of("timeout", "--verbose", timeout.toSeconds() + "s"));
    var _ = programs.run(command);
  }

  /** Runs an action, and returns whether it has succeeded. */
  public boolean tryRun(String... arguments) throws IOException {
    try {
      run(arguments);
      return true;
    } catch (ProgramFailedException e) {
      return false;
    }
  }

  /** Runs an action on any number of units, and returns whether it has succeeded. */
  public boolean apply(List<String> action, List<String> units) throws IOException {
    return units.isEmpty()
        || tryRun(
            Stream.of(action, List.of("--"), units).flatMap(List::stream).toArray(String[]::new));
  }

  public boolean isActive(String unit) throws IOException {
    return programs.succeeds(systemctl("is-active", unit));
  }

  public boolean isEnabled(String unit) throws IOException {
    return programs.succeeds(systemctl("is-enabled", unit));
  }

  /** Returns whether a unit, or its template, has a file. */
  public boolean isInstalled(String unit) throws IOException {
    return programs.succeeds(systemctl("cat", unit));
  }

  /** Returns as much of a unit's file and its drop-ins as systemctl can print. */
  public String definition(String unit) throws IOException {
    return outputOf("cat", "--", unit);
  }

  /** Returns the state of the host, such as {@code running}, or else the message of systemctl. */
  public String hostState() throws IOException {
    return outputOf("is-system-running");
  }

  /** Returns whether the host is shutting down. */
  public boolean isHostStopping() throws IOException {
    return hostState().equals("stopping");
  }

  /** Returns the directories in which systemd searches for unit files. They need not exist. */
  public List<Path> unitDirectories() throws IOException {
    String paths = programs.query(systemctl("show", "--value", "--property=UnitPath"));
    return Splitter.on(' ').omitEmptyStrings().splitToStream(paths.strip()).map(Path::of).toList();
  }

  /** Returns a property of a unit, or an empty string if systemctl fails. */
  public String property(String unit, String name) throws IOException {
    try {
      return programs.query(systemctl("show", "--value", "-p", name, unit));
    } catch (ProgramFailedException e) {
      return "";
    }
  }

  /** Returns the state of each unit, which need not exist. They are queried in the given order. */
  public List<SystemdUnit> show(List<String> units, String... moreProperties) throws IOException {
    if (units.isEmpty()) {
      return List.of();
    }
    List<SystemdUnit> found = queryUnits(systemctl("show"), units, moreProperties);
    if (found.size() != units.size()) {
      throw new IOException(
          "systemctl show describes %s units instead of %s"
              .formatted(found.size(), String.join(", ", units)));
    }
    return found;
  }

  /** Returns the state of the loaded units that match a pattern, including the inactive ones. */
  public List<SystemdUnit> showMatching(String pattern, String... moreProperties)
      throws IOException {
    return queryUnits(systemctl("show", "--all"), List.of(pattern), moreProperties);
  }

  private List<SystemdUnit> queryUnits(
      List<String> show, List<String> units, String[] moreProperties) throws IOException {
    List<String> command = new ArrayList<>(show);
    command.add("--property=Id,ActiveState,SubState,Job,Result,InvocationID,NRestarts");
    Stream.of(moreProperties).forEach(property -> command.add("--property=" + property));
    command.add("--");
    command.addAll(units);
    return Splitter.on("\n\n")
        .splitToStream(programs.query(command))
        .map(SystemdUnit::parse)
        .filter(unit -> !unit.name().isEmpty())
        .toList();
  }

  /** Runs a query whose output is its answer, whatever the exit status. */
  private String outputOf(String... arguments) throws IOException {
    try {
      return programs.query(systemctl(arguments));
    } catch (ProgramFailedException e) {
      return e.output();
    }
  }

  private static List<String> systemctl(String... arguments) {
    return new ArrayList<>(Lists.asList("systemctl", arguments));
  }
}

package io.mirrorctl.cli.upgrade;

import com.google.common.base.Splitter;
import com.google.common.collect.ImmutableListMultimap;
import io.mirrorctl.cli.host.HostSystem;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** The properties of a service at one moment, as {@code systemctl show} reports them. */
record SystemdUnit(ImmutableListMultimap<String, String> properties) {
  private static final String PROPERTIES =
      "--property=Id,LoadState,ActiveState,SubState,UnitFileState,Job,MainPID,NRestarts,"
          + "NeedDaemonReload,ExecStart,Environment,EnvironmentFiles,User,Group,WorkingDirectory,"
          + "TriggeredBy,ActiveEnterTimestampMonotonic";

  private static final Pattern COMMAND = Pattern.compile("argv\\[]=(.*?) ; ignore_errors=");

  /** Returns the loaded services of mirrorctl. */
  static List<SystemdUnit> all(HostSystem host) throws IOException {
    return host.runsSystemd() ? show(host, "mirrorctl*.service") : List.of();
  }

  /** Returns a unit, which need not exist. */
  static SystemdUnit named(HostSystem host, String name) throws IOException {
    return show(host, name).stream()
        .findFirst()
        .orElseThrow(() -> new IOException("systemctl show prints nothing about " + name));
  }

  private static List<SystemdUnit> show(HostSystem host, String pattern) throws IOException {
    List<SystemdUnit> units = new ArrayList<>();
    // Without --all, a pattern matches no inactive unit.
    for (String block :
        Splitter.on("\n\n").split(host.output("systemctl", "show", "--all", PROPERTIES, pattern))) {
      var properties = ImmutableListMultimap.<String, String>builder();
      block
          .lines()
          .map(Splitter.on('=').limit(2)::splitToList)
          .filter(pair -> pair.size() == 2)
          .forEach(pair -> properties.put(pair.getFirst(), pair.getLast()));
      units.add(new SystemdUnit(properties.build()));
    }
    return units.stream().filter(unit -> !unit.name().isEmpty()).toList();
  }

  /** Returns the value of a property, or an empty string. */
  String get(String property) {
    return properties.get(property).stream().findFirst().orElse("");
  }

  String name() {
    return get("Id");
  }

  boolean isActive() {
    return List.of("active", "reloading").contains(get("ActiveState"));
  }

  boolean isStopping() {
    // The job of an active unit can only be a stop or a restart that has not begun.
    return get("ActiveState").equals("deactivating") || (isActive() && hasJob());
  }

  /** Returns whether the unit is neither running, starting nor stopping. */
  boolean isDown() {
    return List.of("inactive", "failed").contains(get("ActiveState"));
  }

  /** Returns whether a start, stop or restart is queued or in progress. */
  boolean hasJob() {
    return !List.of("", "0").contains(get("Job"));
  }

  /** Returns when the unit last became active, or 0 if systemd does not know. */
  long activeSince() {
    return number("ActiveEnterTimestampMonotonic");
  }

  /** Returns a number, such as {@code MainPID}, or 0 if the unit lacks the property. */
  long number(String property) {
    return get(property).isEmpty() ? 0 : Long.parseLong(get(property));
  }

  /** Returns the environment files in the syntax of a unit, where "-" marks an optional one. */
  List<String> environmentFiles() {
    return properties.get("EnvironmentFiles").stream()
        .filter(value -> !value.isEmpty())
        .map(value ->
            (value.endsWith("=yes)") ? "-" : "")
                + value.replaceFirst(" \\(ignore_errors=\\w+\\)$", ""))
        .toList();
  }

  /**
   * Returns the command that starts mirrorctl, with unexpanded variables and without a wrapper such
   * as {@code taskset}. The result is empty if a script starts the program.
   */
  Optional<List<String>> command(HostSystem host) {
    Matcher found = COMMAND.matcher(get("ExecStart"));
    if (!found.find()) {
      return Optional.empty();
    }
    // systemctl prints no quotes, so only the running process shows which spaces separate nothing.
    String text = found.group(1);
    for (String argument : runningArguments(host)) {
      text = text.replace(argument, argument.replace(' ', '\0'));
    }
    List<String> words =
        Splitter.on(' ')
            .splitToStream(text)
            .map(word -> word.replace('\0', ' '))
            .dropWhile(word -> !word.equals("mirrorctl") && !word.endsWith("/mirrorctl"))
            .toList();
    return words.size() < 2 ? Optional.empty() : Optional.of(words);
  }

  private List<String> runningArguments(HostSystem host) {
    try {
      return Splitter.on('\0')
          .splitToList(
              new String(
                  Files.readAllBytes(host.path("/proc/%s/cmdline".formatted(number("MainPID")))),
                  StandardCharsets.UTF_8));
    } catch (IOException e) {
      return List.of(); // The unit has no process.
    }
  }
}

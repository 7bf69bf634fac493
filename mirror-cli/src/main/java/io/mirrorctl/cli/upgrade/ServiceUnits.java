package io.mirrorctl.cli.upgrade;

import com.google.common.base.Splitter;
import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.node.host.SystemdUnit;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** Finds the units of the services that an upgrade concerns, and the commands that they run. */
final class ServiceUnits {
  private static final String[] PROPERTIES = {
    "LoadState",
    "UnitFileState",
    "MainPID",
    "NeedDaemonReload",
    "ExecStart",
    "Environment",
    "EnvironmentFiles",
    "User",
    "Group",
    "WorkingDirectory",
    "TriggeredBy",
    "ActiveEnterTimestampMonotonic"
  };
  private static final Pattern COMMAND = Pattern.compile("argv\\[]=(.*?) ; ignore_errors=");

  private ServiceUnits() {}

  /** Returns the loaded services of mirrorctl. */
  static List<SystemdUnit> all(HostSystem host) throws IOException {
    return host.runsSystemd()
        ? host.systemd().showMatching("mirrorctl*.service", PROPERTIES)
        : List.of();
  }

  /** Returns whether a unit runs, or would start at the next boot. */
  static boolean isInUse(SystemdUnit unit) {
    return !unit.isInactive() || unit.get("UnitFileState").startsWith("enabled");
  }

  /** Returns whether a unit runs a node, a disk server or a ZooKeeper server. */
  static boolean isServer(HostSystem host, SystemdUnit unit) {
    return command(host, unit).orElse(List.of()).stream()
        .anyMatch(Set.of("node", "serve-disk", "zookeeper")::contains);
  }

  /** Returns a unit, which need not exist. */
  static SystemdUnit named(HostSystem host, String name) throws IOException {
    return host.systemd().show(List.of(name), PROPERTIES).getFirst();
  }

  /**
   * Returns the command that starts mirrorctl, with unexpanded variables and without a wrapper such
   * as {@code taskset}. The result is empty if a script starts the program.
   */
  static Optional<List<String>> command(HostSystem host, SystemdUnit unit) {
    Matcher found = COMMAND.matcher(unit.get("ExecStart"));
    if (!found.find()) {
      return Optional.empty();
    }
    // systemctl prints no quotes, so only the running process shows which spaces separate nothing.
    String text = found.group(1);
    for (String argument : runningArguments(host, unit)) {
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

  private static List<String> runningArguments(HostSystem host, SystemdUnit unit) {
    try {
      return Splitter.on('\0')
          .splitToList(
              new String(
                  Files.readAllBytes(
                      host.path("/proc/%s/cmdline".formatted(unit.number("MainPID")))),
                  StandardCharsets.UTF_8));
    } catch (IOException e) {
      return List.of(); // The unit has no process.
    }
  }
}

package io.mirrorctl.cli.attach;

import io.mirrorctl.core.block.ShellQuoter;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.host.Systemd;
import io.mirrorctl.node.host.SystemdUnit;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * Checks that the units of {@code attach --failover} exist, and that nothing else starts them.
 *
 * @param directory the mount point, whose contents may be unavailable during the check
 */
record FailoverUnitCheck(Systemd systemd, Optional<Path> directory) {
  private static final String[] PROPERTIES = {
    "LoadState", "UnitFileState", "Triggers", "TriggeredBy", "ConsistsOf", "Accept"
  };
  private static final Pattern DEBIAN_POSTGRESQL =
      Pattern.compile("postgresql@([0-9.]+)-(.+)\\.service");

  /**
   * The units under their canonical names.
   *
   * @param listed the units that the user has listed
   * @param bound those units, and the ones that they activate or consist of
   */
  record Result(List<String> listed, List<String> bound) {
    /** Checks that the names of the cluster's settings are no aliases on this host. */
    void requireListed(List<String> names) throws CommandException {
      if (!listed.equals(names)) {
        throw new CommandException(
            ExitCode.FAILED,
            "the units %s are called %s on this host; use those names"
                .formatted(String.join(", ", names), String.join(", ", listed)));
      }
    }
  }

  /**
   * Checks the units, and reports all problems together.
   *
   * @param managed the units that failover already runs on this host for this array
   */
  Result run(List<String> names, List<String> managed) throws IOException {
    // Otherwise, systemd would not know of a change in a file such as PostgreSQL's start.conf.
    var _ = systemd.tryRun("daemon-reload");
    Set<String> listed = new LinkedHashSet<>();
    Set<String> bound = new LinkedHashSet<>();
    for (SystemdUnit unit : systemd.show(names, PROPERTIES)) {
      listed.add(unit.name());
      bound.add(unit.name());
      bound.addAll(unit.units("Triggers"));
      unit.units("ConsistsOf").stream().filter(one -> one.endsWith(".service")).forEach(bound::add);
    }
    List<String> problems = new ArrayList<>();
    for (SystemdUnit unit : systemd.show(List.copyOf(bound), PROPERTIES)) {
      if (!unit.get("LoadState").equals("loaded")) {
        problems.add(notLoaded(unit));
        continue;
      }
      if (listed.contains(unit.name())) {
        checkAssertions(unit.name(), problems);
      }
      if (unit.get("Accept").equals("yes")) {
        problems.add(
            "%s has Accept=yes, so its processes could outlive the lease; list a service that accepts connections itself"
                .formatted(unit.name()));
      }
      checkDisabled(unit, problems);
      if (!unit.isDown() && !managed.contains(unit.name())) {
        problems.add("%s is running; run systemctl stop %s".formatted(unit.name(), quoted(unit)));
      }
      for (SystemdUnit trigger : systemd.show(unit.units("TriggeredBy"), PROPERTIES)) {
        if (!bound.contains(trigger.name()) && (isEnabled(trigger) || !trigger.isDown())) {
          problems.add(
              "%s starts %s on every host; run systemctl disable --now %3$s, and add --start %3$s if it is needed"
                  .formatted(trigger.name(), unit.name(), quoted(trigger)));
        }
      }
    }
    if (!problems.isEmpty()) {
      throw new CommandException(ExitCode.FAILED, String.join(". ", problems));
    }
    return new Result(List.copyOf(listed), List.copyOf(bound));
  }

  private static String notLoaded(SystemdUnit unit) {
    return switch (unit.get("LoadState")) {
      case "not-found" ->
          "this host has no unit %s; install the service, or correct the name"
              .formatted(unit.name());
      case "masked" -> "%s is masked; run systemctl unmask %s".formatted(unit.name(), quoted(unit));
      default ->
          "systemd cannot load %s; see systemctl status %s".formatted(unit.name(), quoted(unit));
    };
  }

  private static void checkDisabled(SystemdUnit unit, List<String> problems) {
    if (isEnabled(unit)) {
      Matcher postgresql = DEBIAN_POSTGRESQL.matcher(unit.name());
      boolean generated = unit.get("UnitFileState").equals("enabled-runtime");
      problems.add(
          "%s starts at boot, but only failover may start it; %s"
              .formatted(
                  unit.name(),
                  generated && postgresql.matches()
                      ? "write manual into /etc/postgresql/%s/%s/start.conf"
                          .formatted(postgresql.group(1), postgresql.group(2))
                      : "run systemctl disable " + (generated ? "--runtime " : "") + quoted(unit)));
    }
  }

  private static boolean isEnabled(SystemdUnit unit) {
    return unit.get("UnitFileState").startsWith("enabled");
  }

  /** systemd loads any instance of a template, so only its assertions reveal a mistyped name. */
  private void checkAssertions(String unit, List<String> problems) throws IOException {
    String instance = unit.replaceFirst("^[^@]*@?", "").replaceFirst("\\.[a-z]+$", "");
    List<String> paths = new ArrayList<>();
    for (String line : systemd.definition(unit).lines().toList()) {
      if (line.equals("AssertPathExists=")) {
        paths.clear();
      } else if (line.startsWith("AssertPathExists=/")) {
        paths.add(
            line.substring(line.indexOf('/'))
                .strip()
                .replace("%i", instance)
                .replace("%I", instance.replace('-', '/')));
      }
    }
    for (String path : paths) {
      if (!path.matches(".*[%\\\\].*") && isMissing(Path.of(path))) {
        problems.add(
            "%s requires %s, which does not exist; correct the name, or configure the service"
                .formatted(unit, path));
      }
    }
  }

  /** A path may lead onto the array, directly or through a link. */
  private boolean isMissing(Path path) {
    if (directory.isEmpty()) {
      return false; // Any directory may be one that an earlier unit mounts.
    }
    for (Path part = path; part != null; part = part.getParent()) {
      if (directory.equals(Optional.of(part)) || Files.isSymbolicLink(part)) {
        return false;
      }
    }
    return Files.notExists(path);
  }

  private static String quoted(SystemdUnit unit) {
    return ShellQuoter.quote(unit.name());
  }
}

package io.mirrorctl.cli.upgrade;

import io.mirrorctl.cli.host.EnvironmentFileChecker;
import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.host.SystemdUnit;
import java.io.IOException;
import java.nio.file.Files;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Optional;
import java.util.function.Consumer;

/**
 * Checks that the installed version accepts the settings of a service. It runs the command of the
 * service with {@code --check} in a transient unit, so that systemd itself reads the environment
 * files and expands their variables.
 */
record ServerCheck(HostSystem host, Consumer<String> notes) {
  /** A file replaces {@code systemd-run --pipe}, which needs D-Bus. */
  private static final String OUTPUT = "/run/mirrorctl-upgrade.check";

  /**
   * Checks a node, a disk server or a ZooKeeper server.
   *
   * @throws CommandException if the service would not start
   */
  void check(SystemdUnit unit) throws IOException {
    checkEnvironmentFiles(unit);
    Optional<List<String>> command = ServiceUnits.command(host, unit);
    if (command.isEmpty()) {
      notes.accept(
          "the settings of %s cannot be checked, because a script starts the program"
              .formatted(unit.name()));
      return;
    }
    Files.deleteIfExists(host.path(OUTPUT));
    try {
      var _ = host.programs().run(checkCommand(unit, command.get()));
    } catch (IOException e) {
      String reason =
          host.read(OUTPUT)
              .orElse("")
              .lines()
              .filter(line -> line.startsWith("mirrorctl: ") && !line.contains(": note: "))
              .map(line -> line.substring("mirrorctl: ".length()))
              .findFirst()
              .orElse(String.valueOf(e.getMessage()));
      throw rejection(unit, reason);
    } finally {
      Files.deleteIfExists(host.path(OUTPUT));
    }
  }

  /** Checks that the environment files of any service exist, and that systemd ignores no line. */
  void checkEnvironmentFiles(SystemdUnit unit) throws CommandException {
    for (String entry : unit.environmentFiles()) {
      String file = entry.replaceFirst("^-", "");
      if (entry.equals(file) && !file.contains("*") && Files.notExists(host.path(file))) {
        throw rejection(unit, file + " does not exist");
      }
      Optional<String> fault = EnvironmentFileChecker.check(host.path(file));
      if (fault.isPresent()) {
        throw rejection(unit, fault.get());
      }
    }
  }

  private static List<String> checkCommand(SystemdUnit unit, List<String> command) {
    List<String> words = new ArrayList<>();
    Collections.addAll(
        words,
        "systemd-run",
        "--quiet",
        "--collect",
        "--description=Check of the settings of " + unit.name(),
        "--property=Type=oneshot",
        "--property=TimeoutStartSec=120",
        "--property=StandardOutput=file:" + OUTPUT,
        // These options may name a port or a file that the running service uses.
        "--property=UnsetEnvironment=MIRRORCTL_JAVA_OPTS JAVA_TOOL_OPTIONS JDK_JAVA_OPTIONS");
    for (String property : List.of("Environment", "User", "Group", "WorkingDirectory")) {
      if (!unit.get(property).isEmpty()) {
        words.add("--property=%s=%s".formatted(property, unit.get(property)));
      }
    }
    unit.environmentFiles().forEach(file -> words.add("--property=EnvironmentFile=" + file));
    words.add("--");
    words.addAll(command);
    words.add("--check");
    if (command.contains("serve-disk") && !unit.get("TriggeredBy").isEmpty()) {
      words.add("--nbd=localhost:0"); // This address stands for the socket that systemd passes.
    }
    return words;
  }

  private static CommandException rejection(SystemdUnit unit, String reason) {
    return new CommandException(
        ExitCode.USAGE,
        ("%s would not start with the installed version: %s. The service was left as it is; correct"
                + " this, or stop and disable the service, and repeat this command")
            .formatted(unit.name(), reason));
  }
}

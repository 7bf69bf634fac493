package io.mirrorctl.cli.upgrade;

import io.mirrorctl.attach.failover.FailoverConfig;
import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.host.SystemdUnit;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;

/**
 * Finds the attachments that would not return after a reboot, because they rely on the fallback of
 * release 0.6 to an unsafe NBD client.
 */
record BackendCheck(HostSystem host, HostProcesses processes) {
  /**
   * Checks the attachments that start automatically.
   *
   * @throws CommandException if one would be refused
   */
  void check() throws IOException {
    List<String> remedies = new ArrayList<>();
    for (SystemdUnit unit : ServiceUnits.all(host)) {
      if (unit.name().startsWith("mirrorctl-attach@") && ServiceUnits.isInUse(unit)) {
        List<String> files =
            unit.environmentFiles().stream().map(file -> file.replaceFirst("^-", "")).toList();
        if (!files.isEmpty() && !choosesBackend(unit, files)) {
          remedies.add("add it to OPTIONS in " + files.getLast());
        }
      }
    }
    for (String array : FailoverConfig.arraysIn(host.path(FailoverConfig.DIRECTORY))) {
      String file = FailoverConfig.file(array);
      if (host.read(file).orElse("").lines().noneMatch(line -> line.startsWith("via="))) {
        remedies.add("add the line via=NBD to " + file);
      }
    }
    Optional<String> reason =
        remedies.isEmpty() ? Optional.empty() : processes.whyNbdMustBeRequested();
    if (reason.isPresent()) {
      throw new CommandException(
          ExitCode.USAGE,
          "nothing was changed, because this release would not attach arrays at the next boot: %s: %s. Then repeat this command"
              .formatted(reason.get(), String.join(", and ", remedies)));
    }
  }

  private boolean choosesBackend(SystemdUnit unit, List<String> files) throws IOException {
    var settings = new StringBuilder(unit.get("ExecStart")).append(unit.get("Environment"));
    for (String file : files) {
      settings.append(host.read(file).orElse("").replaceAll("(?m)^\\s*#.*", ""));
    }
    return settings.indexOf("--via") >= 0;
  }
}

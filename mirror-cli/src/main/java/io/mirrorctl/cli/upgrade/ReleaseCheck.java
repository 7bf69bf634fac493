package io.mirrorctl.cli.upgrade;

import io.mirrorctl.attach.AttachmentReloader.Supervisor;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.ServiceKind;
import io.mirrorctl.node.daemon.versions.HostService;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;

/**
 * Finds the processes of release 0.5 or older. They include the supervisors of attachments, which
 * survive an upgrade to 0.6, and whose devices the workers of this release refuse to serve.
 */
record ReleaseCheck(HostProcesses processes) {
  /**
   * Checks the processes of this host.
   *
   * @throws CommandException if one is too old
   */
  void check() throws IOException {
    List<HostService> old =
        processes.scanSystem().stream().filter(HostService::runsUnsupportedRelease).toList();
    List<String> services = new ArrayList<>();
    List<String> arrays = new ArrayList<>();
    for (HostService process : old) {
      List<String> held = arraysOf(process);
      arrays.addAll(held);
      // A worker ends with its supervisor.
      if (held.isEmpty() && process.kind() != ServiceKind.ATTACH_WORKER) {
        services.add("%s (process %d)".formatted(process.label(), process.pid()));
      }
    }
    List<String> remedies = new ArrayList<>();
    if (!services.isEmpty()) {
      remedies.add(
          "These services run such a release: %s. Upgrade to 0.6 first, or stop all old services and start the new ones."
              .formatted(String.join(", ", services)));
    }
    if (!arrays.isEmpty()) {
      remedies.add(
          "These arrays have a supervisor of such a release, which no upgrade replaces: %s. Detach them with mirrorctl detach, using 0.6 or the release that has attached them, and attach them again with release 0.6 or later."
              .formatted(String.join(", ", arrays)));
    }
    if (old.stream().anyMatch(process -> process.kind() == ServiceKind.ATTACH_SERVICE)) {
      remedies.add(
          "The attach service exits when this host neither holds nor stands by for an array.");
    }
    if (!remedies.isEmpty()) {
      throw new CommandException(
          ExitCode.USAGE,
          "nothing was changed, because this release cannot work with processes of release 0.5 or older. %s Then repeat this command"
              .formatted(String.join(" ", remedies)));
    }
  }

  private List<String> arraysOf(HostService process) throws IOException {
    return processes.supervisors().stream()
        .filter(supervisor -> supervisor.pid() == process.pid())
        .map(Supervisor::arrays)
        .flatMap(List::stream)
        .toList();
  }
}

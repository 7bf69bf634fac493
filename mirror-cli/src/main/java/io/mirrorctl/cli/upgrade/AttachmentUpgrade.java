package io.mirrorctl.cli.upgrade;

import io.mirrorctl.attach.AttachmentReloader.Supervisor;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.ServiceKind;
import io.mirrorctl.node.daemon.versions.HostService;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;

/**
 * Replaces the outdated workers of this host's attachments. Supervisors are never restarted, so
 * nothing is unmounted, and no failover lease is interrupted.
 *
 * @param timeout the limit for each reload
 */
record AttachmentUpgrade(HostProcesses processes, Optional<Duration> timeout) {
  private static final Duration RELOAD_TIMEOUT = Duration.ofMinutes(2);

  /** Returns the supervisors that have an outdated worker. */
  List<Supervisor> reloadable() throws IOException {
    List<HostService> running = processes.scan();
    return processes.supervisors().stream()
        .filter(supervisor -> !outdatedWorkers(supervisor, running).isEmpty())
        .toList();
  }

  /** Returns the supervisors whose worker is running. */
  List<Supervisor> withWorker() throws IOException {
    List<HostService> running = processes.scan();
    return processes.supervisors().stream()
        .filter(supervisor ->
            running.stream()
                .anyMatch(one ->
                    one.kind() == ServiceKind.ATTACH_WORKER && one.parentPid() == supervisor.pid()))
        .toList();
  }

  /** Returns the supervisors that are outdated themselves. */
  List<Supervisor> outdated() throws IOException {
    List<HostService> running = processes.scan();
    List<Supervisor> all = new ArrayList<>(processes.supervisors());
    for (HostService one : running) {
      // The attach service of a standby holds no array.
      if (one.kind() == ServiceKind.ATTACH_SERVICE
          && all.stream().noneMatch(supervisor -> supervisor.pid() == one.pid())) {
        all.add(new Supervisor(one.pid(), true, List.of(), Optional.empty()));
      }
    }
    return all.stream()
        .filter(supervisor ->
            running.stream().anyMatch(one -> one.pid() == supervisor.pid() && !one.runsInstalled()))
        .toList();
  }

  /**
   * Reloads the attachments of a supervisor, and waits until its outdated worker has exited.
   *
   * @throws CommandException if the old worker keeps running
   */
  void reload(Supervisor supervisor) throws IOException, InterruptedException {
    List<Long> old = outdatedWorkers(supervisor, processes.scan());
    try {
      processes.reload(supervisor);
    } catch (CommandException e) {
      throw failure(supervisor, String.valueOf(e.getMessage()));
    }
    long start = processes.millis();
    while (outdatedWorkers(supervisor, processes.scan()).stream().anyMatch(old::contains)) {
      Optional<String> reason =
          processes.supervisors().stream()
              .filter(current -> current.pid() == supervisor.pid())
              .findAny()
              .flatMap(Supervisor::reloadFailure);
      // The failure of an earlier reload stays recorded until this one has ended.
      if ((reason.isPresent() && !reason.equals(supervisor.reloadFailure()))
          || processes.millis() - start >= timeout.orElse(RELOAD_TIMEOUT).toMillis()) {
        throw failure(supervisor, reason.orElse("the old worker has not exited in time"));
      }
      processes.pause();
    }
  }

  private static List<Long> outdatedWorkers(Supervisor supervisor, List<HostService> running) {
    return running.stream()
        .filter(one -> one.kind() == ServiceKind.ATTACH_WORKER && !one.runsInstalled())
        .filter(worker -> worker.parentPid() == supervisor.pid())
        .map(HostService::pid)
        .toList();
  }

  private static CommandException failure(Supervisor supervisor, String reason) {
    return new CommandException(
        ExitCode.FAILED,
        ("the attachment of %s was not reloaded: %s. It stays attached; correct this, and run"
                + " mirrorctl upgrade to continue")
            .formatted(String.join(", ", supervisor.arrays()), reason));
  }
}

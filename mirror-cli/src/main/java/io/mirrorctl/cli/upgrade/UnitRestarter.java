package io.mirrorctl.cli.upgrade;

import static java.util.Objects.requireNonNullElse;

import com.google.common.base.Splitter;
import com.google.common.primitives.Longs;
import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.host.SystemdUnit;
import java.io.IOException;
import java.nio.file.Files;
import java.time.Duration;
import java.util.List;
import java.util.Optional;

/**
 * Restarts one unit at a time, and waits until it runs again. A restart is a single job of systemd,
 * which continues if this process dies. A file names the unit until the restart has succeeded, so
 * that a later command can tell it from the units that the operator has stopped.
 *
 * @param timeout the limit for a whole restart
 */
record UnitRestarter(HostSystem host, HostProcesses processes, Optional<Duration> timeout) {
  private static final String RECORD = "/run/mirrorctl-upgrade.restart";

  /** This limit excludes the stop, during which a disk server may wait for a rebuild. */
  private static final Duration START_TIMEOUT = Duration.ofMinutes(5);

  /** The number of automatic restarts after which a service counts as failed. */
  private static final int MAX_AUTOMATIC_RESTARTS = 2;

  /**
   * Returns the unit whose restart an earlier command has not completed, unless the operator has
   * disabled or masked it since, or has stopped it after it had come back.
   */
  Optional<SystemdUnit> unfinished() throws IOException {
    List<String> words = Splitter.on(' ').splitToList(host.read(RECORD).orElse(""));
    if (words.size() != 3) {
      return Optional.empty();
    }
    SystemdUnit unit = ServiceUnits.named(host, words.getFirst());
    String enablement = unit.get("UnitFileState");
    boolean cameBack = unit.activeSince() > requireNonNullElse(Longs.tryParse(words.getLast()), 0L);
    boolean stopped = unit.isStopping() || unit.get("ActiveState").equals("inactive");
    return Optional.of(unit)
        .filter(_ -> !(cameBack && stopped))
        .filter(_ -> unit.hasJob() || !unit.isActive())
        .filter(_ -> enablement.equals(words.get(1)) || enablement.startsWith("enabled"));
  }

  /** Forgets the last restart. */
  void clear() throws IOException {
    Files.deleteIfExists(host.path(RECORD));
  }

  /**
   * Restarts or starts a unit.
   *
   * @throws CommandException if the service does not come back
   */
  void restart(SystemdUnit unit) throws IOException, InterruptedException {
    host.write(
        RECORD, "%s %s %s".formatted(unit.name(), unit.get("UnitFileState"), unit.activeSince()));
    // By default, systemd would also restart the units that require this one, such as a mount.
    host.systemd().run("restart", "--no-block", "--job-mode=ignore-requirements", unit.name());
    await(unit.name());
  }

  /** Waits for a restart that is in progress, as {@link #restart} does. */
  void await(String name) throws IOException, InterruptedException {
    long begun = processes.millis();
    long stopped = begun;
    while (true) {
      SystemdUnit unit = ServiceUnits.named(host, name);
      if (!unit.hasJob() && unit.isActive()) {
        clear();
        return;
      }
      boolean crashes =
          unit.get("SubState").equals("auto-restart")
              && unit.number("NRestarts") >= MAX_AUTOMATIC_RESTARTS;
      if (!unit.hasJob() && (unit.isInactive() || crashes)) {
        throw failure(name, "has failed to start");
      }
      long now = processes.millis();
      if (unit.isStopping()) {
        stopped = now;
      }
      if (timeout.isPresent()
          ? now - begun >= timeout.get().toMillis()
          : now - stopped >= START_TIMEOUT.toMillis()) {
        throw failure(name, unit.isStopping() ? "is still stopping" : "is still starting");
      }
      processes.pause();
    }
  }

  private static CommandException failure(String unit, String state) {
    return new CommandException(
        ExitCode.FAILED,
        ("%1$s %2$s, so no further service was restarted; find the reason with journalctl -u %1$s,"
                + " and then run mirrorctl upgrade to continue")
            .formatted(unit, state));
  }
}

package io.mirrorctl.cli.setup;

import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.HostShutdownReadiness;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.TreeSet;
import java.util.function.Consumer;

/**
 * The checks around a run of {@code setup} that restarts the servers of this host. The run begins
 * only if the arrays can do without the host, and ends when their redundancy has returned.
 */
final class HostRestart {
  /** How long a check waits for the effects of a pass that has just ended on another host. */
  static final int SETTLE_SECONDS = 15;

  private static final int RESYNC_SECONDS = 600;

  private final HostSystem host;
  private final RunningServices services;
  private final Consumer<String> notes;

  /** The arrays whose redundancy must return. */
  private final Set<String> redundant = new TreeSet<>();

  HostRestart(HostSystem host, RunningServices services, Consumer<String> notes) {
    this.host = host;
    this.services = services;
    this.notes = notes;
  }

  /**
   * Checks that the cluster can do without the node and the disk servers of this host.
   *
   * @throws CommandException if it cannot
   */
  void check(HostSetupSettings running, boolean restartsZooKeeper)
      throws IOException, InterruptedException {
    if (!host.runsSystemd()) {
      return; // The operator restarts the services.
    }
    List<String> diskUnits = new ArrayList<>();
    for (String unit : running.served().stream().map(HostConfigFileGenerator::diskUnit).toList()) {
      if (host.systemd().isActive(unit)) {
        diskUnits.add(unit);
      }
    }
    require(
        "the services of this host cannot be restarted safely",
        () -> risks(diskUnits, restartsZooKeeper));
    if (!isNodeStopped()) {
      redundant.addAll(services.redundantArrays());
    }
  }

  private List<String> risks(List<String> diskUnits, boolean restartsZooKeeper)
      throws IOException, InterruptedException {
    String unknown =
        ". If no array needs the disks of this host, run systemctl stop %s instead"
            .formatted(String.join(" ", diskUnits));
    if (isNodeStopped()) {
      return diskUnits.isEmpty()
          ? List.of()
          : List.of(
              "its node is not running, so its disks may hold the only copy; run systemctl start "
                  + HostConfigFileGenerator.NODE_UNIT
                  + unknown);
    }
    List<String> risks = new ArrayList<>();
    if (!diskUnits.isEmpty()) {
      for (String array : services.stoppedArrays()) {
        risks.add(
            array
                + " is stopped on this node, so its copies cannot be checked; start it"
                + unknown);
      }
    }
    for (HostShutdownReadiness.Reason reason : services.readiness().reasons()) {
      switch (reason.kind()) {
        case "no-standby" -> {} // The services of a failover mount are not restarted.
        case "zookeeper" -> {
          if (restartsZooKeeper) {
            risks.add(reason.text());
          }
        }
        case "array-unavailable" -> {
          if (!diskUnits.isEmpty()) {
            risks.add(reason.text() + unknown);
          }
        }
        case "last-copy" -> {
          if (!diskUnits.isEmpty()) {
            risks.add(reason.text() + ", or stop the array on all nodes");
          }
        }
        default -> risks.add(reason.text());
      }
    }
    return risks;
  }

  /** A condition, which holds if it finds no obstacles. */
  interface Check {
    List<String> obstacles() throws IOException, InterruptedException;
  }

  /** Waits briefly for a condition, and otherwise refuses the command with its obstacles. */
  void require(String refusal, Check check) throws IOException, InterruptedException {
    List<String> obstacles = settle(check, SETTLE_SECONDS);
    if (!obstacles.isEmpty()) {
      throw new CommandException(
          ExitCode.PROTECTED,
          "%s, so nothing was changed: %s. Then repeat this command"
              .formatted(refusal, String.join(". Also, ", obstacles)));
    }
  }

  /** Repeats a check until it finds no obstacle or the time is up, and returns its last result. */
  private List<String> settle(Check check, int seconds) throws IOException, InterruptedException {
    long deadline = services.millis() + seconds * 1000L;
    List<String> obstacles = check.obstacles();
    while (!obstacles.isEmpty() && services.millis() < deadline) {
      services.pause();
      obstacles = check.obstacles();
    }
    return obstacles;
  }

  /** Waits until the arrays that had all their copies at the {@link #check} have them again. */
  void awaitRedundancy() throws IOException, InterruptedException {
    if (redundant.isEmpty()) {
      return;
    }
    notes.accept(
        "waiting until all copies of %s are in sync".formatted(String.join(", ", redundant)));
    List<String> degraded = settle(this::degradedArrays, RESYNC_SECONDS);
    if (!degraded.isEmpty()) {
      throw new CommandException(
          ExitCode.FAILED,
          "this host has completed its pass, but the copies of %s are not in sync yet; check mirrorctl status, and continue with the next host when they are"
              .formatted(String.join(", ", degraded)));
    }
  }

  private List<String> degradedArrays() throws IOException, InterruptedException {
    Set<String> recovered = isNodeStopped() ? Set.of() : services.redundantArrays();
    return redundant.stream().filter(array -> !recovered.contains(array)).toList();
  }

  /** A node that still waits for ZooKeeper counts as stopped, because it would never reply. */
  boolean isNodeStopped() throws IOException {
    return host.runsSystemd() && !host.systemd().isActive(HostConfigFileGenerator.NODE_UNIT);
  }
}

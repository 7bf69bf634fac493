package io.mirrorctl.cli.command.base;

import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.control.ControlSocketFile;
import io.mirrorctl.node.host.Systemd;
import io.mirrorctl.node.host.SystemdUnit;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;

/** What the host knows about a node that does not answer on its control socket. */
public enum NodeServiceState {
  /** The service is making its first attempt to start, or is queued for it. */
  STARTING,
  /** The service has exited, and systemd starts it again. */
  RESTARTING,
  /** The host is a witness, which runs a ZooKeeper server but no node. */
  WITNESS,
  /** The node is no service, or systemd is not starting it. */
  OTHER;

  private static final String UNIT = "mirrorctl@node";

  /** Returns the state of the service that owns a socket. This method may block briefly. */
  public static NodeServiceState at(Path socket) {
    return socket.equals(ControlSocketFile.SERVICE_PATH) ? onHost(Path.of("/")) : OTHER;
  }

  /** Returns the state of the node's service on the host that has the given root directory. */
  static NodeServiceState onHost(Path root) {
    if (Files.exists(root.resolve("etc/mirrorctl/zoo.cfg"))
        && Files.notExists(root.resolve("etc/mirrorctl/node.yaml"))) {
      return WITNESS;
    }
    return Systemd.runs(root) ? of(Systemd.LOCAL) : OTHER;
  }

  /** Asks systemd for the state of the node that {@code setup} installs. */
  public static NodeServiceState of(Systemd systemd) {
    try {
      SystemdUnit unit = systemd.show(List.of(UNIT)).getFirst();
      if (!unit.get("ActiveState").equals("activating") && !(unit.isInactive() && unit.hasJob())) {
        return OTHER;
      }
      return unit.restarts() > 0 || unit.get("SubState").startsWith("auto-restart")
          ? RESTARTING
          : STARTING;
    } catch (IOException e) {
      return OTHER;
    }
  }

  /**
   * Replaces the advice to start a node if systemd is already doing that, or if the host needs
   * none.
   */
  public IOException explain(CommandException failure) {
    if (this == OTHER) {
      return failure;
    }
    if (this == WITNESS) {
      return new CommandException(
          ExitCode.NO_NODE,
          "no node answers at %s, because this host is a witness and runs only a ZooKeeper server; run the command on a host that has a node"
              .formatted(ControlSocketFile.SERVICE_PATH),
          failure);
    }
    String reason =
        this == STARTING
            ? "it is still starting; in a cluster, it waits until most of the hosts are set up and running"
            : "it has exited, and systemd is starting it again";
    return new CommandException(
        ExitCode.NO_NODE,
        "no node answers at %s yet: %s; if this persists, read journalctl -u %s"
            .formatted(ControlSocketFile.SERVICE_PATH, reason, UNIT),
        failure);
  }
}

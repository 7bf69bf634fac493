package io.mirrorctl.cli.setup;

import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.health.KeyRecord;
import java.io.IOException;
import java.util.List;

/** Keeps ZooKeeper at exactly one majority while a host applies a list that drops other hosts. */
record HostDropCheck(HostNetwork network, KeyRecordAccess record) {
  /**
   * Checks a change of the host list.
   *
   * @param force whether to accept a brief loss of the majority
   * @throws CommandException if the change is not safe now
   */
  void check(ClusterDefinition before, HostSetupSettings settings, boolean force)
      throws IOException, InterruptedException {
    ClusterDefinition after = settings.cluster().orElseThrow();
    for (ClusterHost old : before.voters()) {
      if (after.host(old.name()).isEmpty() && isRunning(old)) {
        checkSuccession(old, before, settings);
      }
    }
    // The list of refused hosts is read only when a server starts.
    if (!force
        && settings.self().votes()
        && before.voters().equals(after.voters())
        && !before.keys().history().dropped().equals(after.keys().history().dropped())) {
      for (ClusterHost voter : after.voters()) {
        if (!voter.equals(settings.self()) && !isRunning(voter)) {
          throw new CommandException(
              ExitCode.PROTECTED,
              "%s does not respond, so ZooKeeper would lose its majority while this host restarts its server; start it first, or add --force, which can pause all arrays"
                  .formatted(voter.name()));
        }
      }
    }
  }

  /**
   * The successor of a running server has the same ID. If it started before both other servers
   * refused its predecessor, each of them could form a majority with a different one.
   */
  private void checkSuccession(
      ClusterHost old, ClusterDefinition before, HostSetupSettings settings)
      throws IOException, InterruptedException {
    List<ClusterHost> voters = settings.cluster().orElseThrow().voters();
    ClusterHost successor = voters.get(old.serverId() - 1);
    if (successor.address().equals(old.address())) {
      return;
    }
    if (before.host(successor.name()).isEmpty()) {
      throw new CommandException(
          ExitCode.PROTECTED,
          "%1$s still runs a ZooKeeper server, which can pass only to a host of the cluster; first add %2$s to the cluster, and then drop %1$s"
              .formatted(old.name(), successor.name()));
    }
    if (successor.equals(settings.self())) {
      KeyRecord reported = record.read();
      List<String> first =
          voters.stream()
              .filter(voter -> !voter.equals(successor))
              .map(ClusterHost::name)
              .filter(name -> !reported.isRefusedBy(name, old.name()))
              .toList();
      if (!first.isEmpty()) {
        throw new CommandException(
            ExitCode.PROTECTED,
            "%s still runs the ZooKeeper server that this host would take over; first run this command on %s"
                .formatted(old.name(), String.join(" and ", first)));
      }
    }
  }

  private boolean isRunning(ClusterHost voter) {
    return network.acceptsConnections(voter.address(), ClusterHost.ZOOKEEPER_PORT);
  }
}

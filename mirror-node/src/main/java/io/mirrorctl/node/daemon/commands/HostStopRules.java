package io.mirrorctl.node.daemon.commands;

import com.google.common.collect.Maps;
import io.mirrorctl.cluster.upgrade.TurnState;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.dlm.zookeeper.ServerStatus;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.node.daemon.HostShutdownReadiness.Reason;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.function.Predicate;

/**
 * The rules of {@code ok-to-stop} that need no node. The command {@code upgrade} also applies them,
 * because its host may have no running node.
 *
 * @param isLocal whether a host name or address belongs to this host
 */
public record HostStopRules(Predicate<String> isLocal) {
  /** The rules for the host on which this process runs. */
  public static final HostStopRules OF_THIS_HOST =
      new HostStopRules(HostShutdownImpactAnalysis.OF_THIS_HOST.isLocal());

  /** Returns whether a ZooKeeper server, given as {@code host:port}, runs on this host. */
  public boolean runsServer(String server) {
    return isLocal.test(server.substring(0, server.lastIndexOf(':')));
  }

  /** Returns whether a disk server on this host exports a member. */
  public boolean servesDisk(String disk) {
    return NbdUri.hasNbdScheme(disk)
        && (!(NbdUri.parse(disk).address() instanceof Endpoint.Tcp tcp)
            || isLocal.test(tcp.host()));
  }

  /** Returns whether one of the disks would remain if this host stopped. */
  public boolean leavesDisk(List<String> disks) {
    return new HostShutdownImpactAnalysis(isLocal).leavesCopy(disks, disks);
  }

  /** Returns the objection if ZooKeeper would lose its majority without this host. */
  public Optional<Reason> checkZooKeeper(Map<String, ServerStatus> servers) {
    if (new HostShutdownImpactAnalysis(isLocal)
        .leavesMajority(Maps.transformValues(servers, ServerStatus::serving))) {
      return Optional.empty();
    }
    List<String> remedies = new ArrayList<>();
    Set<String> down = Maps.filterValues(servers, ServerStatus.DOWN::equals).keySet();
    if (!down.isEmpty()) {
      remedies.add("start ZooKeeper at " + String.join(", ", down));
    }
    servers.forEach((server, status) ->
        status
            .fault()
            .ifPresent(fault ->
                remedies.add(
                    "repair the server %s, which cannot store data because %s"
                        .formatted(server, fault.description()))));
    String advice =
        remedies.isEmpty()
            ? "run ZooKeeper on three hosts, and list all of them in the zookeeper setting"
            : String.join("; ", remedies);
    return Optional.of(
        new Reason("zookeeper", Optional.empty(), "ZooKeeper could lose its majority; " + advice));
  }

  /** Returns the objection if an upgrade may restart the services of a host at any moment. */
  public static Optional<Reason> checkTurn(Await.Task<TurnState> reader) {
    String text;
    try {
      TurnState turn = reader.run();
      if (!turn.isRunning()) {
        return Optional.empty();
      }
      text =
          "%s is being upgraded; wait until mirrorctl upgrade has finished there"
              .formatted(turn.holderName());
    } catch (IOException e) {
      text = "ZooKeeper does not say whether a host is being upgraded; run mirrorctl why";
    }
    return Optional.of(new Reason("upgrade", Optional.empty(), text));
  }
}

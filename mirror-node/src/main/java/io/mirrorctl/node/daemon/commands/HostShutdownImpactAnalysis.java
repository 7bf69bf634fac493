package io.mirrorctl.node.daemon.commands;

import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.net.MovedHosts;
import java.io.IOException;
import java.net.InetAddress;
import java.net.NetworkInterface;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.function.Predicate;

/**
 * An analysis of which disks and servers would remain if this host stopped.
 *
 * <p>A server counts as local if it uses one of this host's addresses. A container or address
 * translation can make a local server look remote. If no server looks local, the analysis therefore
 * assumes the worst case, in which the stopping host is the host that runs the most working
 * servers.
 *
 * @param isLocal whether a host name or address belongs to this host
 */
record HostShutdownImpactAnalysis(Predicate<String> isLocal) {
  static final HostShutdownImpactAnalysis OF_THIS_HOST =
      new HostShutdownImpactAnalysis(HostShutdownImpactAnalysis::isLocalAddress);

  /**
   * Returns whether an up-to-date copy of the data would remain if this host stopped. Disks without
   * a disk server are assumed to be on shared storage.
   */
  boolean leavesCopy(List<String> disks, List<String> inSyncDisks) {
    return inSyncDisks.stream().anyMatch(disk -> !NbdUri.hasNbdScheme(disk))
        || countSurvivors(diskHosts(disks), diskHosts(inSyncDisks)) > 0;
  }

  /**
   * Returns whether a majority of the servers would remain if this host stopped.
   *
   * @param servers whether each server, given as {@code host:port}, is currently serving
   */
  boolean leavesMajority(Map<String, Boolean> servers) {
    List<String> all =
        servers.keySet().stream().map(HostShutdownImpactAnalysis::serverHost).toList();
    List<String> serving =
        servers.keySet().stream()
            .filter(servers::get)
            .map(HostShutdownImpactAnalysis::serverHost)
            .toList();
    return countSurvivors(all, serving) > all.size() / 2;
  }

  private long countSurvivors(List<String> all, List<String> working) {
    if (all.stream().anyMatch(isLocal)) {
      return working.stream().filter(isLocal.negate()).count();
    }
    return working.size()
        - working.stream().mapToLong(host -> Collections.frequency(working, host)).max().orElse(0);
  }

  private static String serverHost(String server) {
    return server.substring(0, server.lastIndexOf(':'));
  }

  private static List<String> diskHosts(List<String> disks) {
    return disks.stream()
        .filter(NbdUri::hasNbdScheme)
        .map(disk ->
            NbdUri.parse(disk).address() instanceof Endpoint.Tcp tcp ? tcp.host() : "localhost")
        .toList();
  }

  private static boolean isLocalAddress(String host) {
    try {
      for (InetAddress address : MovedHosts.resolve(host)) {
        if (address.isLoopbackAddress()
            || address.isAnyLocalAddress()
            || NetworkInterface.getByInetAddress(address) != null) {
          return true;
        }
      }
      return false;
    } catch (IOException e) {
      return false; // The name of a stopped container does not resolve.
    }
  }
}

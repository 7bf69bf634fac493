package io.mirrorctl.cluster.simulation;

import io.mirrorctl.core.block.DiskServerShutdownListener;
import io.mirrorctl.core.block.DiskServerShutdownListener.Vote;
import java.time.Duration;
import java.util.EnumSet;
import java.util.List;
import java.util.Set;
import java.util.stream.Stream;

/** Stops and starts the disk servers of a simulated cluster. */
record SimulatedDiskServers(SimulatedCluster world) {
  private static Stream<DiskServerShutdownListener> listeners(
      SimulatedHost host, SimulatedSharedDisk member) {
    return host.incarnation().stream()
        .flatMap(incarnation -> member.pathsOf(incarnation).stream())
        .flatMap(path -> path.shutdownListener().stream());
  }

  /** Announces a shutdown to every node once, and returns their votes. */
  Set<Vote> announce(List<SimulatedSharedDisk> disks) {
    Set<Vote> votes = EnumSet.noneOf(Vote.class);
    for (SimulatedHost host : world.hosts()) {
      host.incarnation()
          .ifPresent(incarnation -> {
            var _ =
                incarnation.submit(() ->
                    votes.addAll(
                        disks.stream()
                            .flatMap(member -> listeners(host, member))
                            .map(DiskServerShutdownListener::onShutdownAnnounced)
                            .toList()));
          });
    }
    world.simulation().run(Duration.ofMillis(50));
    return votes;
  }

  void disconnect(List<SimulatedHost> hosts, SimulatedSharedDisk member) {
    for (SimulatedHost host : hosts) {
      host.connectivity().stall(member);
      host.connectivity().detectDisconnection(member);
      listeners(host, member).forEach(DiskServerShutdownListener::onServerExited);
    }
  }

  void restart(SimulatedSharedDisk member) {
    world.hosts().forEach(host -> host.connectivity().restore(member));
  }
}

package io.mirrorctl.dlm.simulation;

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
    return host.life().stream()
        .flatMap(life -> member.pathsOf(life).stream())
        .flatMap(path -> path.shutdownListener().stream());
  }

  /** Announces a shutdown to every node once, and returns their votes. */
  Set<Vote> announce(List<SimulatedSharedDisk> disks) {
    Set<Vote> votes = EnumSet.noneOf(Vote.class);
    for (SimulatedHost host : world.hosts()) {
      host.life()
          .ifPresent(life -> {
            var _ =
                life.ask(() ->
                    votes.addAll(
                        disks.stream()
                            .flatMap(member -> listeners(host, member))
                            .map(DiskServerShutdownListener::announced)
                            .toList()));
          });
    }
    world.simulation().run(Duration.ofMillis(50));
    return votes;
  }

  void disconnect(List<SimulatedHost> hosts, SimulatedSharedDisk member) {
    for (SimulatedHost host : hosts) {
      host.ways().clog(member);
      host.ways().detectDisconnection(member);
      listeners(host, member).forEach(DiskServerShutdownListener::ended);
    }
  }

  void restart(SimulatedSharedDisk member) {
    world.hosts().forEach(host -> host.ways().restore(member));
  }
}

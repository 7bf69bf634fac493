package io.mirrorctl.dlm.member;

import io.mirrorctl.dlm.simulation.SimulatedZooKeeper;
import io.mirrorctl.dlm.simulation.Simulation;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.function.UnaryOperator;

/** The base fixture of simulated nodes and the servers that coordinate their membership. */
abstract class MemberSetup {
  static final Duration LONG = Duration.ofMinutes(2);

  /** A fence agent that never confirms a fence. */
  static final FenceAgent NEVER =
      _ -> CompletableFuture.completedFuture(new FenceAgent.Answer.NotYet("never"));

  final Simulation simulation = new Simulation(7);
  final SimulatedZooKeeper servers = new SimulatedZooKeeper(simulation);

  SimulatedMember member(int number) {
    return member(MemberSettings.of(number));
  }

  SimulatedMember member(MemberSettings settings) {
    return new SimulatedMember(simulation, servers, settings, UnaryOperator.identity());
  }

  ClusterInfo info(SimulatedMember member) {
    return member.awaitResult(member.membership().clusterInfo());
  }

  static List<Integer> numbers(ClusterInfo info) {
    return info.active().stream().map(Incarnation::node).toList();
  }

  SimulatedMember neverFencing(int number) {
    return new SimulatedMember(
        simulation, servers, MemberSettings.of(number), ports -> ports.fencedBy(NEVER));
  }
}

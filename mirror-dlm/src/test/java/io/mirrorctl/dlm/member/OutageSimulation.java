package io.mirrorctl.dlm.member;

import io.mirrorctl.core.env.Invariant;
import io.mirrorctl.dlm.simulation.SimulatedNode;
import io.mirrorctl.dlm.simulation.SimulatedZooKeeper;
import io.mirrorctl.dlm.simulation.Simulation;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.SplittableRandom;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.function.Consumer;

/**
 * A simulation in which an outage affects several nodes that have fence agents and rejoin
 * automatically. The servers stop or become flaky, or several nodes are paused, disconnected or
 * restarted together. A live node must never be fenced, a node that was killed during the outage
 * must be fenced within a minute, and all live nodes must make progress.
 */
final class OutageSimulation {
  private static final Duration TIME_LIMIT = Duration.ofSeconds(60);

  private final Simulation simulation;
  private final SplittableRandom random;
  private final SimulatedZooKeeper servers;
  private final List<Host> hosts = new ArrayList<>();
  private final Set<Integer> fenced = new HashSet<>();

  OutageSimulation(long seed) {
    simulation = new Simulation(seed);
    random = simulation.random();
    servers = new SimulatedZooKeeper(simulation);
    int nodes = random.nextInt(2, 5);
    for (int number = 1; number <= nodes; number++) {
      hosts.add(new Host(number));
    }
  }

  /** A machine that runs successive incarnations of a node. */
  private final class Host implements MembershipListener {
    private final int number;
    private PastIncarnationIoTracker past = new PastIncarnationIoTracker();
    private SimulatedNode process;
    private Membership membership;
    private int incarnations;
    private boolean killed;
    private boolean paused;
    private boolean cut;
    private boolean joined;

    Host(int number) {
      this.number = number;
    }

    void startIncarnation() {
      if (killed) {
        return;
      }
      if (paused) {
        scheduleRejoin();
        return;
      }
      joined = false;
      process = simulation.node("n%d.%d".formatted(number, ++incarnations));
      if (cut) {
        process.cut();
      }
      membership =
          Membership.of(
              MemberSettings.of(number),
              MemberPorts.of(
                      process.loop(),
                      process.env(),
                      timeout -> servers.connectAsync(process, timeout).thenApply(store -> store),
                      this)
                  .after(past)
                  .fencedBy(this::fence));
      int incarnation = incarnations;
      var _ =
          membership
              .join(TIME_LIMIT)
              .thenAccept(result -> {
                joined = result instanceof JoinResult.Joined;
                if (!joined && incarnation == incarnations) {
                  scheduleRejoin();
                }
              });
    }

    private void scheduleRejoin() {
      simulation.after(randomDelay(Duration.ofSeconds(5)), this::startIncarnation);
    }

    private CompletionStage<FenceAgent.Answer> fence(Incarnation victim) {
      Invariant.check(
          victim.node() == number || hosts.get(victim.node() - 1).killed,
          "%s: node %d has %s fenced, which lives",
          simulation,
          number,
          victim);
      fenced.add(victim.node());
      return CompletableFuture.completedFuture(new FenceAgent.Answer.Fenced());
    }

    @Override
    public CompletionStage<Void> halted(HaltCode code, String text) {
      var ended = new CompletableFuture<Void>();
      process.loop().after(randomDelay(Duration.ofSeconds(2)), () -> ended.complete(null));
      scheduleRejoin();
      return ended;
    }

    void kill() {
      killed = true;
      process.kill();
    }

    void restart() {
      killed = false;
      past = new PastIncarnationIoTracker();
      startIncarnation();
    }

    void pause() {
      paused = true;
      process.pause();
    }

    void resume() {
      paused = false;
      if (!killed) {
        process.resume();
      }
    }

    void cut() {
      cut = true;
      process.cut();
    }

    void restore() {
      cut = false;
      if (!killed) {
        process.restore();
      }
    }

    boolean isUpOrKilled() {
      return killed || (joined && membership.lease().isValid());
    }
  }

  private Duration randomDelay(Duration limit) {
    return Duration.ofNanos(random.nextLong(limit.toNanos()));
  }

  /** Runs the simulation to its end, and throws if an invariant is violated. */
  void run() {
    hosts.forEach(Host::startIncarnation);
    awaitAllUp("at first");
    simulation.run(Duration.ofSeconds(5).plus(randomDelay(Duration.ofSeconds(5))));
    Optional<Host> victim = Optional.empty();
    int kind = random.nextInt(5);
    if (kind < 4 && random.nextInt(3) == 0) {
      Host one = hosts.get(random.nextInt(hosts.size()));
      victim = Optional.of(one);
      simulation.after(randomDelay(Duration.ofSeconds(5)), one::kill);
    }
    switch (kind) {
      case 0 -> {
        servers.stop();
        simulation.run(randomDelay(TIME_LIMIT));
        servers.start();
      }
      case 1 -> flapServers();
      case 2 -> {
        hosts.forEach(Host::pause);
        simulation.run(randomDelay(TIME_LIMIT));
        oneByOne(Host::resume);
      }
      case 3 -> {
        boolean all = hosts.size() == 2 || random.nextBoolean();
        List<Host> some = all ? hosts : hosts.subList(0, 2);
        some.forEach(Host::cut);
        simulation.run(randomDelay(all ? TIME_LIMIT : Duration.ofSeconds(18)));
        oneByOne(Host::restore);
      }
      default -> {
        hosts.forEach(Host::kill);
        simulation.run(randomDelay(TIME_LIMIT));
        oneByOne(Host::restart);
      }
    }
    simulation.run(Duration.ofSeconds(6));
    awaitAllUp("after the outage");
    simulation.run(TIME_LIMIT);
    awaitAllUp("later");
    victim.ifPresent(one ->
        Invariant.check(
            fenced.contains(one.number),
            "%s: the dead node %d is not fenced",
            simulation,
            one.number));
  }

  private void flapServers() {
    for (int i = 0; i < 4; i++) {
      servers.stop();
      simulation.run(randomDelay(Duration.ofSeconds(10)));
      servers.start();
      simulation.run(randomDelay(Duration.ofSeconds(3)));
    }
  }

  /** Applies the task to the hosts one by one, within a few seconds. */
  private void oneByOne(Consumer<Host> task) {
    hosts.forEach(
        host -> simulation.after(randomDelay(Duration.ofSeconds(3)), () -> task.accept(host)));
  }

  private void awaitAllUp(String when) {
    boolean allUp =
        simulation.runUntil(() -> hosts.stream().allMatch(Host::isUpOrKilled), TIME_LIMIT);
    Invariant.check(allUp, "%s: not all nodes that live are up %s", simulation, when);
  }
}

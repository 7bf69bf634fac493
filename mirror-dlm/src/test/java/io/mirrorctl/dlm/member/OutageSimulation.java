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
  private static final Duration SOON = Duration.ofSeconds(60);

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
    private int lives;
    private boolean killed;
    private boolean paused;
    private boolean cut;
    private boolean joined;

    Host(int number) {
      this.number = number;
    }

    void live() {
      if (killed) {
        return;
      }
      if (paused) {
        comeBack();
        return;
      }
      joined = false;
      process = simulation.node("n%d.%d".formatted(number, ++lives));
      if (cut) {
        process.cut();
      }
      membership =
          Membership.of(
              MemberSettings.of(number),
              MemberPorts.of(
                      process.loop(),
                      process.env(),
                      timeout -> servers.begin(process, timeout).thenApply(store -> store),
                      this)
                  .after(past)
                  .fencedBy(this::fence));
      int life = lives;
      var _ =
          membership
              .join(SOON)
              .thenAccept(result -> {
                joined = result instanceof JoinResult.Joined;
                if (!joined && life == lives) {
                  comeBack();
                }
              });
    }

    private void comeBack() {
      simulation.after(below(Duration.ofSeconds(5)), this::live);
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
      process.loop().after(below(Duration.ofSeconds(2)), () -> ended.complete(null));
      comeBack();
      return ended;
    }

    void kill() {
      killed = true;
      process.kill();
    }

    void restart() {
      killed = false;
      past = new PastIncarnationIoTracker();
      live();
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

    boolean isWell() {
      return killed || (joined && membership.lease().isValid());
    }
  }

  private Duration below(Duration limit) {
    return Duration.ofNanos(random.nextLong(limit.toNanos()));
  }

  /** Runs the simulation to its end, and throws if an invariant is violated. */
  void run() {
    hosts.forEach(Host::live);
    allWell("at first");
    simulation.run(Duration.ofSeconds(5).plus(below(Duration.ofSeconds(5))));
    Optional<Host> victim = Optional.empty();
    int kind = random.nextInt(5);
    if (kind < 4 && random.nextInt(3) == 0) {
      Host one = hosts.get(random.nextInt(hosts.size()));
      victim = Optional.of(one);
      simulation.after(below(Duration.ofSeconds(5)), one::kill);
    }
    switch (kind) {
      case 0 -> {
        servers.stop();
        simulation.run(below(SOON));
        servers.start();
      }
      case 1 -> falter();
      case 2 -> {
        hosts.forEach(Host::pause);
        simulation.run(below(SOON));
        oneByOne(Host::resume);
      }
      case 3 -> {
        boolean all = hosts.size() == 2 || random.nextBoolean();
        List<Host> some = all ? hosts : hosts.subList(0, 2);
        some.forEach(Host::cut);
        simulation.run(below(all ? SOON : Duration.ofSeconds(18)));
        oneByOne(Host::restore);
      }
      default -> {
        hosts.forEach(Host::kill);
        simulation.run(below(SOON));
        oneByOne(Host::restart);
      }
    }
    simulation.run(Duration.ofSeconds(6));
    allWell("after the outage");
    simulation.run(SOON);
    allWell("later");
    victim.ifPresent(one ->
        Invariant.check(
            fenced.contains(one.number),
            "%s: the dead node %d is not fenced",
            simulation,
            one.number));
  }

  private void falter() {
    for (int i = 0; i < 4; i++) {
      servers.stop();
      simulation.run(below(Duration.ofSeconds(10)));
      servers.start();
      simulation.run(below(Duration.ofSeconds(3)));
    }
  }

  /** Applies the task to the hosts one by one, within a few seconds. */
  private void oneByOne(Consumer<Host> task) {
    hosts.forEach(host -> simulation.after(below(Duration.ofSeconds(3)), () -> task.accept(host)));
  }

  private void allWell(String when) {
    boolean well = simulation.runUntil(() -> hosts.stream().allMatch(Host::isWell), SOON);
    Invariant.check(well, "%s: not all nodes that live are up %s", simulation, when);
  }
}

package io.mirrorctl.dlm.member;

import io.mirrorctl.dlm.member.Membership.Vouch;
import io.mirrorctl.dlm.member.Membership.Wait;
import io.mirrorctl.dlm.simulation.SimulatedStoreClient;
import io.mirrorctl.dlm.simulation.SimulatedZooKeeper;
import io.mirrorctl.dlm.simulation.Simulation;
import io.mirrorctl.dlm.store.StoreOp;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.SplittableRandom;

/**
 * A seeded simulation of a small cluster with random faults: pauses, kills, cut connections, lost
 * responses, stopped servers, ejections, joins and leaves. In some runs the nodes also lose contact
 * with each other, and arbiters decide which nodes keep running. {@link MemberChecks} verifies the
 * invariants.
 */
final class MembershipSimulation {
  private static final int MAX_NODES = 4;
  private static final Duration TROUBLE = Duration.ofSeconds(60);
  private static final Duration PEACE = Duration.ofMinutes(5);

  private final Simulation simulation;
  private final SplittableRandom random;
  private final SimulatedZooKeeper servers;
  private final MemberChecks checks;
  private final List<MembershipSimulationNode> members = new ArrayList<>();
  private final int nodes;
  private final Duration ioMargin;
  private final boolean stubborn;
  private final int mostAmbushes;
  private int ambushes;
  private Stage seen = Stage.STABLE;
  private boolean healed;
  private Optional<MembershipSimulationNode> stallsNext = Optional.empty();

  /** How many out of twelve processes have a fence agent. */
  private final int agents;

  /**
   * The random source for runs in which nodes lose contact with each other. It is separate, so that
   * other runs are unaffected.
   */
  private final Optional<SplittableRandom> apart;

  MembershipSimulation(long seed) {
    this(seed, false);
  }

  /**
   * Creates a run.
   *
   * @param apart whether nodes lose contact with each other
   */
  MembershipSimulation(long seed, boolean apart) {
    this.apart = apart ? Optional.of(new SplittableRandom(seed)) : Optional.empty();
    simulation = new Simulation(seed);
    random = simulation.random();
    servers = new SimulatedZooKeeper(simulation);
    checks = new MemberChecks(simulation, servers, members);
    nodes = random.nextInt(2, MAX_NODES + 1);
    // A small margin cannot mask timing bugs.
    ioMargin = Duration.ofMillis(random.nextBoolean() ? 1_000 : 1);
    stubborn = random.nextInt(3) == 0;
    mostAmbushes = random.nextInt(3) == 0 ? 6 : 0;
    agents = List.of(12, 12, 6, 2, 0).get(random.nextInt(5));
    servers.onCommit(_ -> ambush());
    servers.onCommit(this::stallAtRenewal);
  }

  /** Runs the simulation to its end, and throws if an invariant is violated. */
  void run() {
    for (int number = 1; number <= nodes; number++) {
      int joining = number;
      simulation.after(below(Duration.ofSeconds(5)), () -> start(joining));
    }
    int troubles = random.nextInt(2, 12);
    for (int i = 0; i < troubles; i++) {
      simulation.after(Duration.ofSeconds(3).plus(below(TROUBLE)), this::trouble);
    }
    apart.ifPresent(this::partings);
    simulation.run(TROUBLE.plusSeconds(5));
    wake();
    if (stubborn) {
      simulation.run(Duration.ofSeconds(60));
      boolean goesOn = simulation.runUntil(checks::isIoRunning, PEACE);
      checks.check(
          goesOn, "the survivors' I/O is held while a death is not sure: " + checks.view());
    }
    heal();
    // The same must still hold several seconds later.
    for (int calm = 0; calm < 2; calm++) {
      simulation.runUntil(this::atRest, PEACE);
      simulation.run(Duration.ofSeconds(20));
    }
    checks.end(nodes);
  }

  private void partings(SplittableRandom chance) {
    for (int i = 0; i < 4; i++) {
      Duration at = Duration.ofSeconds(chance.nextInt(5, 60));
      Duration later = Duration.ofMillis(chance.nextInt(9_000));
      int one = chance.nextInt(1, nodes + 1);
      int other = one % nodes + 1;
      boolean owned = chance.nextBoolean();
      simulation.after(
          at,
          () -> {
            if (owned) {
              up(one).ifPresent(m -> m.ask(of -> of.setQuorumOwner(one, Wait.NO)));
            }
            up(one).ifPresent(m -> m.reportUnreachable(other));
          });
      simulation.after(at.plus(later), () -> up(other).ifPresent(m -> m.reportUnreachable(one)));
    }
  }

  private Optional<MembershipSimulationNode> up(int number) {
    return members.stream().filter(m -> m.number() == number && m.isUp()).findFirst();
  }

  /** Injects faults during a regroup more often than they would occur at random. */
  private void ambush() {
    Stage stage = checks.view().stage();
    if (stage == seen) {
      return;
    }
    seen = stage;
    if (stage != Stage.STABLE && ambushes < mostAmbushes && random.nextInt(4) == 0) {
      ambushes++;
      simulation.after(below(Duration.ofMillis(100)), this::strike);
    }
  }

  private void strike() {
    MembershipSimulationNode victim = any();
    switch (random.nextInt(4)) {
      case 0 -> victim.node().kill();
      case 1 -> victim.store().ifPresent(store -> servers.expire(store.sessionId()));
      case 2 -> any().ask(m -> m.eject(victim.number(), Vouch.NO, "struck"));
      default -> {
        victim.node().pause();
        victim.store().ifPresent(store -> servers.expire(store.sessionId()));
        simulation.after(below(Duration.ofSeconds(20)), victim.node()::resume);
      }
    }
  }

  private Duration below(Duration limit) {
    return Duration.ofNanos(random.nextLong(limit.toNanos()));
  }

  private void start(int number) {
    start(number, Duration.ofSeconds(random.nextInt(5, 90)));
  }

  private void start(int number, Duration timeout) {
    boolean hasAgent = healed || random.nextInt(12) < agents;
    var member =
        new MembershipSimulationNode(
            simulation,
            servers,
            checks,
            number,
            ioMargin,
            stubborn,
            hasAgent,
            past(number),
            apart.map(SplittableRandom::split));
    members.add(member);
    if (healed) {
      member.wake();
      member.heal();
    }
    member.start(timeout);
  }

  /**
   * Returns the earlier incarnations of a node, which the next incarnation knows if the process has
   * survived.
   */
  private PastIncarnationIoTracker past(int number) {
    return members.reversed().stream()
        .filter(m -> m.number() == number)
        .findFirst()
        .filter(m -> !m.node().isKilled())
        .map(MembershipSimulationNode::past)
        .orElseGet(PastIncarnationIoTracker::new);
  }

  private MembershipSimulationNode any() {
    return members.get(random.nextInt(members.size()));
  }

  private void trouble() {
    if (members.isEmpty()) {
      return;
    }
    MembershipSimulationNode victim = any();
    int other = random.nextInt(1, nodes + 1);
    switch (random.nextInt(17)) {
      case 0, 1, 2 -> {
        victim.node().pause();
        simulation.after(below(Duration.ofSeconds(20)), victim.node()::resume);
      }
      case 3 -> victim.node().kill();
      case 4, 5 -> {
        victim.node().cut();
        simulation.after(below(Duration.ofSeconds(15)), victim.node()::restore);
      }
      case 6 -> {
        if (random.nextBoolean()) {
          stall(victim);
        } else {
          stallsNext = Optional.of(victim);
        }
      }
      case 7 -> {
        servers.stop();
        simulation.after(below(Duration.ofSeconds(12)), servers::start);
      }
      case 8 ->
          victim
              .store()
              .ifPresent(store -> {
                SimulatedStoreClient.Fate[] fates = SimulatedStoreClient.Fate.values();
                store.loseAnswer(random.nextInt(1, 6), fates[random.nextInt(fates.length)]);
              });
      case 9 -> victim.store().ifPresent(store -> servers.expire(store.sessionId()));
      case 10 -> {
        Vouch vouch = random.nextInt(4) == 0 ? Vouch.FENCED : Vouch.NO;
        if (vouch == Vouch.FENCED) {
          checks.vouched(other);
        }
        victim.ask(m -> m.eject(other, vouch, "by chance"));
      }
      case 11 -> victim.ask(Membership::leave);
      case 12 -> {
        victim.ask(Membership::shutdown);
        simulation.after(below(Duration.ofSeconds(5)), () -> victim.membership().close());
      }
      case 13 -> victim.ask(m -> m.forceRegroup("by chance"));
      case 14 -> victim.ask(m -> m.nodeUnreachable(other));
      case 15 -> victim.ask(m -> m.requireFencing(random.nextBoolean()));
      default -> victim.node().jumpWallClock(below(Duration.ofSeconds(20)).minusSeconds(10));
    }
    if (random.nextInt(3) == 0) {
      simulation.after(below(Duration.ofSeconds(10)), () -> start(other));
    }
  }

  private void stall(MembershipSimulationNode victim) {
    victim.node().stall();
    simulation.after(below(Duration.ofSeconds(20)), victim.node()::unstall);
  }

  /**
   * Stalls a node while the response to a renewal is in flight, so that the response is the first
   * thing it processes afterwards.
   */
  private void stallAtRenewal(SimulatedZooKeeper.Done done) {
    boolean renewal =
        done.ops().stream()
            .anyMatch(
                op -> op instanceof StoreOp.Put && op.path().startsWith(MembershipZnodes.LEASES));
    stallsNext
        .filter(_ -> renewal)
        .filter(victim -> victim.store().filter(s -> s.sessionId() == done.session()).isPresent())
        .ifPresent(victim -> {
          stallsNext = Optional.empty();
          if (!healed) {
            stall(victim);
          }
        });
  }

  /** Resumes everything that was paused. */
  private void wake() {
    stallsNext = Optional.empty();
    servers.start();
    for (MembershipSimulationNode member : List.copyOf(members)) {
      member.node().restore();
      member.node().unstall();
      member.node().resume();
      member.wake();
    }
  }

  /** Makes all fence agents succeed, and restarts everything that is down. */
  private void heal() {
    healed = true;
    members.forEach(MembershipSimulationNode::heal);
    simulation.after(Duration.ofSeconds(15), this::bringBack);
  }

  private void bringBack() {
    for (int number = 1; number <= nodes; number++) {
      int missing = number;
      if (members.stream().noneMatch(m -> m.number() == missing && (m.isUp() || !m.atRest()))) {
        start(missing, Duration.ofSeconds(60));
      }
    }
    simulation.after(Duration.ofSeconds(15), this::bringBack);
  }

  private boolean atRest() {
    return members.stream().filter(MembershipSimulationNode::isUp).count() == nodes
        && members.stream().allMatch(MembershipSimulationNode::atRest)
        && checks.view().stable();
  }
}

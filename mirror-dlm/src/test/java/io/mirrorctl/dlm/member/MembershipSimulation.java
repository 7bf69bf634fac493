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
  private static final Duration FAULT_PHASE = Duration.ofSeconds(60);
  private static final Duration RECOVERY_TIMEOUT = Duration.ofMinutes(5);

  private final Simulation simulation;
  private final SplittableRandom random;
  private final SimulatedZooKeeper servers;
  private final MemberChecks checks;
  private final List<MembershipSimulationNode> members = new ArrayList<>();
  private final int nodes;
  private final Duration ioMargin;
  private final boolean fencingFails;
  private final int maxRegroupFaults;
  private int regroupFaults;
  private Stage seen = Stage.STABLE;
  private boolean healed;
  private Optional<MembershipSimulationNode> stallsNext = Optional.empty();

  /** How many out of twelve processes have a fence agent. */
  private final int agents;

  /**
   * The random source for runs in which nodes lose contact with each other. It is separate, so that
   * other runs are unaffected.
   */
  private final Optional<SplittableRandom> partitions;

  MembershipSimulation(long seed) {
    this(seed, false);
  }

  /**
   * Creates a run.
   *
   * @param partitions whether nodes lose contact with each other
   */
  MembershipSimulation(long seed, boolean partitions) {
    this.partitions = partitions ? Optional.of(new SplittableRandom(seed)) : Optional.empty();
    simulation = new Simulation(seed);
    random = simulation.random();
    servers = new SimulatedZooKeeper(simulation);
    checks = new MemberChecks(simulation, servers, members);
    nodes = random.nextInt(2, MAX_NODES + 1);
    // A small margin cannot mask timing bugs.
    ioMargin = Duration.ofMillis(random.nextBoolean() ? 1_000 : 1);
    fencingFails = random.nextInt(3) == 0;
    maxRegroupFaults = random.nextInt(3) == 0 ? 6 : 0;
    agents = List.of(12, 12, 6, 2, 0).get(random.nextInt(5));
    servers.onCommit(_ -> scheduleRegroupFault());
    servers.onCommit(this::stallAtRenewal);
  }

  /** Runs the simulation to its end, and throws if an invariant is violated. */
  void run() {
    for (int number = 1; number <= nodes; number++) {
      int joining = number;
      simulation.after(randomDelay(Duration.ofSeconds(5)), () -> start(joining));
    }
    int faults = random.nextInt(2, 12);
    for (int i = 0; i < faults; i++) {
      simulation.after(Duration.ofSeconds(3).plus(randomDelay(FAULT_PHASE)), this::injectFault);
    }
    partitions.ifPresent(this::schedulePartitions);
    simulation.run(FAULT_PHASE.plusSeconds(5));
    resumeAll();
    if (fencingFails) {
      simulation.run(Duration.ofSeconds(60));
      boolean ioResumed = simulation.runUntil(checks::isIoRunning, RECOVERY_TIMEOUT);
      checks.check(
          ioResumed, "the survivors' I/O is held while a death is not sure: " + checks.view());
    }
    heal();
    // The same must still hold several seconds later. The regroups of the recovery can inject more
    // faults, which need the same time.
    int roundsWithoutFault = 0;
    while (roundsWithoutFault < 2) {
      int faultsBefore = regroupFaults;
      simulation.runUntil(this::isQuiescent, RECOVERY_TIMEOUT);
      simulation.run(Duration.ofSeconds(20));
      roundsWithoutFault = regroupFaults == faultsBefore ? roundsWithoutFault + 1 : 0;
    }
    checks.checkFinalState(nodes);
  }

  private void schedulePartitions(SplittableRandom partitionRandom) {
    for (int i = 0; i < 4; i++) {
      Duration at = Duration.ofSeconds(partitionRandom.nextInt(5, 60));
      Duration later = Duration.ofMillis(partitionRandom.nextInt(9_000));
      int one = partitionRandom.nextInt(1, nodes + 1);
      int other = one % nodes + 1;
      boolean owned = partitionRandom.nextBoolean();
      simulation.after(
          at,
          () -> {
            if (owned) {
              up(one).ifPresent(m -> m.request(of -> of.setQuorumOwner(one, Wait.NO)));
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
  private void scheduleRegroupFault() {
    Stage stage = checks.view().stage();
    if (stage == seen) {
      return;
    }
    seen = stage;
    if (stage != Stage.STABLE && regroupFaults < maxRegroupFaults && random.nextInt(4) == 0) {
      regroupFaults++;
      simulation.after(randomDelay(Duration.ofMillis(100)), this::injectRegroupFault);
    }
  }

  private void injectRegroupFault() {
    MembershipSimulationNode victim = randomMember();
    switch (random.nextInt(4)) {
      case 0 -> victim.node().kill();
      case 1 -> victim.store().ifPresent(store -> servers.expire(store.sessionId()));
      case 2 -> randomMember().request(m -> m.eject(victim.number(), Vouch.NO, "struck"));
      default -> {
        victim.node().pause();
        victim.store().ifPresent(store -> servers.expire(store.sessionId()));
        simulation.after(randomDelay(Duration.ofSeconds(20)), victim.node()::resume);
      }
    }
  }

  private Duration randomDelay(Duration limit) {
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
            fencingFails,
            hasAgent,
            past(number),
            partitions.map(SplittableRandom::split));
    members.add(member);
    if (healed) {
      member.releaseHangs();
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

  private MembershipSimulationNode randomMember() {
    return members.get(random.nextInt(members.size()));
  }

  private void injectFault() {
    if (members.isEmpty()) {
      return;
    }
    MembershipSimulationNode victim = randomMember();
    int other = random.nextInt(1, nodes + 1);
    switch (random.nextInt(17)) {
      case 0, 1, 2 -> {
        victim.node().pause();
        simulation.after(randomDelay(Duration.ofSeconds(20)), victim.node()::resume);
      }
      case 3 -> victim.node().kill();
      case 4, 5 -> {
        victim.node().cut();
        simulation.after(randomDelay(Duration.ofSeconds(15)), victim.node()::restore);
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
        simulation.after(randomDelay(Duration.ofSeconds(12)), servers::start);
      }
      case 8 ->
          victim
              .store()
              .ifPresent(store -> {
                SimulatedStoreClient.CommitOutcome[] fates =
                    SimulatedStoreClient.CommitOutcome.values();
                store.dropResponse(random.nextInt(1, 6), fates[random.nextInt(fates.length)]);
              });
      case 9 -> victim.store().ifPresent(store -> servers.expire(store.sessionId()));
      case 10 -> {
        Vouch vouch = random.nextInt(4) == 0 ? Vouch.FENCED : Vouch.NO;
        if (vouch == Vouch.FENCED) {
          checks.vouched(other);
        }
        victim.request(m -> m.eject(other, vouch, "by chance"));
      }
      case 11 -> victim.request(Membership::leave);
      case 12 -> {
        victim.request(Membership::shutdown);
        simulation.after(randomDelay(Duration.ofSeconds(5)), () -> victim.membership().close());
      }
      case 13 -> victim.request(m -> m.forceRegroup("by chance"));
      case 14 -> victim.request(m -> m.nodeUnreachable(other));
      case 15 -> victim.request(m -> m.requireFencing(random.nextBoolean()));
      default -> victim.node().jumpWallClock(randomDelay(Duration.ofSeconds(20)).minusSeconds(10));
    }
    if (random.nextInt(3) == 0) {
      simulation.after(randomDelay(Duration.ofSeconds(10)), () -> start(other));
    }
  }

  private void stall(MembershipSimulationNode victim) {
    victim.node().stall();
    simulation.after(randomDelay(Duration.ofSeconds(20)), victim.node()::unstall);
  }

  /**
   * Stalls a node while the response to a renewal is in flight, so that the response is the first
   * thing it processes afterwards.
   */
  private void stallAtRenewal(SimulatedZooKeeper.Commit done) {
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
  private void resumeAll() {
    stallsNext = Optional.empty();
    servers.start();
    for (MembershipSimulationNode member : List.copyOf(members)) {
      member.node().restore();
      member.node().unstall();
      member.node().resume();
      member.releaseHangs();
    }
  }

  /** Makes all fence agents succeed, and restarts everything that is down. */
  private void heal() {
    healed = true;
    members.forEach(MembershipSimulationNode::heal);
    simulation.after(Duration.ofSeconds(15), this::restartMissingNodes);
  }

  private void restartMissingNodes() {
    for (int number = 1; number <= nodes; number++) {
      int missing = number;
      if (members.stream().noneMatch(m -> m.number() == missing && (m.isUp() || !m.isIdle()))) {
        start(missing, Duration.ofSeconds(60));
      }
    }
    simulation.after(Duration.ofSeconds(15), this::restartMissingNodes);
  }

  private boolean isQuiescent() {
    return members.stream().filter(MembershipSimulationNode::isUp).count() == nodes
        && members.stream().allMatch(MembershipSimulationNode::isIdle)
        && checks.view().isStable();
  }
}

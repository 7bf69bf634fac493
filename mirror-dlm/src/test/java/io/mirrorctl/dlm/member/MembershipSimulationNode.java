package io.mirrorctl.dlm.member;

import io.mirrorctl.dlm.simulation.SimulatedNode;
import io.mirrorctl.dlm.simulation.SimulatedStoreClient;
import io.mirrorctl.dlm.simulation.SimulatedZooKeeper;
import io.mirrorctl.dlm.simulation.Simulation;
import io.mirrorctl.dlm.store.Store;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.SplittableRandom;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.function.Function;

/**
 * One process in a {@link MembershipSimulation}: a membership, and a simulated node on top of it
 * that responds with delays.
 */
final class MembershipSimulationNode implements MembershipListener {
  /** The maximum clock drift, which lets two clocks diverge by 1% in total. */
  private static final int MAX_DRIFT = 5_000;

  private final MemberChecks checks;
  private final int number;
  private final SimulatedNode node;
  private final SplittableRandom random;
  private final Membership membership;
  private final List<CompletableFuture<?>> asked = new ArrayList<>();
  private final List<CompletableFuture<Void>> hanging = new ArrayList<>();
  private final boolean mayHang;
  private final boolean stubborn;
  private final PastIncarnationIoTracker past;
  private Optional<SimulatedStoreClient> store = Optional.empty();
  private Optional<JoinResult> joined = Optional.empty();
  private boolean over;
  private boolean ended;
  private boolean ioRuns;
  private boolean settling;
  private boolean awake;
  private boolean healed;

  MembershipSimulationNode(
      Simulation simulation,
      SimulatedZooKeeper servers,
      MemberChecks checks,
      int number,
      Duration ioMargin,
      boolean stubborn,
      boolean hasAgent,
      PastIncarnationIoTracker past,
      Optional<SplittableRandom> arbiter) {
    this.checks = checks;
    this.number = number;
    this.stubborn = stubborn;
    this.past = past;
    random = simulation.random().split();
    node = simulation.node("n" + number + "@" + simulation.time().toSeconds());
    node.drift(random.nextInt(-MAX_DRIFT, MAX_DRIFT + 1));
    mayHang = random.nextInt(12) == 0;
    MemberPorts ports =
        MemberPorts.of(node.loop(), node.env(), timeout -> connect(servers, timeout), this)
            .after(past)
            .fencedBy(hasAgent ? this::fence : FenceAgent.none())
            .decidedBy(
                arbiter
                    .<Arbiter>map(chance -> _ -> decide(chance))
                    .orElseGet(Arbiter::zooKeeperMajority));
    membership = Membership.of(MemberSettings.of(number).withIoMargin(ioMargin), ports);
  }

  private CompletionStage<Store> connect(SimulatedZooKeeper servers, Duration timeout) {
    return servers
        .begin(node, timeout)
        .thenApply(session -> {
          store = Optional.of((SimulatedStoreClient) session);
          return session;
        });
  }

  private CompletionStage<FenceAgent.Answer> fence(Incarnation victim) {
    if (healed || (!stubborn && random.nextInt(3) > 0)) {
      checks.fenced(victim);
      return CompletableFuture.completedFuture(new FenceAgent.Answer.Fenced());
    }
    return CompletableFuture.completedFuture(new FenceAgent.Answer.NotYet("chance"));
  }

  private CompletionStage<Boolean> decide(SplittableRandom chance) {
    if (healed) {
      return CompletableFuture.completedFuture(true);
    }
    var answer = new CompletableFuture<Boolean>();
    boolean wins = chance.nextInt(3) > 0;
    node.loop().after(Duration.ofMillis(chance.nextInt(9_000)), () -> answer.complete(wins));
    return answer;
  }

  void start(Duration timeout) {
    var result = membership.join(timeout);
    asked.add(result);
    var _ = result.thenAccept(answer -> joined = Optional.of(answer));
    membership.onViewChange(() -> checks.viewChanged(this, membership.standing().view()));
  }

  void ask(Function<Membership, CompletableFuture<?>> service) {
    asked.add(service.apply(membership));
  }

  void reportUnreachable(int other) {
    var result = membership.nodeUnreachable(other);
    asked.add(result);
    // A future would swallow a failed check.
    var _ =
        result.thenAccept(
            answer -> node.loop().execute(() -> checks.reported(number, other, answer)));
  }

  /** Returns the state that the next incarnation inherits if the process survives. */
  PastIncarnationIoTracker past() {
    return past;
  }

  int number() {
    return number;
  }

  SimulatedNode node() {
    return node;
  }

  Membership membership() {
    return membership;
  }

  Optional<SimulatedStoreClient> store() {
    return store;
  }

  Optional<Incarnation> id() {
    return joined.flatMap(result ->
        result instanceof JoinResult.Joined(var self, _, _) ? Optional.of(self) : Optional.empty());
  }

  boolean mayWrite() {
    return ioRuns && membership.lease().isValid();
  }

  boolean ioRuns() {
    return ioRuns;
  }

  /** Returns whether the node may write the superblocks, which are exempt from the I/O pause. */
  boolean isSettling() {
    return settling && !node.isKilled();
  }

  /** Returns whether this incarnation has ended and all its I/O has completed. */
  boolean hasEnded() {
    return over && ended && !ioRuns && !settling && !membership.lease().isValid();
  }

  /** Returns whether this incarnation has joined and not yet ended. */
  boolean isUp() {
    return !node.isKilled() && id().isPresent() && membership.lease().isValid();
  }

  /** Returns whether every request to a live process has completed. */
  boolean atRest() {
    return node.isKilled() || asked.stream().allMatch(CompletableFuture::isDone);
  }

  /** Makes this node's fence agent succeed. */
  void heal() {
    healed = true;
  }

  /** Releases everything that is hanging. */
  void wake() {
    awake = true;
    hanging.forEach(callback -> callback.complete(null));
  }

  private CompletionStage<Void> later() {
    var done = new CompletableFuture<Void>();
    if (!awake && mayHang && random.nextInt(20) == 0) {
      hanging.add(done);
    } else if (random.nextInt(4) == 0) {
      node.loop().after(Duration.ofMillis(random.nextInt(1, 300)), () -> done.complete(null));
    } else {
      done.complete(null);
    }
    return done;
  }

  @Override
  public void nodeUp(Incarnation who, long epoch) {
    checks.told(this, new ClusterView.MemberEvent(epoch, ClusterView.MemberEvent.Kind.UP, who));
  }

  @Override
  public void nodeDown(Incarnation who, boolean clean, long epoch) {
    checks.told(
        this,
        new ClusterView.MemberEvent(
            epoch,
            clean ? ClusterView.MemberEvent.Kind.LEFT : ClusterView.MemberEvent.Kind.DIED,
            who));
  }

  @Override
  public CompletionStage<Void> holdIo(HoldCause cause) {
    ioRuns = false;
    return later().thenRun(() -> ended = true);
  }

  @Override
  public CompletionStage<Void> resumeIo() {
    ioRuns = !over;
    ended = false;
    checks.resumed(this);
    return later();
  }

  @Override
  public CompletionStage<Void> cleanUpFirst(Set<Incarnation> dead, long epoch) {
    checks.cleanedUp(this, 1, dead, epoch);
    return later();
  }

  @Override
  public CompletionStage<Void> cleanUpSecond(Set<Incarnation> dead, long epoch) {
    checks.cleanedUp(this, 2, dead, epoch);
    return later();
  }

  @Override
  public CompletionStage<Void> settle(ClusterInfo cluster) {
    checks.settled(this, cluster);
    settling = true;
    return later().thenRun(() -> settling = false);
  }

  @Override
  public CompletionStage<Void> halted(HaltCode code, String text) {
    over = true;
    ioRuns = false;
    ended = false;
    checks.halted(this, code, text);
    return later().thenRun(() -> ended = true);
  }

  @Override
  public void joinFailed(JoinResult result) {
    over = true;
    ioRuns = false;
  }

  @Override
  public String toString() {
    return node.name();
  }
}

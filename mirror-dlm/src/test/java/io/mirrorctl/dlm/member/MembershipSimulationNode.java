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
  private final List<CompletableFuture<?>> requests = new ArrayList<>();
  private final List<CompletableFuture<Void>> hanging = new ArrayList<>();
  private final boolean mayHang;
  private final boolean fencingFails;
  private final PastIncarnationIoTracker past;
  private Optional<SimulatedStoreClient> store = Optional.empty();
  private Optional<JoinResult> joined = Optional.empty();
  private boolean terminated;
  private boolean ioDrained;
  private boolean ioRuns;
  private boolean settling;
  private boolean hangsDisabled;
  private boolean healed;

  MembershipSimulationNode(
      Simulation simulation,
      SimulatedZooKeeper servers,
      MemberChecks checks,
      int number,
      Duration ioMargin,
      boolean fencingFails,
      boolean hasAgent,
      PastIncarnationIoTracker past,
      Optional<SplittableRandom> arbiter) {
    this.checks = checks;
    this.number = number;
    this.fencingFails = fencingFails;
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
                    .<Arbiter>map(arbiterRandom -> _ -> decide(arbiterRandom))
                    .orElseGet(Arbiter::zooKeeperMajority));
    membership = Membership.of(MemberSettings.of(number).withIoMargin(ioMargin), ports);
  }

  private CompletionStage<Store> connect(SimulatedZooKeeper servers, Duration timeout) {
    return servers
        .connectAsync(node, timeout)
        .thenApply(session -> {
          store = Optional.of((SimulatedStoreClient) session);
          return session;
        });
  }

  private CompletionStage<FenceAgent.Answer> fence(Incarnation victim) {
    if (healed || (!fencingFails && random.nextInt(3) > 0)) {
      checks.fenced(victim);
      return CompletableFuture.completedFuture(new FenceAgent.Answer.Fenced());
    }
    return CompletableFuture.completedFuture(new FenceAgent.Answer.NotYet("chance"));
  }

  private CompletionStage<Boolean> decide(SplittableRandom arbiterRandom) {
    if (healed) {
      return CompletableFuture.completedFuture(true);
    }
    var answer = new CompletableFuture<Boolean>();
    boolean wins = arbiterRandom.nextInt(3) > 0;
    node.loop().after(Duration.ofMillis(arbiterRandom.nextInt(9_000)), () -> answer.complete(wins));
    return answer;
  }

  void start(Duration timeout) {
    var result = membership.join(timeout);
    requests.add(result);
    var _ = result.thenAccept(answer -> joined = Optional.of(answer));
    membership.onViewChange(() -> checks.viewChanged(this, membership.standing().view()));
  }

  void request(Function<Membership, CompletableFuture<?>> service) {
    requests.add(service.apply(membership));
  }

  void reportUnreachable(int other) {
    var result = membership.nodeUnreachable(other);
    requests.add(result);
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
    return terminated && ioDrained && !ioRuns && !settling && !membership.lease().isValid();
  }

  /** Returns whether this incarnation has joined and not yet ended. */
  boolean isUp() {
    return !node.isKilled() && id().isPresent() && membership.lease().isValid();
  }

  /** Returns whether every request to a live process has completed. */
  boolean isIdle() {
    return node.isKilled() || requests.stream().allMatch(CompletableFuture::isDone);
  }

  /** Makes this node's fence agent succeed. */
  void heal() {
    healed = true;
  }

  /** Releases everything that is hanging. */
  void releaseHangs() {
    hangsDisabled = true;
    hanging.forEach(callback -> callback.complete(null));
  }

  private CompletionStage<Void> delayedCompletion() {
    var done = new CompletableFuture<Void>();
    if (!hangsDisabled && mayHang && random.nextInt(20) == 0) {
      hanging.add(done);
    } else if (random.nextInt(4) == 0) {
      node.loop().after(Duration.ofMillis(random.nextInt(1, 300)), () -> done.complete(null));
    } else {
      done.complete(null);
    }
    return done;
  }

  @Override
  public void nodeUp(Incarnation incarnation, long epoch) {
    checks.onNotified(
        this, new ClusterView.MemberEvent(epoch, ClusterView.MemberEvent.Kind.UP, incarnation));
  }

  @Override
  public void nodeDown(Incarnation incarnation, boolean clean, long epoch) {
    checks.onNotified(
        this,
        new ClusterView.MemberEvent(
            epoch,
            clean ? ClusterView.MemberEvent.Kind.LEFT : ClusterView.MemberEvent.Kind.DIED,
            incarnation));
  }

  @Override
  public CompletionStage<Void> holdIo(HoldCause cause) {
    ioRuns = false;
    return delayedCompletion().thenRun(() -> ioDrained = true);
  }

  @Override
  public CompletionStage<Void> resumeIo() {
    ioRuns = !terminated;
    ioDrained = false;
    checks.resumed(this);
    return delayedCompletion();
  }

  @Override
  public CompletionStage<Void> cleanUpFirst(Set<Incarnation> dead, long epoch) {
    checks.cleanedUp(this, 1, dead, epoch);
    return delayedCompletion();
  }

  @Override
  public CompletionStage<Void> cleanUpSecond(Set<Incarnation> dead, long epoch) {
    checks.cleanedUp(this, 2, dead, epoch);
    return delayedCompletion();
  }

  @Override
  public CompletionStage<Void> settle(ClusterInfo cluster) {
    checks.settled(this, cluster);
    settling = true;
    return delayedCompletion().thenRun(() -> settling = false);
  }

  @Override
  public CompletionStage<Void> halted(HaltCode code, String text) {
    terminated = true;
    ioRuns = false;
    ioDrained = false;
    checks.halted(this, code, text);
    return delayedCompletion().thenRun(() -> ioDrained = true);
  }

  @Override
  public void joinFailed(JoinResult result) {
    terminated = true;
    ioRuns = false;
  }

  @Override
  public String toString() {
    return node.name();
  }
}

package io.mirrorctl.dlm.member;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.dlm.lock.ForwardingStore;
import io.mirrorctl.dlm.simulation.SimulatedZooKeeper;
import io.mirrorctl.dlm.simulation.Simulation;
import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.dlm.store.CommitResult;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.StoreEntry;
import io.mirrorctl.dlm.store.StoreOp;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.function.UnaryOperator;
import org.junit.jupiter.api.Test;

/** Runs each case with many schedules, because the records race with the stages of a regroup. */
class OldReleaseRefusalTest {
  private static final int SEEDS = 30;
  private static final Duration LONG = Duration.ofMinutes(2);
  private static final String RECOVERY = "parameter mirrorctl.recovery yes\n";
  private static final String ACCESS = "parameter mirrorctl.access yes\n";

  private record Cluster(Simulation simulation, SimulatedZooKeeper servers) {
    static Cluster of(int seed) {
      var simulation = new Simulation(seed);
      return new Cluster(simulation, new SimulatedZooKeeper(simulation));
    }

    SimulatedMember current(int node) {
      return new SimulatedMember(
          simulation, servers, MemberSettings.of(node), UnaryOperator.identity());
    }

    /** Returns a node whose record lacks a line. */
    SimulatedMember without(String line, int node) {
      return new SimulatedMember(
          simulation,
          servers,
          MemberSettings.of(node),
          ports ->
              MemberPorts.of(
                  ports.loop(),
                  ports.env(),
                  timeout ->
                      ports.connector().connect(timeout).thenApply(store -> hiding(line, store)),
                  ports.listener()));
    }

    JoinResult join(SimulatedMember member) {
      var _ = member.join(LONG);
      assertThat(simulation.runUntil(() -> member.joined().isPresent(), LONG)).isTrue();
      return member.joined().orElseThrow();
    }
  }

  private static Store hiding(String line, Store store) {
    return new ForwardingStore(store) {
      @Override
      public CompletableFuture<CommitResult> commit(List<StoreOp> ops) {
        return super.commit(ops.stream().map(this::withoutLine).toList());
      }

      private StoreOp withoutLine(StoreOp op) {
        return op instanceof StoreOp.Create(String path, Bytes data, var life) && isRecord(path)
            ? new StoreOp.Create(path, Bytes.utf8(data.text().replace(line, "")), life)
            : op;
      }

      @Override
      public CompletableFuture<Optional<StoreEntry>> read(String path) {
        return super.read(path)
            .thenApply(entry -> isRecord(path) ? entry.map(this::recent) : entry);
      }

      // An old release accepts every node, including itself.
      private StoreEntry recent(StoreEntry entry) {
        // The parameters are sorted.
        String text =
            entry
                .data()
                .text()
                .replace(RECOVERY, "")
                .replaceFirst("parameter mirrorctl\\.[s-z]", RECOVERY + "$0");
        return new StoreEntry(Bytes.utf8(text), entry.version(), entry.session());
      }
    };
  }

  private static boolean isRecord(String path) {
    return path.startsWith(MembershipZnodes.NODES + "/");
  }

  @Test
  void aNodeDoesNotJoinBesideAnOldMember() {
    for (int seed = 0; seed < SEEDS; seed++) {
      var cluster = Cluster.of(seed);
      SimulatedMember old = cluster.without(RECOVERY, 1).joinNow();

      JoinResult result = cluster.join(cluster.current(2));
      cluster.simulation().run(Duration.ofSeconds(30));

      assertThat(result).as("joined beside an old member").isInstanceOf(JoinResult.Fault.class);
      assertThat(result.text()).contains(old.id() + " runs release 0.5 or older", "to 0.6 first");
      assertThat(old.halted()).isEmpty();
      assertThat(old.mayWrite()).isTrue();
    }
  }

  @Test
  void anOldNodeIsEjectedBeforeItsJoinCompletes() {
    for (int seed = 0; seed < SEEDS; seed++) {
      var cluster = Cluster.of(seed);
      SimulatedMember current = cluster.current(1).joinNow();

      JoinResult result = cluster.join(cluster.without(RECOVERY, 2));
      cluster.simulation().run(Duration.ofSeconds(30));

      assertThat(result).as("an old node has joined").isNotInstanceOf(JoinResult.Joined.class);
      assertThat(result.text()).contains("ejected", "release 0.5 or older", "upgrade this node");
      assertThat(current.halted()).isEmpty();
      assertThat(current.mayWrite()).isTrue();
    }
  }

  @Test
  void theHostOfAnEjectedNodeIsNotFenced() {
    for (int seed = 0; seed < SEEDS; seed++) {
      var cluster = Cluster.of(seed);
      List<Incarnation> fenced = new ArrayList<>();
      FenceAgent agent =
          victim -> {
            fenced.add(victim);
            return CompletableFuture.completedFuture(
                new FenceAgent.Answer.NotYet("no power switch"));
          };
      SimulatedMember current =
          new SimulatedMember(
                  cluster.simulation(),
                  cluster.servers(),
                  MemberSettings.of(1),
                  ports -> ports.fencedBy(agent))
              .joinNow();

      var _ = cluster.join(cluster.without(RECOVERY, 2));
      cluster.simulation().run(LONG);

      assertThat(fenced).as("fenced for joining").isEmpty();
      assertThat(current.notifications()).contains("died 2");
      assertThat(current.mayWrite()).isTrue();
    }
  }

  @Test
  void aNodeJoinsOnceTheOldMemberHasDied() {
    for (int seed = 0; seed < SEEDS; seed++) {
      var cluster = Cluster.of(seed);
      cluster.without(RECOVERY, 1).joinNow().node().kill();

      assertThat(cluster.join(cluster.current(2))).isInstanceOf(JoinResult.Joined.class);
    }
  }

  @Test
  void nodesOfTheLastReleaseJoinBeforeAndAfterThisOne() {
    var cluster = Cluster.of(1);
    List<SimulatedMember> all =
        List.of(
            cluster.without(ACCESS, 1).joinNow(),
            cluster.current(2).joinNow(),
            cluster.without(ACCESS, 3).joinNow());
    cluster.simulation().run(Duration.ofSeconds(30));

    assertThat(all).allMatch(SimulatedMember::mayWrite);
  }
}

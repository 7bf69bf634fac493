package io.mirrorctl.node.cluster;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.Loop;
import io.mirrorctl.dlm.LockManager;
import io.mirrorctl.dlm.lock.LeaveOutcome;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.member.ClusterRoster;
import io.mirrorctl.dlm.member.Incarnation;
import io.mirrorctl.dlm.store.CommitResult;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.StoreEntry;
import io.mirrorctl.dlm.store.StoreException;
import io.mirrorctl.dlm.store.StoreOp;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.dlm.zookeeper.ZooKeeperOptions;
import io.mirrorctl.dlm.zookeeper.ZooKeeperStore;
import io.mirrorctl.tiers.Repetition;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.OptionalInt;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicLong;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class NodeNumberAssignmentTest {
  @TempDir Path directory;
  private EmbeddedZooKeeper zookeeper;
  private Loop loop;
  private Store store;
  private final AtomicLong now = new AtomicLong(1_800_000_000_000L);

  @BeforeEach
  void start() throws StoreException {
    zookeeper = EmbeddedZooKeeper.start(EmbeddedZooKeeper.Options.in(directory));
    loop = Loop.start("claims", (_, e) -> e.printStackTrace());
    store = ZooKeeperStore.connect(cluster(), loop).join();
  }

  @AfterEach
  void stop() {
    store.close();
    loop.close();
    zookeeper.close();
  }

  private int claim(String name) throws IOException {
    return claim(name, OptionalInt.empty());
  }

  private int claim(String name, int number) throws IOException {
    return claim(name, OptionalInt.of(number));
  }

  private int claim(String name, OptionalInt number) throws IOException {
    return new NodeNumberAssignment(store, name, number, () -> Instant.ofEpochMilli(now.get()))
        .run()
        .number();
  }

  private void advanceClock(Duration time) {
    now.addAndGet(time.toMillis());
  }

  /** Assigns all node numbers to the names n1 to n64, in that order. */
  private void claimAll() throws IOException {
    for (int number = 1; number <= NodeNumberMap.MAX_NUMBER; number++) {
      assertThat(claim("n" + number)).isEqualTo(number);
      advanceClock(Duration.ofSeconds(1));
    }
  }

  private ZooKeeperOptions cluster() {
    return ZooKeeperOptions.of(zookeeper.connectString(), ClusterConfig.root("c"));
  }

  @Test
  void aNameKeepsItsNumberWhileOthersAreFree() throws IOException {
    assertThat(claim("a")).isEqualTo(1);
    assertThat(claim("b")).isEqualTo(2);
    assertThat(claim("a")).isEqualTo(1);
    assertThat(claim("c", 9)).isEqualTo(9);
    assertThat(claim("c")).isEqualTo(9);
    assertThat(claim("d")).isEqualTo(3);
  }

  @Test
  void anotherNodesNumberIsRefusedWithItsOwner() throws IOException {
    claim("a");

    assertThatThrownBy(() -> claim("b", 1)).hasMessageContaining("number 1 belongs to node a");
    assertThatThrownBy(() -> claim("a", 2)).hasMessageContaining("node a has number 1;");
  }

  @Test
  void whenAllNumbersAreAssignedThatOfTheLongestAbsentNodeIsReused() throws IOException {
    claimAll();
    claim("n1"); // This node was absent longest, but has returned.
    advanceClock(Duration.ofSeconds(20));
    assertThat(claim("new")).isEqualTo(2);
    assertThat(claim("n1")).isEqualTo(1);
    assertThat(claim("n2")).as("it comes back and has no number any more").isEqualTo(3);
    assertThat(claim("n2")).isEqualTo(3);
    assertThat(claim("other", 9)).as("an operator chooses among them").isEqualTo(9);
  }

  @Repetition(of = "whenAllNumbersAreAssignedThatOfTheLongestAbsentNodeIsReused")
  @Test
  void thousandsOfSuccessiveNamesGetANumberWithBoundedState() throws IOException {
    for (int round = 0; round < 2_000; round++) {
      assertThat(claim("container-" + round)).isBetween(1, NodeNumberMap.MAX_NUMBER);
      advanceClock(Duration.ofSeconds(1));
    }
    assertThat(store.read(NodeNumberMap.PATH).join().orElseThrow().data().size()).isLessThan(2_000);
    assertThat(store.read(NodeLastSeenTimes.PATH).join().orElseThrow().data().size())
        .isLessThan(2_000);
    assertThat(store.children("/").join()).hasSize(2);
  }

  @Tag("slow")
  @Test
  void aNumberIsNotReusedIfItsNodeIsUpAwaitsTakeoverOrMayBeRestarting() throws Exception {
    claimAll();
    advanceClock(Duration.ofHours(1));
    try (LockManager first = LockManager.join(cluster(), 1)) {
      LockManager second = LockManager.join(cluster(), 2);
      Lockspace array = second.lockspace("array");
      LeaveOutcome _ = array.leave(Lockspace.Leaving.NEEDS_TAKEOVER).join();
      second.close();
      await().until(() -> !ClusterRoster.read(store).join().nodes().contains(2));
      assertThat(claim("a")).isEqualTo(3);
      assertThatThrownBy(() -> claim("b", 1)).hasMessageContaining("number 1 belongs to node n1;");
      assertThatThrownBy(() -> claim("b", 2)).hasMessageContaining("number 2 belongs to node n2;");
      for (int number = 4; number <= NodeNumberMap.MAX_NUMBER; number++) {
        claim("n" + number);
      }
      assertThatThrownBy(() -> claim("b"))
          .hasMessageContaining(
              "all 64 node numbers are assigned, and none can be reassigned to node b now: 1 is in the cluster,")
          .hasMessageContaining("1 is down, with a slot in an array")
          .hasMessageContaining("62 are down for less than 30 s");
      LeaveOutcome _ = first.lockspace("array").takenOver(0, 2, Set.of()).join();
      advanceClock(Duration.ofHours(1));
      assertThat(claim("b")).isEqualTo(2);
    }
  }

  @Test
  void anEjectedNodeIsNotLostWhetherItsDeathIsRecordedBeforeOrAfter() throws Exception {
    for (String name : List.of("keeper", "before", "after")) {
      claim(name);
    }
    var recorder = new NodeDepartureRecorder(store, 1, () -> Instant.ofEpochMilli(now.get()));
    try (LockManager _ = LockManager.join(cluster(), 1)) {
      recorder.recordDeath(new Incarnation(2, 2));
      recorder.recordEjection(new Incarnation(2, 2));
      recorder.recordEjection(new Incarnation(3, 3));
      recorder.recordDeath(new Incarnation(3, 3));
      assertThat(NodeDepartureRecorder.readLastSeen(store).byNode().values())
          .noneMatch(NodeLastSeenTimes.Sighting::lost);

      recorder.recordDeath(
          new Incarnation(3, 4)); // The node returned, and then died without being ejected.
      assertThat(NodeDepartureRecorder.readLastSeen(store).isLost(3)).isTrue();
    }
  }

  private ClusterMembership joinCluster(ClusterConfig config) throws IOException {
    return ClusterMembership.join(
        config,
        ClusterMembership.newSelf(config),
        EnsembleConnector.NETWORK,
        Env.system(),
        _ -> {},
        () -> false);
  }

  @Tag("slow")
  @Test
  void aNodeLeavesIfItsNumberWasReassignedWhileItWasJoining() throws Exception {
    ClusterConfig config =
        ClusterConfig.of("c", "dead", zookeeper.connectString())
            .withSessionTimeout(Duration.ofSeconds(8));
    joinCluster(config).kill();
    Path fenceStarted = directory.resolve("asked");
    Path go = directory.resolve("go");
    ClusterConfig late =
        ClusterConfig.of("c", "late", zookeeper.connectString())
            .withSessionTimeout(Duration.ofSeconds(8))
            .withFence("touch %s; until [ -e %s ]; do sleep 0.1; done".formatted(fenceStarted, go));
    try (ExecutorService threads = Executors.newCachedThreadPool()) {
      Future<ClusterMembership> membership = threads.submit(() -> joinCluster(late));
      while (Files.notExists(fenceStarted)) {
        Thread.sleep(10);
      }
      StoreEntry names = store.read(NodeNumberMap.PATH).join().orElseThrow();
      var others = NodeNumberMap.NONE.with(1, "dead").with(2, "other");
      CommitResult _ =
          store
              .commit(
                  List.of(new StoreOp.Put(NodeNumberMap.PATH, others.encode(), names.version())))
              .join();
      Files.createFile(go);
      assertThatThrownBy(membership::get)
          .hasMessageContaining("number 2 was assigned to node other");
    }
    assertThat(ClusterRoster.read(store).join().nodes()).isEmpty();
  }

  @Test
  void nodesThatClaimConcurrentlyGetDistinctNumbers() throws Exception {
    List<Callable<Integer>> claims = new ArrayList<>();
    for (int i = 0; i < 8; i++) {
      String name = "n" + i;
      claims.add(() -> claim(name));
    }
    List<Integer> numbers = new ArrayList<>();
    try (ExecutorService threads = Executors.newCachedThreadPool()) {
      for (Future<Integer> claimed : threads.invokeAll(claims)) {
        numbers.add(claimed.get());
      }
    }
    assertThat(numbers).containsExactlyInAnyOrder(1, 2, 3, 4, 5, 6, 7, 8);
  }
}

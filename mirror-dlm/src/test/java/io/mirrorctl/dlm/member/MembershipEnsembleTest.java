package io.mirrorctl.dlm.member;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;
import static org.junit.jupiter.api.Assumptions.assumeTrue;

import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.dlm.member.Membership.Vouch;
import io.mirrorctl.dlm.store.StoreChangeEvent;
import io.mirrorctl.dlm.store.WatchDepth;
import io.mirrorctl.dlm.zookeeper.ChildJvm;
import io.mirrorctl.dlm.zookeeper.ZooKeeperEnsemble;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.io.Writer;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicLong;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests members in several processes against three real servers. */
@Tag("slow")
class MembershipEnsembleTest {
  private static final AtomicInteger ROOTS = new AtomicInteger();
  private static final Duration TIMEOUT = TestTimeout.AFTER;

  /** Gives a session timeout of 8 s, so that no session expires if the machine stalls for 5 s. */
  private static final Heartbeat FAST = new Heartbeat(400, 4, 5);

  private static ZooKeeperEnsemble ensemble;

  private final String root = "/members-" + ROOTS.incrementAndGet();
  private final List<RealMember> members = new ArrayList<>();
  private final List<Child> children = new ArrayList<>();

  @BeforeAll
  static void start(@TempDir Path directory) {
    ensemble = ZooKeeperEnsemble.start(directory);
  }

  @AfterAll
  static void stop() {
    ensemble.close();
  }

  @BeforeEach
  void awaitServers() {
    ensemble.awaitAll();
  }

  @AfterEach
  void close() {
    children.forEach(child -> child.process.close());
    members.forEach(RealMember::close);
  }

  /** A member in a separate process. */
  private static final class Child {
    private final ChildJvm process;
    private final List<String> output = new CopyOnWriteArrayList<>();

    Child(String servers, String root, int node, Heartbeat heartbeat) {
      process =
          ChildJvm.start(
              MemberProcess.class,
              List.of("-Xmx64m"),
              servers,
              root,
              Integer.toString(node),
              Integer.toString(heartbeat.clockPeriodMillis()),
              Integer.toString(heartbeat.sendMultiple()),
              Integer.toString(heartbeat.receiveMultiple()));
      Thread.ofPlatform().daemon(true).start(() -> process.output().lines().forEach(output::add));
    }

    void awaitOutput(String start) {
      await().atMost(TIMEOUT).until(() -> has(start));
    }

    boolean has(String start) {
      return output.stream().anyMatch(line -> line.startsWith("> " + start));
    }

    /** Returns the time at which the last renewal was sent. */
    long renewed() {
      return output.stream()
          .filter(line -> line.startsWith("> renewed "))
          .mapToLong(line -> Long.parseLong(line.substring("> renewed ".length())))
          .max()
          .orElse(0);
    }

    /** Waits for the next renewal, or until the member halts. */
    long awaitRenewal() {
      long before = renewed();
      await()
          .pollInterval(Duration.ofMillis(1))
          .atMost(TIMEOUT)
          .until(() -> renewed() > before || has("halted"));
      return renewed();
    }

    void command(String line) {
      try {
        Writer writer = process.process().outputWriter();
        writer.write(line + "\n");
        writer.flush();
      } catch (IOException e) {
        throw new UncheckedIOException(e);
      }
    }
  }

  private RealMember member(int node, Heartbeat heartbeat) {
    return member(ensemble.connectString(), node, heartbeat);
  }

  private RealMember member(String servers, int node, Heartbeat heartbeat) {
    var member = new RealMember(servers, root, node, heartbeat, _ -> {});
    members.add(member);
    return member;
  }

  private RealMember joined(String servers, int node, Heartbeat heartbeat) {
    RealMember member = member(servers, node, heartbeat);
    assertThat(member.join()).isInstanceOf(JoinResult.Joined.class);
    return member;
  }

  private Child child(String servers, int node, Heartbeat heartbeat) {
    var child = new Child(servers, root, node, heartbeat);
    children.add(child);
    child.awaitOutput("join ");
    assertThat(child.output).anyMatch(line -> line.startsWith("> join JOINED"));
    return child;
  }

  private static void until(Callable<Boolean> condition) {
    await().pollInterval(Duration.ofMillis(5)).atMost(TIMEOUT).until(condition);
  }

  @Test
  void aProcessPausedBeyondItsSessionSeesItsLeaseExpiredAsSoonAsItResumes() {
    RealMember one = joined(ensemble.connectString(), 1, FAST);
    Child two = child(ensemble.connectString(), 2, FAST);
    two.awaitRenewal();
    two.process.pause();
    until(() -> one.hasReceived("died 2"));
    two.process.resume();
    two.awaitOutput("halted ");
    assertThat(two.output)
        .noneMatch(line -> line.startsWith("> wrote after a gap"))
        .noneMatch(line -> line.startsWith("> bug"));
    until(one::mayWrite);
  }

  @Test
  void anEjectedNodeHaltsAndIsRemoved() {
    RealMember one = joined(ensemble.connectString(), 1, FAST);
    Child two = child(ensemble.connectString(), 2, FAST);
    assertThat(RealMember.awaitResult(one.membership().eject(2, Vouch.NO, "test")))
        .isInstanceOf(ServiceResult.Done.class);
    two.awaitOutput("halted EJECTED");
    until(() -> one.hasReceived("died 2"));
    assertThat(two.output).anyMatch(line -> line.contains("node 1: test"));
  }

  @Test
  void aPausedNodeThatIsEjectedIsRemovedWhenItsLeaseExpires() {
    RealMember one = joined(ensemble.connectString(), 1, FAST);
    Child two = child(ensemble.connectString(), 2, FAST);
    long sent = two.awaitRenewal();
    two.process.pause();
    long before = System.currentTimeMillis();
    var _ = RealMember.awaitResult(one.membership().eject(2, Vouch.FENCED, "test"));
    until(() -> one.hasReceived("died 2"));
    assertThat(one.firstReceivedAt("hold REGROUP", before)).isGreaterThan(sent + lease(one));
    two.process.resume();
    two.awaitOutput("halted ");
    assertThat(two.output).noneMatch(line -> line.startsWith("> wrote after a gap"));
  }

  private static long lease(RealMember member) {
    return member.membership().lease().length().toMillis();
  }

  @Test
  void aLeavingNodeIsRemovedCleanly() {
    RealMember one = joined(ensemble.connectString(), 1, FAST);
    Child two = child(ensemble.connectString(), 2, FAST);
    two.command("leave");
    two.awaitOutput("answer DONE");
    until(() -> one.hasReceived("left 2"));
    assertThat(two.has("halted")).isFalse();
    assertThat(RealMember.awaitResult(one.membership().clusterInfo()).active()).hasSize(1);
  }

  @Test
  void aKilledNodeRejoinsAsANewIncarnation() {
    RealMember one = joined(ensemble.connectString(), 1, FAST);
    child(ensemble.connectString(), 2, FAST).process.kill();
    child(ensemble.connectString(), 2, FAST);
    until(() -> one.hasReceived("died 2"));
    assertThat(RealMember.awaitResult(one.membership().clusterInfo()).active())
        .containsExactly(new Incarnation(1, 1), new Incarnation(2, 3));
  }

  @Test
  void aSecondNodeWithTheSameNumberIsRefused() {
    RealMember one = joined(ensemble.connectString(), 1, FAST);
    RealMember twin = member(1, FAST);
    assertThat(twin.join().text()).contains("is up: two nodes cannot have the same number");
    until(one::mayWrite);
  }

  @Test
  void realSessionsInheritTheFirstNodesHeartbeat() {
    joined(ensemble.connectString(), 1, FAST);
    RealMember two = member(2, new Heartbeat(500, 3, 6));
    assertThat(two.join())
        .isInstanceOfSatisfying(
            JoinResult.Joined.class,
            joined -> assertThat(joined.sessionTimeout()).isEqualTo(Duration.ofSeconds(8)));
  }

  /**
   * Schedule R2: the leader does not restart a session's timer for a write that arrived through a
   * follower. A client that was paused for a while renews its lease, and the follower dies right
   * after responding. The client's session then ends before its lease does.
   */
  @Test
  void aNodeIsNotDeclaredDeadBeforeItsLeaseExpiresEvenIfItsSessionHasEnded() {
    var heartbeat = new Heartbeat(500, 4, 5);
    boolean early = false;
    for (int attempt = 0; attempt < 3 && !early; attempt++) {
      early = sessionEndsBeforeTheLease(heartbeat, attempt);
    }
    assumeTrue(early, "the session never ended before the lease: the schedule did not come about");
  }

  private boolean sessionEndsBeforeTheLease(Heartbeat heartbeat, int attempt) {
    ensemble.awaitAll();
    int follower = ensemble.follower();
    RealMember one = joined(ensemble.connectString(ensemble.leader()), 1 + 2 * attempt, heartbeat);
    int number = 2 + 2 * attempt;
    Child two = child(ensemble.connectString(follower), number, heartbeat);
    Incarnation id =
        RealMember.awaitResult(one.membership().clusterInfo()).active().stream()
            .filter(active -> active.node() == number)
            .findFirst()
            .orElseThrow();
    var gone = new AtomicLong();
    var _ =
        RealMember.awaitResult(
            one.membership()
                .store()
                .watch(
                    MembershipZnodes.lease(id),
                    WatchDepth.ENTRY,
                    change -> {
                      if (change.kind() == StoreChangeEvent.Kind.DELETED) {
                        gone.set(System.currentTimeMillis());
                      }
                    }));
    two.awaitRenewal();
    two.process.pause();
    pauseFor(Duration.ofMillis(6_200));
    two.process.resume();
    long sent = two.awaitRenewal();
    if (two.has("halted")) { // The process was stalled for too long on a busy machine.
      return false;
    }
    ensemble.kill(follower);
    until(() -> one.hasReceived("died " + number));
    long acted = one.firstReceivedAt("hold REGROUP", sent);
    assertThat(acted).isGreaterThanOrEqualTo(sent + lease(one));
    until(() -> one.hasReceived("clean-up 1 [" + number));
    assertThat(one.firstReceivedAt("clean-up 1 [" + number, sent)).isGreaterThan(sent + lease(one));
    ensemble.start(follower);
    two.process.kill();
    return gone.get() < sent + lease(one);
  }

  private static void pauseFor(Duration time) {
    long end = System.nanoTime() + time.toNanos();
    await()
        .pollInterval(Duration.ofMillis(20))
        .atMost(TIMEOUT)
        .until(() -> System.nanoTime() > end);
  }
}

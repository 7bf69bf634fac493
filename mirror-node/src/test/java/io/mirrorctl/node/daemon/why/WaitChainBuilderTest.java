package io.mirrorctl.node.daemon.why;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.tuple;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.array.ArrayWait;
import io.mirrorctl.dlm.member.HoldCause;
import io.mirrorctl.ha.ForwardedCommandWait;
import io.mirrorctl.ha.ForwardedCommandWait.Cause;
import io.mirrorctl.node.cluster.ClusterSnapshot;
import io.mirrorctl.node.daemon.ArrayLockReport;
import io.mirrorctl.node.daemon.BlockedOperation;
import io.mirrorctl.node.daemon.arrays.NotRunningArray;
import io.mirrorctl.node.daemon.arrays.PeerAddedDiskLocator;
import io.mirrorctl.node.daemon.meter.InFlightRequests;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.OptionalLong;
import java.util.UUID;
import org.junit.jupiter.api.Test;

/** In these tests, node n1 has slot 0 of array m, n2 has slot 1, and n3 has slot 2. */
class WaitChainBuilderTest {
  private static final Map<Integer, String> NODES = Map.of(0, "n1", 1, "n2", 2, "n3");
  private static final ClusterSnapshot.LeaseStatus LEASE =
      new ClusterSnapshot.LeaseStatus(6000, 600, false);
  private static final ClusterSnapshot.Peer N2 = alive("n2", 2);
  private static final ClusterSnapshot.Peer N3 = alive("n3", 3);

  private static ClusterSnapshot.Peer alive(String name, int number) {
    return new ClusterSnapshot.Peer(name, number, 10 + number, 900, false, Optional.empty(), false);
  }

  private static ClusterSnapshot.Peer silent(ClusterSnapshot.Peer peer, long millis) {
    return new ClusterSnapshot.Peer(
        peer.name(), peer.number(), peer.incarnation(), millis, true, Optional.empty(), false);
  }

  private static ClusterSnapshot.Peer dying(ClusterSnapshot.Peer peer, String why) {
    return new ClusterSnapshot.Peer(
        peer.name(), peer.number(), peer.incarnation(), 20_000, true, Optional.of(why), true);
  }

  private static ClusterSnapshot cluster(
      Optional<ClusterSnapshot.IoPause> hold,
      ClusterSnapshot.LeaseStatus lease,
      ClusterSnapshot.Peer... peers) {
    return new ClusterSnapshot(
        "c",
        "zk:2181",
        Optional.empty(),
        hold,
        Optional.of(lease),
        List.of(peers),
        Optional.empty());
  }

  private static ClusterSnapshot out(long millis) {
    return new ClusterSnapshot(
        "c",
        "zk:2181",
        Optional.of(new ClusterSnapshot.Absence("its session was lost", millis, true)),
        Optional.empty(),
        Optional.empty(),
        List.of(),
        Optional.empty());
  }

  private static ArrayLockReport.Entry granted(String resource, int slot, String mode) {
    return new ArrayLockReport.Entry(
        resource,
        slot,
        Optional.of("n" + (slot + 1)),
        "granted",
        Optional.of(mode),
        Optional.empty(),
        OptionalInt.empty(),
        true,
        OptionalLong.empty(),
        OptionalLong.of(1),
        List.of());
  }

  private static ArrayLockReport.Entry waits(
      String resource, int slot, long millis, String... behind) {
    return new ArrayLockReport.Entry(
        resource,
        slot,
        Optional.of("n" + (slot + 1)),
        "converting",
        Optional.of("NL"),
        Optional.of("EX"),
        OptionalInt.of(1),
        true,
        OptionalLong.of(millis),
        OptionalLong.of(millis),
        List.of(behind));
  }

  private static BlockedIoStateSnapshot.ClusterState shared(ArrayLockReport.Entry... locks) {
    return new BlockedIoStateSnapshot.ClusterState(
        0, NODES, Optional.of(new ArrayLockReport("m", "md-x", 3, List.of(locks))), List.of());
  }

  private static BlockedIoStateSnapshot.ArraySnapshot array(
      long clients, List<ArrayWait> inside, Optional<BlockedIoStateSnapshot.ClusterState> shared) {
    return new BlockedIoStateSnapshot.ArraySnapshot(
        "m",
        clients == 0 ? Optional.empty() : Optional.of(new InFlightRequests.Summary(3, clients)),
        inside,
        List.of(),
        List.of("/a"),
        Optional.empty(),
        false,
        List.of(),
        shared);
  }

  private static BlockedIoStateSnapshot snapshot(Optional<ClusterSnapshot> cluster) {
    return new BlockedIoStateSnapshot(
        "n1", cluster, Optional.empty(), List.of(), List.of(), List.of(), List.of());
  }

  private static BlockedIoStateSnapshot snapshot(
      Optional<ClusterSnapshot> cluster,
      BlockedIoStateSnapshot.ArraySnapshot array,
      BlockedIoStateSnapshot.Command... commands) {
    return new BlockedIoStateSnapshot(
        "n1", cluster, Optional.empty(), List.of(array), List.of(), List.of(commands), List.of());
  }

  /** Returns one line per waiter, with its causes indented below it. */
  private static List<String> render(BlockedIoStateSnapshot snapshot) {
    List<String> lines = new ArrayList<>();
    WaitChainBuilder.of(snapshot).forEach(waiter -> appendLines(waiter, "", lines));
    return lines;
  }

  private static void appendLines(BlockedOperation waiter, String indent, List<String> lines) {
    lines.add(
        "%s%s < %s%s %s%s"
            .formatted(
                indent,
                waiter.who(),
                waiter.what(),
                waiter.by().map(by -> " [" + by + "]").orElse(""),
                waiter.atLeast() ? ">=" : "",
                waiter.millis().isPresent() ? waiter.millis().getAsLong() : "?"));
    waiter.because().forEach(reason -> appendLines(reason, indent + "  ", lines));
  }

  @Test
  void aWaitOfLessThanASecondIsNotReported() {
    assertThat(
            render(
                snapshot(
                    Optional.of(cluster(Optional.empty(), LEASE, N2)),
                    array(
                        900,
                        List.of(new ArrayWait.BitmapWritesInFlight(3, 800)),
                        Optional.of(shared(waits("token", 1, 900, "n1")))),
                    new BlockedIoStateSnapshot.Command(
                        CommandText.of("fail", "m", "/b"),
                        Optional.of("m"),
                        Optional.empty(),
                        900))))
        .isEmpty();
  }

  @Test
  void aChainLeadsFromARequestThroughAChangeToAnUnresponsiveNode() {
    List<String> chain =
        render(
            snapshot(
                Optional.of(cluster(Optional.empty(), LEASE, N2, silent(N3, 12_500))),
                array(
                    11_000,
                    List.of(new ArrayWait.Held(3, 0, 12_000)),
                    Optional.of(
                        shared(
                            granted("token", 1, "EX"),
                            waits("ack0002", 1, 11_900, "n3"),
                            waits("ack0000", 0, 11_950, "n2"))))));

    assertThat(chain)
        .containsExactly(
            "the first of 3 client requests < a response >=11000",
            "  the first of 3 requests < a member change to finish [n2] 12000",
            "    n2 < n3 to acknowledge a message [n3] 11900",
            "      the cluster < a heartbeat from n3 [n3] 12500");
  }

  @Test
  void aCommandWaitsForTheTokenAndBlocksTheNextCommand() {
    List<String> chain =
        render(
            snapshot(
                Optional.of(cluster(Optional.empty(), LEASE, N2)),
                array(
                    0,
                    List.of(),
                    Optional.of(shared(granted("token", 1, "EX"), waits("token", 0, 4000, "n2")))),
                new BlockedIoStateSnapshot.Command(
                    CommandText.of("fail", "m", "/b"), Optional.of("m"), Optional.empty(), 4100),
                new BlockedIoStateSnapshot.Command(
                    CommandText.of("remove", "m", "/b"),
                    Optional.of("m"),
                    Optional.empty(),
                    2000)));

    assertThat(chain)
        .containsExactly(
            "the command fail m /b < n1 to execute it 4100",
            "  n1 < its turn to change the array or to broadcast a message [n2] 4000",
            "the command remove m /b < n1 to execute it 2000",
            "  this command < the previous command: fail m /b 2000");
  }

  @Test
  void nodesThatWaitForEachOtherDoNotMakeAnEndlessChain() {
    List<String> chain =
        render(
            snapshot(
                Optional.of(cluster(Optional.empty(), LEASE, N2)),
                array(
                    0,
                    List.of(),
                    Optional.of(
                        shared(
                            waits("range0001", 0, 5000, "n2"),
                            waits("range0002", 1, 5000, "n1"))))));

    assertThat(chain)
        .containsExactly(
            "n1 < range 1 of the array, to read or write there [n2] 5000",
            "  n2 < range 2 of the array, to read or write there [n1] 5000");
  }

  @Test
  void anExpiredLeaseIsReportedForAllRequestsWithTheZooKeeperAddress() {
    ClusterSnapshot cluster =
        cluster(
            Optional.of(new ClusterSnapshot.IoPause(HoldCause.LEASE, 2500)),
            new ClusterSnapshot.LeaseStatus(0, 9000, true),
            N2);
    List<String> chain =
        render(
            snapshot(
                Optional.of(cluster),
                array(
                    2000,
                    List.of(),
                    Optional.of(
                        new BlockedIoStateSnapshot.ClusterState(
                            0, NODES, Optional.empty(), List.of())))));

    assertThat(chain)
        .containsExactly(
            "the first of 3 client requests < a response >=2000",
            "  the I/O of n1 < ZooKeeper at zk:2181 to renew its lease 2500");
    assertThat(render(snapshot(Optional.of(cluster), array(0, List.of(), Optional.empty()))))
        .containsExactly("the I/O of n1 < ZooKeeper at zk:2181 to renew its lease 2500");
  }

  @Test
  void aFailedFenceCommandIsReportedWithItsOutput() {
    List<BlockedOperation> chain =
        WaitChainBuilder.of(
            snapshot(
                Optional.of(
                    cluster(
                        Optional.empty(),
                        LEASE,
                        dying(N2, "its session is over, fencing has not succeeded yet: no power"))),
                array(0, List.of(), Optional.of(shared()))));

    assertThat(chain).hasSize(1);
    assertThat(chain.getFirst().what())
        .contains("can no longer write", "fencing has not succeeded yet: no power");
    assertThat(chain.getFirst().by()).contains("n2");
    assertThat(chain.getFirst().advice().orElseThrow()).contains("mirrorctl eject n2 --fenced");
  }

  @Test
  void aPendingTakeoverIsReportedWithTheReason() {
    BlockedIoStateSnapshot.ClusterState shared =
        new BlockedIoStateSnapshot.ClusterState(
            0,
            NODES,
            Optional.of(
                new ArrayLockReport("m", "md-x", 4, List.of(waits("token", 0, 3000, "n3")))),
            List.of(
                new BlockedIoStateSnapshot.SlotAwaitingTakeover(
                    1, "n2", 5000, Optional.of("disk x is away"))));

    assertThat(
            render(
                snapshot(
                    Optional.of(cluster(Optional.empty(), LEASE, N3)),
                    array(0, List.of(), Optional.of(shared)))))
        .containsExactly(
            "slot 1 of n2 < a node to take over its bitmap >=5000",
            "  n1 < another attempt to take it over: disk x is away >=5000",
            "  n1 < its turn to change the array or to broadcast a message [n3] 3000");
  }

  @Test
  void anUnresponsiveDiskIsListedOnceBelowItsWaiters() {
    BlockedIoStateSnapshot.ArraySnapshot array =
        new BlockedIoStateSnapshot.ArraySnapshot(
            "m",
            Optional.of(new InFlightRequests.Summary(2, 7000)),
            List.of(new ArrayWait.BitmapWritesInFlight(2, 7500)),
            List.of(
                new BlockedIoStateSnapshot.Disk("/a", new InFlightRequests.Summary(1, 0)),
                new BlockedIoStateSnapshot.Disk("/b", new InFlightRequests.Summary(4, 7400))),
            List.of("/a"),
            Optional.empty(),
            false,
            List.of(),
            Optional.empty());

    List<BlockedOperation> chain = WaitChainBuilder.of(snapshot(Optional.empty(), array));

    assertThat(render(snapshot(Optional.empty(), array)))
        .containsExactly(
            "the first of 2 client requests < a response >=7000",
            "  the first of 2 writes < bitmap pages to be written to all disks 7500",
            "    the first of 4 requests < disk /b to respond [/b] >=7400");
    assertThat(chain.getFirst().because().getFirst().because().getFirst().advice().orElseThrow())
        .contains("mirrorctl fail m /b");
    assertThat(chain.getFirst().array()).contains("m");
  }

  @Test
  void aDifferentDiskAtAMembersAddressIsDescribed() {
    BlockedIoStateSnapshot.ArraySnapshot array =
        new BlockedIoStateSnapshot.ArraySnapshot(
            "m",
            Optional.of(new InFlightRequests.Summary(2, 7000)),
            List.of(new ArrayWait.OtherDisk("/b", "a member of web", 7500)),
            List.of(),
            List.of("/a"),
            Optional.empty(),
            false,
            List.of(),
            Optional.empty());

    assertThat(render(snapshot(Optional.empty(), array)))
        .containsExactly(
            "the first of 2 client requests < a response >=7000",
            "  disk /b < its server to export it again: a different disk responds, with a member of web [/b] 7500");
  }

  @Test
  void writesThatWaitForACopyNameTheNodeThatCopies() {
    assertThat(
            render(
                snapshot(
                    Optional.of(cluster(Optional.empty(), LEASE, N2)),
                    array(
                        2000,
                        List.of(new ArrayWait.Suspended(1, 2, 2100)),
                        Optional.of(shared(granted("bitmap0001", 1, "PW")))))))
        .containsExactly(
            "the first of 3 client requests < a response >=2000",
            "  the first of 2 writes < n2 to finish copying that range [n2] 2100");
  }

  @Test
  void anUnrecordedFailureIsReportedEvenWhenNoRequestWaits() {
    assertThat(
            render(
                snapshot(
                    Optional.of(cluster(Optional.empty(), LEASE, N2)),
                    array(
                        0,
                        List.of(new ArrayWait.Unrecorded(ImmutableList.of("/b"), 3000)),
                        Optional.of(shared(waits("token", 0, 2900, "n2")))))))
        .containsExactly(
            "each new write < the other disks to record that /b failed 3000",
            "  n1 < its turn to change the array or to broadcast a message [n2] 2900");
  }

  @Test
  void theWaitOfANodeWithoutALeaseIsReportedImmediately() {
    var hold = new ClusterSnapshot.IoPause(HoldCause.LEASE, 0);

    assertThat(render(snapshot(Optional.of(out(0)))))
        .containsExactly(
            "n1 < readmission to cluster c through ZooKeeper at zk:2181: its session was lost 0");
    assertThat(render(snapshot(Optional.of(cluster(Optional.of(hold), LEASE)))))
        .containsExactly("the I/O of n1 < ZooKeeper at zk:2181 to renew its lease 0");
  }

  @Test
  void anInactiveArrayAndAPausedCopyAreReportedAsWaits() {
    BlockedIoStateSnapshot snapshot =
        new BlockedIoStateSnapshot(
            "n1",
            Optional.of(out(8000)),
            Optional.empty(),
            List.of(
                new BlockedIoStateSnapshot.ArraySnapshot(
                    "own",
                    Optional.empty(),
                    List.of(),
                    List.of(),
                    List.of("/a"),
                    Optional.empty(),
                    true,
                    List.of(),
                    Optional.empty())),
            List.of(
                new NotRunningArray(
                    "m",
                    "its session was lost",
                    NotRunningArray.Cause.HALTED,
                    OptionalLong.of(8100)),
                new NotRunningArray(
                    "later",
                    "disk x is not there",
                    NotRunningArray.Cause.NEVER_IN_USE,
                    OptionalLong.empty())),
            List.of(),
            List.of());

    assertThat(render(snapshot))
        .containsExactly(
            "the sync < an operator to resume it ?",
            "a client of m < it to start on this node: its session was lost 8100",
            "  n1 < readmission to cluster c through ZooKeeper at zk:2181: its session was lost 8000",
            "a client of later < it to start on this node: disk x is not there ?");
    assertThat(WaitChainBuilder.of(snapshot).getFirst().advice().orElseThrow())
        .contains("mirrorctl sync own --resume");
  }

  @Test
  void forwardedCommandsNameTheHeadThatTheyWaitFor() {
    var array = new UUID(1, 2);
    var snapshot =
        new BlockedIoStateSnapshot(
            "n1",
            Optional.empty(),
            Optional.empty(),
            List.of(),
            List.of(),
            List.of(),
            List.of(
                new BlockedIoStateSnapshot.Forwarded(
                    Optional.of("m"),
                    new ForwardedCommandWait(array, "n2", Cause.RESPONSE, 5, 9000)),
                new BlockedIoStateSnapshot.Forwarded(
                    Optional.of("brief"),
                    new ForwardedCommandWait(array, "n2", Cause.RESPONSE, 1, 3)),
                new BlockedIoStateSnapshot.Forwarded(
                    Optional.empty(),
                    new ForwardedCommandWait(array, "n3", Cause.EXPIRY, 1, 2000))));

    assertThat(WaitChainBuilder.of(snapshot))
        .extracting(BlockedOperation::array, BlockedOperation::by, BlockedOperation::millis)
        .containsExactly(
            tuple(Optional.of("m"), Optional.of("n2"), OptionalLong.of(9000)),
            tuple(Optional.empty(), Optional.of("n3"), OptionalLong.of(2000)));
  }

  @Test
  void aStopReportsWhichDiskItWaitsFor() {
    BlockedIoStateSnapshot snapshot =
        new BlockedIoStateSnapshot(
            "n1",
            Optional.empty(),
            Optional.empty(),
            List.of(),
            List.of(),
            List.of(
                new BlockedIoStateSnapshot.Command(
                    CommandText.of("stop", "m"), Optional.of("m"), Optional.of("/dev/b"), 4000)),
            List.of());

    assertThat(render(snapshot))
        .containsExactly(
            "the command stop m < n1 to execute it 4000",
            "  n1 < disk /dev/b to complete earlier writes, which could still change it [/dev/b] ?");
  }

  @Test
  void anUnresponsiveMembershipServiceIsReported() {
    BlockedIoStateSnapshot snapshot =
        new BlockedIoStateSnapshot(
            "n1",
            Optional.empty(),
            Optional.of("the members: no answer within 5 s"),
            List.of(array(3000, List.of(), Optional.of(shared()))),
            List.of(),
            List.of(),
            List.of());

    assertThat(render(snapshot))
        .containsExactly(
            "the first of 3 client requests < a response >=3000",
            "  n1 < its membership service to respond: the members: no answer within 5 s ?");
  }

  @Test
  void aRunningCheckIsNotAWaitButAQueuedOneIs() {
    BlockedIoStateSnapshot.Command check =
        new BlockedIoStateSnapshot.Command(
            CommandText.of("check", "m"), Optional.of("m"), Optional.empty(), 9000);

    assertThat(render(snapshot(Optional.empty(), working("check"), check))).isEmpty();
    assertThat(render(snapshot(Optional.empty(), working("recovery"), check)))
        .containsExactly("the command check m < n1 to execute it 9000");
  }

  private static BlockedIoStateSnapshot.ArraySnapshot working(String action) {
    return new BlockedIoStateSnapshot.ArraySnapshot(
        "m",
        Optional.empty(),
        List.of(),
        List.of(),
        List.of("/a"),
        Optional.of(action),
        false,
        List.of(),
        Optional.empty());
  }

  @Test
  void aWaitForAnAnnouncedDiskExplainsHowToConfirmIt() {
    BlockedIoStateSnapshot.ArraySnapshot searching =
        new BlockedIoStateSnapshot.ArraySnapshot(
            "m",
            Optional.empty(),
            List.of(),
            List.of(),
            List.of("/a"),
            Optional.empty(),
            false,
            List.of(new PeerAddedDiskLocator.PendingDisk("/dev/x", "1:2:3:4", 6000)),
            Optional.empty());

    BlockedOperation waiter = WaitChainBuilder.of(snapshot(Optional.empty(), searching)).getFirst();

    assertThat(waiter.who()).isEqualTo("disk /dev/x, which another node is adding");
    assertThat(waiter.by()).contains("n1");
    assertThat(waiter.advice().orElseThrow())
        .contains("mirrorctl confirm m DISK", "1:2:3:4", "mirrorctl confirm m --missing");
  }
}

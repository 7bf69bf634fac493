package io.mirrorctl.node.daemon.status;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.node.cluster.ClusterLook;
import io.mirrorctl.node.daemon.ArrayDetail;
import io.mirrorctl.node.daemon.status.LiveState.Absent;
import io.mirrorctl.node.daemon.status.LiveState.Concern;
import io.mirrorctl.node.daemon.status.LiveState.Level;
import io.mirrorctl.node.daemon.status.LiveState.Peer;
import io.mirrorctl.node.daemon.status.LiveState.Shown;
import java.util.List;
import java.util.Optional;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;

class ProblemsTest {
  private static final long NOW = 1_800_000_000_000L;

  /** An array with disks /0, /1 and so on in these states. */
  private static Shown array(String state, long waitingMillis, String... disks) {
    List<ArrayDetail.Member> members =
        Stream.iterate(0, i -> i < disks.length, i -> i + 1)
            .map(i -> new ArrayDetail.Member(i, "/" + i, disks[i], 0, 0, false, Optional.empty()))
            .toList();
    var detail =
        new ArrayDetail(
            "vol",
            "vol",
            "",
            "raid1",
            1 << 20,
            state,
            false,
            1,
            2,
            0,
            new ArrayDetail.Bitmap("internal", 1 << 16),
            members,
            List.of(),
            Optional.empty(),
            List.of());
    return new Shown(detail, List.of(), List.of(), List.of(), List.of(), waitingMillis);
  }

  private static List<Concern> of(Shown array, Peer... nodes) {
    return Problems.of("n1", NOW, Optional.empty(), List.of(array), List.of(), List.of(nodes));
  }

  private static Peer node(String state) {
    return new Peer("n2", 2, state, Optional.of(NOW - 1000), Optional.empty());
  }

  @Test
  void nothingIsWrongWithWholeArraysAndNodesThatAreUpOrLeft() {
    assertThat(of(array("clean", 0, "in-sync", "in-sync"), node("up"), node("left"))).isEmpty();
  }

  @Test
  void theWorstComesFirst() {
    assertThat(of(array("degraded", 7000, "in-sync", "faulty"), node("lost")))
        .extracting(Concern::text)
        .containsExactly(
            "Requests to vol are stalled", "vol has 1 of 2 copies: /1 failed", "Node n2 is lost");
  }

  @Test
  void whoIsWokenReadsWhatToDoUnlessItMendsItself() {
    assertThat(of(array("degraded", 0, "in-sync", "faulty")).getFirst().advice())
        .contains(
            "If the disk works again, run mirrorctl re-add vol DISK. Otherwise, add a new"
                + " disk: mirrorctl add vol DISK");
    assertThat(of(array("recovering", 0, "in-sync", "recovering")))
        .containsExactly(Concern.of(Level.WARNING, "vol has 1 of 2 copies: /1 is being rebuilt"));
    assertThat(of(array("failed", 0, "faulty", "faulty")).getFirst().level())
        .isEqualTo(Level.CRITICAL);
  }

  @Test
  void anArrayWhoseDiskIsBeingReplacedLacksNone() {
    assertThat(of(array("recovering", 0, "in-sync", "in-sync", "replacing")))
        .containsExactly(Concern.of(Level.INFO, "A disk of vol is being replaced"));
    assertThat(of(array("recovering", 0, "in-sync", "replacing")).getFirst().advice())
        .contains(
            "If the disk works again, run mirrorctl re-add vol DISK. Otherwise, add a new"
                + " disk: mirrorctl add vol DISK");
  }

  @Test
  void aNodeThatIsOutOfItsClusterIsToldOnceAndNotForEachArray() {
    var out =
        new ClusterLook(
            "c",
            "zk:2181",
            Optional.of(new ClusterLook.Out("its session is over", 3000, true)),
            Optional.empty(),
            Optional.empty(),
            List.of(),
            Optional.empty());

    assertThat(
            Problems.of(
                "n1",
                NOW,
                Optional.of(out),
                List.of(),
                List.of(new Absent("vol", "halted", "x"), new Absent("web", "waiting", "no disk")),
                List.of()))
        .extracting(Concern::text)
        .containsExactly(
            "n1 is out of cluster c, and cannot use the shared arrays: its session is over",
            "web is not in use here: no disk");
  }
}

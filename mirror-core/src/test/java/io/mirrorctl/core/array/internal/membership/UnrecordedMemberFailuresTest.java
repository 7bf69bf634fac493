package io.mirrorctl.core.array.internal.membership;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.internal.member.DiskWatchdog;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.membership.UnrecordedMemberFailures.Losses;
import io.mirrorctl.core.array.internal.membership.UnrecordedMemberFailures.Verdict;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.BadBlockLog;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.simulation.SimDisk;
import java.util.Set;
import java.util.UUID;
import org.junit.jupiter.api.Test;

class UnrecordedMemberFailuresTest {
  private static final MemberState FAULTY = new MemberState.Faulty("an error");
  private static final BadBlockLog SOME = BadBlockLog.of(new SectorRange(0, 8));
  private static final BadBlockLog MORE = BadBlockLog.of(new SectorRange(64, 72));

  private final Member a = member(0);
  private final Member b = member(1);
  private final MemberSet both =
      new MemberSet(
          ImmutableList.of(
              new MirrorLeg(a, 0, new MemberState.InSync()),
              new MirrorLeg(b, 1, new MemberState.InSync())),
          2,
          1000,
          10);
  private final UnrecordedMemberFailures condemned = new UnrecordedMemberFailures();

  private static Member member(int number) {
    return new Member(
        DiskWatchdog.withoutLimit().guard(new SimDisk("disk" + number, 1 << 20)),
        Superblock.builder().devNumber(number).deviceUuid(new UUID(0, number)).build(),
        BadBlockLog.EMPTY);
  }

  private static Verdict bad(BadBlockLog sectors) {
    return new Verdict(FAULTY, sectors, false, Verdict.Doubt.NONE);
  }

  @Test
  void faultsFoundWhileAChangeRecordsEarlierOnesAreKept() {
    condemned.add(a, bad(SOME));
    Losses recorded = condemned.losses();
    condemned.add(a, bad(MORE));
    condemned.remove(recorded);
    assertThat(condemned.losses().verdicts()).containsOnlyKeys(a);
    assertThat(condemned.losses().verdicts().get(a).bad()).isEqualTo(SOME.with(MORE));
  }

  @Test
  void aMemberWithoutALogFailsForItsBadBlocksUnlessItIsTheLast() {
    condemned.add(a, bad(SOME));
    assertThat(condemned.isOut(a)).isFalse();
    condemned.evaluate(both);
    assertThat(condemned.isOut(a)).isTrue();
    condemned.add(b, bad(SOME));
    condemned.evaluate(both);
    assertThat(condemned.isOut(b)).isFalse();
  }

  @Test
  void theLastMemberIsNotFailedBecauseAnotherNodeFailsIt() {
    condemned.addElsewhere(both, Set.of(0, 1));
    assertThat(condemned.isOut(a)).isTrue();
    assertThat(condemned.isOut(b)).isFalse();
  }

  /**
   * Otherwise this node would wait for its requests to that disk, and the other node would wait for
   * this node's reply.
   */
  @Test
  void aSuspectThatAnotherNodeFailsHasFailedForAll() {
    condemned.add(a, new Verdict(FAULTY, BadBlockLog.EMPTY, false, Verdict.Doubt.UNKNOWN));
    condemned.addElsewhere(both, Set.of(0));
    assertThat(condemned.numbers(Verdict::isFinal)).containsExactly(0);
  }

  @Test
  void anotherNodesSetRecordsOnlyTheFailuresThatItLists() {
    condemned.add(a, Verdict.of(new MemberState.Recovering(0, true, false)));
    condemned.removeRecorded(both); // That node has not seen the failure.
    assertThat(condemned.isOut(a)).isTrue();
    condemned.removeRecorded(both.with(a, leg -> leg.with(FAULTY)));
    assertThat(condemned.isEmpty()).isTrue();
  }

  @Test
  void allMembersStayInUseIfAllHaveFailed() {
    condemned.add(a, Verdict.of(FAULTY));
    condemned.removeRecorded(both.with(b, leg -> leg.with(FAULTY)));
    assertThat(condemned.isEmpty()).isTrue();
  }
}

package io.mirrorctl.core.array.internal.membership;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.internal.member.DiskWatchdog;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.membership.UnrecordedMemberFailures.FailureBatch;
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
        DiskWatchdog.withoutTimeout().wrap(new SimDisk("disk" + number, 1 << 20)),
        Superblock.builder().devNumber(number).deviceUuid(new UUID(0, number)).build(),
        BadBlockLog.EMPTY);
  }

  private static Verdict bad(BadBlockLog sectors) {
    return new Verdict(FAULTY, sectors, false, Verdict.PathSuspicion.NONE);
  }

  @Test
  void faultsFoundWhileAChangeRecordsEarlierOnesAreKept() {
    condemned.add(a, bad(SOME));
    FailureBatch recorded = condemned.snapshot();
    condemned.add(a, bad(MORE));
    condemned.remove(recorded);
    assertThat(condemned.snapshot().verdicts()).containsOnlyKeys(a);
    assertThat(condemned.snapshot().verdicts().get(a).badSectors()).isEqualTo(SOME.union(MORE));
  }

  @Test
  void aMemberWithoutALogFailsForItsBadBlocksUnlessItIsTheLast() {
    condemned.add(a, bad(SOME));
    assertThat(condemned.isOutOfUse(a)).isFalse();
    condemned.failMembersWithFullLog(both);
    assertThat(condemned.isOutOfUse(a)).isTrue();
    condemned.add(b, bad(SOME));
    condemned.failMembersWithFullLog(both);
    assertThat(condemned.isOutOfUse(b)).isFalse();
  }

  @Test
  void theLastMemberIsNotFailedBecauseAnotherNodeFailsIt() {
    condemned.addFromPeer(both, Set.of(0, 1));
    assertThat(condemned.isOutOfUse(a)).isTrue();
    assertThat(condemned.isOutOfUse(b)).isFalse();
  }

  /**
   * Otherwise this node would wait for its requests to that disk, and the other node would wait for
   * this node's reply.
   */
  @Test
  void aSuspectedFailureBecomesFinalWhenAnotherNodeFailsTheMember() {
    condemned.add(
        a, new Verdict(FAULTY, BadBlockLog.EMPTY, false, Verdict.PathSuspicion.UNCHECKED));
    condemned.addFromPeer(both, Set.of(0));
    assertThat(condemned.numbers(Verdict::isFinal)).containsExactly(0);
  }

  @Test
  void anotherNodesSetRecordsOnlyTheFailuresThatItLists() {
    condemned.add(a, Verdict.of(new MemberState.Recovering(0, true, false)));
    condemned.removeRecorded(both); // That node has not seen the failure.
    assertThat(condemned.isOutOfUse(a)).isTrue();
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

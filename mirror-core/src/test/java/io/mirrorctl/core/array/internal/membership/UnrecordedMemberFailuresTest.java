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
import io.mirrorctl.core.format.DataFlags;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.simulation.SimDisk;
import java.util.Set;
import java.util.UUID;
import org.junit.jupiter.api.Test;

class UnrecordedMemberFailuresTest {
  private static final MemberState FAULTY = new MemberState.Faulty("an error");
  private static final BadBlockLog FIRST_BAD_BLOCKS = BadBlockLog.of(new SectorRange(0, 8));
  private static final BadBlockLog LATER_BAD_BLOCKS = BadBlockLog.of(new SectorRange(64, 72));

  private final Member a = member(0);
  private final Member b = member(1);
  private final MemberSet both =
      new MemberSet(
          ImmutableList.of(
              new MirrorLeg(a, 0, new MemberState.InSync()),
              new MirrorLeg(b, 1, new MemberState.InSync())),
          2,
          1000,
          10,
          DataFlags.NONE);
  private final UnrecordedMemberFailures failures = new UnrecordedMemberFailures();

  private static Member member(int number) {
    return new Member(
        DiskWatchdog.withoutTimeout().wrap(new SimDisk("disk" + number, 1 << 20)),
        Superblock.builder().devNumber(number).deviceUuid(new UUID(0, number)).build(),
        BadBlockLog.EMPTY);
  }

  private static Verdict badBlockVerdict(BadBlockLog sectors) {
    return new Verdict(FAULTY, sectors, false, Verdict.PathSuspicion.NONE);
  }

  @Test
  void faultsFoundWhileAChangeRecordsEarlierOnesAreKept() {
    failures.add(a, badBlockVerdict(FIRST_BAD_BLOCKS));
    FailureBatch recorded = failures.snapshot();
    failures.add(a, badBlockVerdict(LATER_BAD_BLOCKS));
    failures.remove(recorded);
    assertThat(failures.snapshot().verdicts()).containsOnlyKeys(a);
    assertThat(failures.snapshot().verdicts().get(a).badSectors())
        .isEqualTo(FIRST_BAD_BLOCKS.union(LATER_BAD_BLOCKS));
  }

  @Test
  void aMemberWithoutALogFailsForItsBadBlocksUnlessItIsTheLast() {
    failures.add(a, badBlockVerdict(FIRST_BAD_BLOCKS));
    assertThat(failures.isOutOfUse(a)).isFalse();
    failures.failMembersWithFullLog(both);
    assertThat(failures.isOutOfUse(a)).isTrue();
    failures.add(b, badBlockVerdict(FIRST_BAD_BLOCKS));
    failures.failMembersWithFullLog(both);
    assertThat(failures.isOutOfUse(b)).isFalse();
  }

  @Test
  void theLastMemberIsNotFailedBecauseAnotherNodeFailsIt() {
    failures.addFromPeer(both, Set.of(0, 1));
    assertThat(failures.isOutOfUse(a)).isTrue();
    assertThat(failures.isOutOfUse(b)).isFalse();
  }

  /**
   * Otherwise this node would wait for its requests to that disk, and the other node would wait for
   * this node's reply.
   */
  @Test
  void aSuspectedFailureBecomesFinalWhenAnotherNodeFailsTheMember() {
    failures.add(a, new Verdict(FAULTY, BadBlockLog.EMPTY, false, Verdict.PathSuspicion.UNCHECKED));
    failures.addFromPeer(both, Set.of(0));
    assertThat(failures.numbers(Verdict::isFinal)).containsExactly(0);
  }

  @Test
  void anotherNodesSetRecordsOnlyTheFailuresThatItLists() {
    failures.add(a, Verdict.of(new MemberState.Recovering(0, true, false)));
    failures.removeRecorded(both); // That node has not seen the failure.
    assertThat(failures.isOutOfUse(a)).isTrue();
    failures.removeRecorded(both.with(a, leg -> leg.with(FAULTY)));
    assertThat(failures.isEmpty()).isTrue();
  }

  @Test
  void allMembersStayInUseIfAllHaveFailed() {
    failures.add(a, Verdict.of(FAULTY));
    failures.removeRecorded(both.with(b, leg -> leg.with(FAULTY)));
    assertThat(failures.isEmpty()).isTrue();
  }
}

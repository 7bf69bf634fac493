package io.mirrorctl.core.array.internal.membership;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatCode;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.internal.member.DiskWatchdog;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.member.ParallelMemberIo;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BadBlockLog;
import io.mirrorctl.core.format.BitmapGeometry;
import io.mirrorctl.core.format.DataFlags;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.simulation.SimDisk;
import java.io.IOException;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.Executor;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.Consumer;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

public class MemberSetManagerTest {
  private final Member a = member(0);
  private final Member b = member(1);
  private final Member spare = member(2);
  private final FakeSuperblockWriter superblocks = new FakeSuperblockWriter();
  private final MemberSetManager members = members(Env.system());

  private MemberSetManager members(Env env) {
    return members(set(a, b), env);
  }

  private MemberSetManager members(MemberSet first, Env env) {
    var changes =
        new MemberSetManager(
            first,
            new MemberIoQuiesceGate(Env.system().ticker()),
            ClusterPort.singleNode(),
            true,
            env);
    changes.committer().setApplier(superblocks);
    return changes;
  }

  /** Returns a set of two in-sync members. */
  public static MemberSet twoMembers() {
    return set(member(0), member(1));
  }

  private static MemberSet set(Member a, Member b) {
    return new MemberSet(
        ImmutableList.of(
            new MirrorLeg(a, 0, new MemberState.InSync()),
            new MirrorLeg(b, 1, new MemberState.InSync())),
        2,
        1000,
        10,
        DataFlags.NONE);
  }

  private static Member member(int number) {
    Superblock superblock =
        Superblock.builder().devNumber(number).deviceUuid(new UUID(0, number)).build();
    return new Member(
        DiskWatchdog.withoutTimeout().wrap(new SimDisk("disk" + number, 1 << 20)),
        superblock,
        BadBlockLog.EMPTY);
  }

  /**
   * A fake that writes nothing. It fails for selected members and can run an action during the
   * write.
   */
  public static final class FakeSuperblockWriter implements MemberSetCommitter.ChangeApplier {
    private final List<MemberSet> written = new ArrayList<>();
    private final Set<Member> failing = new HashSet<>();
    private Consumer<MemberSet> duringWrite = _ -> {};

    @Override
    public BitmapGeometry bitmapGeometry(long sectors) {
      return new BitmapGeometry(sectors, 4096);
    }

    @Override
    public void prepare(long events) {}

    @Override
    public List<ParallelMemberIo.Failure> writeBeforeSuperblocks(
        MemberSet before, MemberSet next, Set<Member> incomplete) {
      return List.of();
    }

    @Override
    public List<ParallelMemberIo.Failure> writeSuperblocks(MemberSet before, MemberSet next) {
      written.add(next);
      duringWrite.accept(next);
      return next.legs().stream()
          .filter(leg -> !leg.isFaulty() && failing.contains(leg.member()))
          .map(leg ->
              new ParallelMemberIo.Failure(leg, new DeviceException(IoFailure.MEDIUM, "planted")))
          .toList();
    }

    @Override
    public List<ParallelMemberIo.Failure> conclude(MemberSet set) {
      return List.of();
    }

    @Override
    public boolean canRetry(ParallelMemberIo.Failure last) {
      return false;
    }

    @Override
    public void onActivated(MemberSet before, MemberSet after, Set<Member> incomplete) {}
  }

  private static MemberSetManager.Step failing(Member member) {
    return set -> set.with(member, leg -> leg.with(new MemberState.Faulty("test")));
  }

  @Test
  void anErrorDoesNotFailTheMemberThatAPendingChangeLeavesAsTheLast() throws Exception {
    List<Boolean> condemned = new ArrayList<>();
    superblocks.duringWrite =
        _ -> condemned.add(members.markFailing(b, new MemberState.Faulty("an error")));
    members.change(failing(a));
    assertThat(condemned).containsExactly(false);
    assertThat(members.current().inSync()).extracting(MirrorLeg::member).containsExactly(b);
    assertThat(members.hasPendingFailures()).isFalse();
  }

  @Test
  void theLastInSyncMemberIsNotMarkedAsFailed() throws Exception {
    assertThat(members.markFailing(a, new MemberState.Faulty("an error"))).isTrue();
    assertThat(members.isFailing(a) || members.current().find(a).orElseThrow().isFaulty())
        .as("condemned, or its loss recorded already by the thread that makes changes")
        .isTrue();
    assertThat(members.markFailing(b, new MemberState.Faulty("an error"))).isFalse();
    members.awaitFailuresRecorded();
    assertThat(members.current().inSync()).extracting(MirrorLeg::member).containsExactly(b);
    assertThat(members.markFailing(b, new MemberState.Faulty("an error"))).isFalse();
  }

  @Test
  void aMemberToBeRebuiltThatCannotBeWrittenIsFaulty() throws Exception {
    superblocks.failing.add(a);
    members.markFailing(a, new MemberState.Recovering(0, true, false));
    members.awaitFailuresRecorded();
    assertThat(members.current().find(a).orElseThrow().isFaulty()).isTrue();
    assertThat(superblocks.written).hasSize(2);
  }

  @Test
  void aFullRebuildStaysFullAfterALossThatIsReportedLate() throws Exception {
    MirrorLeg before = members.current().find(a).orElseThrow();
    members.change(
        set -> set.with(a, leg -> leg.with(new MemberState.Recovering(100, false, false))));
    var late = new DeviceException(IoFailure.VOLATILE_LOSS, "of a read while it was in sync");
    members.markFailing(new ParallelMemberIo.Failure(before, late));
    members.awaitFailuresRecorded();
    assertThat(members.current().find(a).orElseThrow().state())
        .isEqualTo(new MemberState.Recovering(0, false, false));
  }

  /** Covers R13. */
  @Test
  void equalEventCountsNeverDescribeDifferentSets() {
    superblocks.failing.add(spare);
    assertThatThrownBy(() ->
            members.change(set -> set.plus(new MirrorLeg(spare, -1, new MemberState.Spare()))))
        .isInstanceOf(IOException.class);
    assertThat(superblocks.written).extracting(MemberSet::events).containsExactly(11L, 12L);
    assertThat(superblocks.written.get(1).find(spare)).isEmpty();
    assertThat(members.current().events()).isEqualTo(12);
  }

  @Test
  void aRefusedChangeWritesNothing() {
    assertThatThrownBy(() ->
            members.change(_ -> {
              throw ArrayException.failed("no");
            }))
        .isInstanceOf(ArrayException.class);
    assertThat(superblocks.written).isEmpty();
  }

  @Test
  void lostWritesAreCountedBeforeTheSetIsChanged() throws Exception {
    List<Long> seen = new ArrayList<>();
    members.markFailing(a, new MemberState.Recovering(0, true, false));
    members.change(set -> {
      seen.add(members.losses());
      return set;
    });
    members.awaitFailuresRecorded();
    assertThat(seen).isNotEmpty().doesNotContain(0L);
  }

  @Test
  @Timeout(TestTimeout.SECONDS)
  void aFailureIsRecordedOnceAThreadIsAvailable() throws Exception {
    AtomicBoolean threadsExhausted = new AtomicBoolean(true);
    Env system = Env.system();
    Executor io =
        task -> {
          if (threadsExhausted.get()) {
            throw new OutOfMemoryError("planted: unable to create native thread");
          }
          system.io().execute(task);
        };
    MemberSetManager starved =
        members(new Env(system.ticker(), system.wallClock(), system.random(), io, system.timer()));
    assertThatCode(() -> starved.markFailing(a, new MemberState.Faulty("an error")))
        .doesNotThrowAnyException();
    assertThatThrownBy(starved::awaitFailuresRecorded)
        .isInstanceOf(IOException.class)
        .hasMessageContaining("cannot start a thread");
    threadsExhausted.set(false);
    starved.awaitFailuresRecorded();
    assertThat(starved.current().find(a).orElseThrow().isFaulty()).isTrue();
  }

  @Test
  @Timeout(TestTimeout.SECONDS)
  void aWaiterForOneLossAlsoWaitsForALossThatFollowsImmediately() throws Exception {
    Env system = Env.system();
    AtomicReference<Runnable> afterwards = new AtomicReference<>(() -> {});
    Executor io =
        task -> {
          task.run();
          afterwards.getAndSet(() -> {}).run();
        };
    MemberSetManager three =
        members(
            set(a, b).plus(new MirrorLeg(spare, 2, new MemberState.InSync())),
            new Env(system.ticker(), system.wallClock(), system.random(), io, system.timer()));
    three.markFailingOnPeer(Set.of(0));
    afterwards.set(() -> three.markFailingOnPeer(Set.of(1)));
    three.awaitFailuresRecorded();
    assertThat(three.hasPendingFailures()).isFalse();
    assertThat(three.current().inSync()).extracting(MirrorLeg::member).containsExactly(spare);
  }
}

package io.mirrorctl.core.array.internal.io;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import com.google.common.base.Ticker;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.membership.MemberIoQuiesceGate;
import io.mirrorctl.core.array.internal.membership.MemberSet;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.array.internal.membership.MemberSetManagerTest;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.schedule.DeterministicScheduler;
import io.mirrorctl.core.schedule.Patch;
import io.mirrorctl.core.schedule.Program;
import io.mirrorctl.core.schedule.ScheduleExplorer;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.Executor;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;

/**
 * Tests the two structures that control which thread may write which range, under every
 * interleaving of a few threads.
 */
class AccessInterleavingsTest {
  private static final SectorRange ALL = new SectorRange(0, 16);
  private static final SectorRange LEFT = new SectorRange(0, 8);
  private static final SectorRange RIGHT = new SectorRange(8, 16);
  private static final SectorRange QUARTER = new SectorRange(0, 4);
  private static final SectorRange NEXT_QUARTER = new SectorRange(4, 8);

  /** Two writers, and another node that copies the range that they write. */
  static final class WritersAndResync implements Program {
    private final SuspendedWriteRanges suspendedRanges =
        new SuspendedWriteRanges(true, Ticker.systemTicker());
    private boolean copying;
    private int writing;

    @Override
    public void start(DeterministicScheduler threads) {
      threads.start("writer", () -> write(LEFT));
      threads.start("another writer", () -> write(ALL));
      threads.start(
          "copy",
          () -> {
            suspendedRanges.suspend(1, List.of(LEFT));
            copying = true;
            assertThat(writing).as("writes in the window when it is there").isZero();
            DeterministicScheduler.point();
            copying = false;
            suspendedRanges.suspend(1, List.of());
          });
    }

    private void write(SectorRange range) throws Exception {
      while (!suspendedRanges.tryEnter(range)) {
        suspendedRanges.awaitFree(range);
      }
      writing++;
      assertThat(copying).as("a write begins in the window").isFalse();
      DeterministicScheduler.point();
      writing--;
      suspendedRanges.exit(range);
    }
  }

  @Test
  void noNodeWritesIntoAnotherNodesResyncWindow() {
    assertThat(ScheduleExplorer.of(WritersAndResync.class).explore(3)).isGreaterThan(1000);
  }

  @Test
  @Tag("nightly")
  void windowsAndRangeLocksStayExclusiveWithMorePreemptions() {
    assertThat(ScheduleExplorer.of(WritersAndResync.class).explore(6)).isGreaterThan(20_000);
    assertThat(ScheduleExplorer.of(RangeLockContention.class).explore(5)).isGreaterThan(50_000);
  }

  @Tag("slow")
  @Test
  void aWriterThatChecksBeforeItIsCountedIsDetected() {
    var t6 =
        Patch.of(
            SuspendedWriteRanges.class,
            "      inFlight.add(range);",
            "      lock.unlock();\n      lock.lock();\n      inFlight.add(range);");
    assertThatThrownBy(() -> ScheduleExplorer.of(WritersAndResync.class, t6).explore(3))
        .hasStackTraceContaining("in the window");
  }

  /**
   * Four threads at a range lock: one holds a range, two wait for it, and one uses a neighboring
   * range and releases the first hold.
   */
  static final class RangeLockContention implements Program {
    private final RangeLock lock = new RangeLock();
    private final List<String> served = new ArrayList<>();
    private boolean secondCameFirst;
    private int holders;

    @Override
    public void start(DeterministicScheduler threads) throws Exception {
      RangeLock.Hold initialHold = lock.acquire(QUARTER);
      threads.start("second", () -> use("second"));
      threads.start(
          "third",
          () -> {
            secondCameFirst = !lock.isFree(NEXT_QUARTER) && served.isEmpty();
            use("third");
          });
      threads.start(
          "beside",
          () -> {
            lock.acquire(RIGHT).close();
            initialHold.close();
          });
      threads.atEnd(() -> {
        assertThat(lock.size()).isZero();
        if (secondCameFirst) {
          assertThat(served).as("in the order of asking").containsExactly("second", "third");
        }
      });
    }

    private void use(String name) throws Exception {
      try (RangeLock.Hold _ = lock.acquire(LEFT)) {
        served.add(name);
        assertThat(++holders).as("concurrent holders of one range").isEqualTo(1);
        DeterministicScheduler.point();
        holders--;
      }
    }
  }

  @Test
  void aRangeIsGrantedExclusivelyInRequestOrder() {
    assertThat(ScheduleExplorer.of(RangeLockContention.class).explore(2)).isGreaterThan(500);
  }

  @Tag("slow")
  @Test
  void aRequestThatOvertakesOneThatWaitsIsFound() {
    var overtaking =
        Patch.of(
            RangeLock.class,
            "        if (earlier.overlaps(request)) {\n          request.blockerCount++;",
            "        if (earlier.overlaps(request) && earlier.blockerCount == 0) {\n"
                + "          request.blockerCount++;");
    assertThatThrownBy(() -> ScheduleExplorer.of(RangeLockContention.class, overtaking).explore(2))
        .hasStackTraceContaining("concurrent holders of one range");
  }

  /**
   * A write that runs while another node fails a member and dies before any superblock records the
   * failure.
   */
  static final class WriteDuringInterruptedChange implements Program {
    private final Set<Member> written = new HashSet<>();

    @Override
    public void start(DeterministicScheduler threads) {
      MemberSet set = MemberSetManagerTest.twoMembers();
      var gate = new MemberIoQuiesceGate(Ticker.systemTicker());
      var members =
          new MemberSetManager(
              set,
              gate,
              ClusterPort.singleNode(),
              false,
              env(_ -> {})); // The write must wait for the other node's change.
      members.committer().setApplier(new MemberSetManagerTest.FakeSuperblockWriter());
      var suspended = new SuspendedWriteRanges(true, Ticker.systemTicker());
      var writes =
          new MemberWriteDispatcher(
              new MirroredWriteOperation.Context(members, gate, suspended, env(Runnable::run)),
              _ -> {});
      threads.start(
          "write",
          () -> {
            writes
                .newWrite(
                    LEFT,
                    MirroredWriteOperation.Durability.NONE,
                    () -> {},
                    leg -> written.add(leg.member()))
                .runUntilAcknowledgeable();
            assertThat(written).as("members that have an acknowledged write").hasSize(2);
          });
      threads.start(
          "change",
          () -> {
            members.markFailingOnPeer(Set.of(1));
            gate.pause();
            var _ = members.committer().adopt(set.withEvents(set.events() + 1));
            members.resume();
          });
    }

    private static Env env(Executor io) {
      Env system = Env.system();
      return new Env(system.ticker(), system.wallClock(), system.random(), io, system.timer());
    }
  }

  @Test
  void anAcknowledgedWriteIsOnEveryRemainingMember() {
    // Other threads may also run between the write's last request and its acknowledgement.
    var late =
        Patch.of(
            MirroredWriteOperation.class,
            "    gate.exit();\n  }\n",
            "    gate.exit();\n    io.mirrorctl.core.schedule.DeterministicScheduler.point();\n  }\n");
    assertThat(ScheduleExplorer.of(WriteDuringInterruptedChange.class, late).explore(2))
        .isGreaterThan(80);
  }
}

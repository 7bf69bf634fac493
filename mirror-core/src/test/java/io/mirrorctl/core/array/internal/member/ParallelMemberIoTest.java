package io.mirrorctl.core.array.internal.member;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.block.AioEngine;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.ForwardingDevice;
import io.mirrorctl.core.block.HostPrerequisites;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.Transfer;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BadBlockLog;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimOperation;
import java.io.InterruptedIOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.concurrent.Executor;
import java.util.concurrent.RejectedExecutionException;
import org.junit.jupiter.api.Test;

class ParallelMemberIoTest {
  private static final List<MirrorLeg> LEGS = List.of(leg("a"), leg("b"), leg("c"));

  private static MirrorLeg leg(String name) {
    return leg(new SimDisk(name, 4096));
  }

  private static MirrorLeg leg(BlockDevice disk) {
    AbandonableDevice device = DiskWatchdog.withoutTimeout().wrap(disk);
    var member = new Member(device, Superblock.builder().build(), BadBlockLog.EMPTY);
    return new MirrorLeg(member, 0, new MemberState.InSync());
  }

  /** Returns a member whose flushes are added to batches. */
  private static MirrorLeg asyncFlushLeg(String name, List<String> served) {
    return leg(
        new ForwardingDevice(new SimDisk(name, 4096)) {
          @Override
          public boolean startFlush(Batch batch, Transfer flush) {
            batch.onSubmit(() -> {
              served.add("began " + name);
              flush.ended(Transfer.Outcome.DONE);
            });
            return true;
          }
        });
  }

  @Test
  void everyMemberIsServedAndTheFailuresAreReported() {
    List<String> served = Collections.synchronizedList(new ArrayList<>());
    List<ParallelMemberIo.Failure> failures =
        ParallelMemberIo.run(
            LEGS,
            leg -> {
              served.add(leg.member().disk());
              if (leg.member().disk().equals("b")) {
                throw new DeviceException(IoFailure.MEDIUM, "planted");
              }
            },
            task -> Thread.ofVirtual().start(task));
    assertThat(served).containsExactlyInAnyOrder("a", "b", "c");
    assertThat(failures).extracting(failure -> failure.leg().member().disk()).containsExactly("b");
  }

  @Test
  void theCallerServesAllMembersIfNoThreadIsAvailable() {
    List<String> served = new ArrayList<>();
    List<ParallelMemberIo.Failure> failures =
        ParallelMemberIo.run(
            LEGS,
            leg -> served.add(leg.member().disk()),
            _ -> {
              throw new RejectedExecutionException("no thread");
            });
    assertThat(served).containsExactlyInAnyOrder("a", "b", "c");
    assertThat(failures).isEmpty();
  }

  @Test
  void anInterruptIsPreservedAndTheOperationIsRetried() {
    List<String> calls = new ArrayList<>();
    boolean done =
        ParallelMemberIo.attempt(
                LEGS.getFirst(),
                _ -> {
                  calls.add("call");
                  if (calls.size() == 1) {
                    Thread.currentThread().interrupt();
                    throw new InterruptedIOException("before it began");
                  }
                })
            .isEmpty();
    assertThat(done).isTrue();
    assertThat(calls).hasSize(2);
    assertThat(Thread.interrupted()).isTrue();
  }

  @Test
  void aDeviceThatReportsItsOwnErrorAsAnInterruptFails() {
    assertThat(
            ParallelMemberIo.attempt(
                LEGS.getFirst(),
                _ -> {
                  throw new InterruptedIOException("a time-out");
                }))
        .isPresent();
  }

  /**
   * A write that remained in the thread's batch would be submitted with the next batch and
   * overwrite newer data.
   */
  @Test
  void startedRequestsAreSubmittedEvenIfAnotherMemberCannotStart() {
    HostPrerequisites.require(AioEngine.threadBatch().isPresent(), "Linux AIO");
    List<String> served = Collections.synchronizedList(new ArrayList<>());
    var operation =
        new ParallelMemberIo.LegOperation() {
          @Override
          public void apply(MirrorLeg leg) {
            served.add(leg.member().disk());
          }

          @Override
          public DiskRequest asSingleRequest(Member member) {
            if (member.disk().equals("b")) {
              throw new IllegalStateException("planted");
            }
            return member.device().newFlushRequest();
          }
        };
    List<MirrorLeg> legs =
        List.of(asyncFlushLeg("a", served), asyncFlushLeg("b", served), asyncFlushLeg("c", served));
    assertThat(ParallelMemberIo.run(legs, operation, task -> Thread.ofVirtual().start(task)))
        .isEmpty();
    assertThat(served).containsExactlyInAnyOrder("began a", "b", "began c");
  }

  /**
   * The caller serves all disks itself when no thread is available, or when the executor runs tasks
   * on the calling thread.
   */
  @Test
  void anInterruptOfACallerThatServesADiskItselfFailsNoMember() {
    Env system = Env.system();
    Executor none =
        _ -> {
          throw new RejectedExecutionException("no thread");
        };
    var env = new Env(system.ticker(), system.wallClock(), system.random(), none, system.timer());
    var disk = new SimDisk("a", 4096);
    List<MirrorLeg> legs = List.of(leg(new DiskWatchdog(Duration.ZERO, false, env).wrap(disk)));
    Thread.currentThread().interrupt();
    List<ParallelMemberIo.Failure> failures =
        ParallelMemberIo.run(legs, new ParallelMemberIo.Flush(), none);
    assertThat(Thread.interrupted()).isTrue();
    assertThat(failures).isEmpty();
    assertThat(disk.count(SimOperation.Kind.FLUSH)).isEqualTo(1);
  }
}

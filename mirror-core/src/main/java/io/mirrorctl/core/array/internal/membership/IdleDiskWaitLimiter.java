package io.mirrorctl.core.array.internal.membership;

import io.mirrorctl.core.array.internal.member.AbandonableDevice;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.member.ParallelMemberIo;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.Future;
import java.util.function.Supplier;

/**
 * Limits how long a membership change waits for idle disks, which are the spares and the faulty
 * members. Clients wait for the change, and no data depends on the superblock of such a disk.
 *
 * <p>An idle disk is abandoned if it is disconnected, or when it has not responded for about a
 * second. A spare is not failed for this, because it may merely be asleep or rebooting. It is
 * reinstated when its requests have returned, and a later change updates its superblock.
 *
 * <p>Threading: any thread.
 */
public final class IdleDiskWaitLimiter {
  private static final Duration POLL_INTERVAL = Duration.ofMillis(500);

  private final MemberSetManager members;
  private final MemberIoQuiesceGate gate;
  private final Env env;

  IdleDiskWaitLimiter(MemberSetManager members, MemberIoQuiesceGate gate, Env env) {
    this.members = members;
    this.gate = gate;
    this.env = env;
  }

  /** Limits the requests to the given disks until the result is closed. */
  public Limit limit(List<MirrorLeg> idle) {
    var limit = new Limit();
    for (MirrorLeg leg : idle) {
      AbandonableDevice device = leg.member().device();
      if (!device.isConnected()) {
        limit.abandon(leg.member());
      } else if (!device.isAbandoned()) {
        limit.watch(leg.member(), false);
      }
    }
    return limit;
  }

  /** Runs metadata writes under a limit, and returns their failures except on skipped disks. */
  public List<ParallelMemberIo.Failure> write(
      List<MirrorLeg> idle, Supplier<List<ParallelMemberIo.Failure>> writes) {
    try (var _ = limit(idle)) {
      return writes.get().stream()
          .filter(failure ->
              !(idle.contains(failure.leg()) && failure.leg().member().device().isAbandoned()))
          .toList();
    }
  }

  private void later(Runnable task) {
    Future<?> _ = env.after(POLL_INTERVAL, () -> env.ioWhenPossible(task));
  }

  /** The period in which the limit applies. */
  public final class Limit implements AutoCloseable {
    private volatile boolean closed;

    private Limit() {}

    private void watch(Member disk, boolean wasStalled) {
      later(() -> {
        if (closed) {
          return;
        }
        boolean isStalled = disk.device().isStalled();
        if (wasStalled && isStalled) {
          abandon(disk);
        } else {
          watch(disk, isStalled);
        }
      });
    }

    private void abandon(Member disk) {
      if (!disk.device().isAbandoned()) {
        disk.device().abandon("it does not respond");
        later(() -> reinstateSpare(disk));
      }
    }

    private void reinstateSpare(Member disk) {
      if (gate.isClosed()
          || members.isFailing(disk)
          || members.current().find(disk).filter(MirrorLeg::isSpare).isEmpty()) {
        return;
      }
      if (!closed || disk.device().hasUnfinishedRequests() || !tryReinstate(disk)) {
        later(() -> reinstateSpare(disk));
      }
    }

    private static boolean tryReinstate(Member disk) {
      try {
        disk.device().reinstate();
        return true;
      } catch (IOException writesInFlight) {
        return false;
      }
    }

    @Override
    public void close() {
      closed = true;
    }
  }
}

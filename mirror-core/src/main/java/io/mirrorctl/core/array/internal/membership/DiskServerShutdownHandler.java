package io.mirrorctl.core.array.internal.membership;

import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.internal.member.AbandonableDevice;
import io.mirrorctl.core.array.internal.member.CandidateDisk;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.block.DiskServerShutdownListener.Vote;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.readd.DiskFailureCause;
import io.mirrorctl.core.readd.ReAddStatus;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.BooleanSupplier;
import java.util.function.Supplier;

/**
 * A handler that marks a member as failed when the member's disk server announces a shutdown. See
 * "Planned shutdown" in docs/protocols/fencing.md.
 *
 * <p>The server keeps serving while the array fails the member, so no request times out or is
 * abandoned. The handler fails the member only if another disk with a complete copy of the data is
 * responding, and if the array can later use the bitmap to re-add the member automatically. If the
 * member cannot be marked as failed, the array waits for the server to restart.
 *
 * <p>Threading: any thread. Members are failed one at a time.
 */
public final class DiskServerShutdownHandler {

  private static final System.Logger LOG =
      System.getLogger(DiskServerShutdownHandler.class.getName());
  private static final Duration RETRY_DELAY = Duration.ofSeconds(1);

  private final MemberSetManager members;
  private final MemberIoQuiesceGate gate;
  private final BooleanSupplier reAddsByBitmap;
  private final Supplier<List<ReAddStatus>> failedDisks;
  private final Env env;
  private final AtomicBoolean releasing = new AtomicBoolean();

  /**
   * Creates the handler.
   *
   * @param reAddsByBitmap whether a failed member will be re-added automatically, using a bitmap
   * @param failedDisks the progress of the automatic re-add
   */
  public DiskServerShutdownHandler(
      MemberSetManager members,
      MemberIoQuiesceGate gate,
      BooleanSupplier reAddsByBitmap,
      Supplier<List<ReAddStatus>> failedDisks,
      Env env) {
    this.members = members;
    this.gate = gate;
    this.reAddsByBitmap = reAddsByBitmap;
    this.failedDisks = failedDisks;
    this.env = env;
  }

  /**
   * Returns this node's vote on whether the disk's server is allowed to exit. If the array can
   * safely continue without the member, this method also starts to fail the member in the
   * background.
   */
  public Vote vote(AbandonableDevice device) {
    // Read the re-add status before the member set, so that a concurrent re-add appears in at least
    // one of the two.
    List<ReAddStatus> failed = failedDisks.get();
    MemberSet set = members.current();
    MirrorLeg leg = set.findFirst(member -> member.device() == device).orElse(null);
    if (leg == null || gate.isClosed()) {
      return Vote.PROCEED;
    }
    if (isReleasable(set, leg.member())) {
      if (releasing.compareAndSet(false, true)) {
        env.ioWhenPossible(() -> release(leg.member()));
      }
      return Vote.IN_USE;
    }
    if (leg.isInSync() && !anyAvailable(set.inSync())) {
      boolean returning =
          failed.stream().anyMatch(disk -> disk.state() == ReAddStatus.State.RETURNING);
      if (returning || anyAvailable(set.recovering())) {
        return Vote.REBUILDING;
      }
      if (set.legs().stream().anyMatch(other -> hasJustReconnected(other, failed))) {
        return Vote.IN_USE;
      }
    }
    // A member change in progress needs this disk, even if the change releases a different disk.
    return releasing.get() || gate.isPaused() ? Vote.IN_USE : Vote.PROCEED;
  }

  /**
   * Returns whether a faulty member has reconnected and may soon be re-added. The automatic re-add
   * needs a few seconds to notice a reconnected disk.
   */
  private static boolean hasJustReconnected(MirrorLeg leg, List<ReAddStatus> failed) {
    AbandonableDevice device = leg.member().device();
    return leg.isFaulty()
        && device.isConnected()
        && !device.isStopping()
        && failed.stream()
            .noneMatch(disk ->
                disk.disk().equals(device.name()) && disk.state() == ReAddStatus.State.MANUAL);
  }

  private static boolean anyAvailable(List<MirrorLeg> legs) {
    return legs.stream().anyMatch(leg -> leg.member().device().isAvailable());
  }

  private boolean isReleasable(MemberSet set, Member member) {
    return member.device().isStopping()
        && reAddsByBitmap.getAsBoolean()
        && set.find(member).filter(leg -> leg.receivesWrites() && keepsRole(set, leg)).isPresent()
        && findHealthyCopy(set, member).isPresent();
  }

  /**
   * Returns whether the member's role would remain vacant if the member were marked as failed. A
   * replacement would take over the role, whereas a spare waits for the member to return.
   */
  private static boolean keepsRole(MemberSet set, MirrorLeg leg) {
    return set.writable().stream()
        .noneMatch(other -> other.member() != leg.member() && other.role() == leg.role());
  }

  private static Optional<Member> findHealthyCopy(MemberSet set, Member except) {
    return set.inSync().stream()
        .map(MirrorLeg::member)
        .filter(other -> other != except && other.device().isAvailable())
        .filter(other -> other.badBlocks().isEmpty() && other.readErrors().get() == 0)
        .findFirst();
  }

  private void release(Member member) {
    Duration pause = RETRY_DELAY;
    try {
      Optional<Member> copy = findHealthyCopy(members.current(), member);
      if (copy.isPresent()) {
        // Read from the other copy first, because only a request reveals that its host has just
        // died.
        var _ = CandidateDisk.read(copy.get().device());
        var _ =
            members.change(
                set -> withMemberFailed(set, member),
                () -> !isReleasable(members.current(), member));
      }
      pause = Duration.ZERO;
    } catch (IOException e) {
      LOG.log(
          Level.WARNING, "cannot release {0} before its server stops: {1}", member, e.getMessage());
    } finally {
      Future<?> _ = env.after(pause, () -> releasing.set(false));
    }
  }

  /**
   * Returns the set with the member marked as faulty, or the unchanged set if the array now needs
   * that member. This method checks again whether the member is needed, because the disk with the
   * other copy of the data may have failed in the meantime.
   */
  private MemberSet withMemberFailed(MemberSet set, Member member) {
    if (!isReleasable(set, member)) {
      return set;
    }
    member.recordFailureCause(DiskFailureCause.SHUTDOWN);
    return set.with(
        member, leg -> leg.with(new MemberState.Faulty(AbandonableDevice.SERVER_STOPPING)));
  }
}

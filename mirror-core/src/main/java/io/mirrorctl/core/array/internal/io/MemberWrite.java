package io.mirrorctl.core.array.internal.io;

import static com.google.common.collect.ImmutableList.toImmutableList;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.array.internal.member.Leg;
import io.mirrorctl.core.array.internal.member.Legs;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.PartialWrite.BadSectors;
import io.mirrorctl.core.array.internal.membership.IoGate;
import io.mirrorctl.core.array.internal.membership.MemberChanges;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BadBlockLog;
import java.io.IOException;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;

/**
 * One operation on its way to every member that receives writes, tried until each of them has done
 * it or is condemned (decision 2).
 *
 * <p>Threading: used by one thread after the other.
 */
public final class MemberWrite {
  /** Where the write goes, and what must admit it. */
  public record Way(MemberChanges members, IoGate gate, SuspendList suspended, Env env) {}

  /** What an operation makes durable. */
  public enum Durable {
    NOTHING,
    /** What it writes. */
    ITSELF,
    /** All that was written before. */
    EVERYTHING;

    /** Of a write. */
    static Durable of(boolean isDurable) {
      return isDurable ? ITSELF : NOTHING;
    }
  }

  /** What came of an attempt. */
  private enum Outcome {
    /** Every receiving member has done it. */
    DONE,
    /** All but those that are condemned, of which one may stay all the same. */
    UNSETTLED,
    /** A member failed, and may have to be tried again. */
    FAILED
  }

  /** Notified once when an operation may be acknowledged, or why not. */
  interface Acknowledgement {
    void done();

    void failed(IOException cause);
  }

  private final MemberWrites writes;
  private final MemberChanges members;
  private final IoGate gate;
  private final SuspendList suspended;
  private final Env env;
  private final SectorRange range;
  private final Durable durable;
  private final Runnable failed;
  private final Legs.LegOperation operation;

  /** Members that have done it. */
  private final Set<Member> done = new HashSet<>(4);

  /** The logged places of a clustered array that it has made good. */
  private Map<Member, BadBlockLog> overwritten = Map.of();

  /**
   * @param writes deals with members that fail
   * @param range where it writes
   * @param failed called if no in-sync member could do it, before anything changes that waited for
   *     the operation to end
   */
  MemberWrite(
      MemberWrites writes,
      Way way,
      SectorRange range,
      Durable durable,
      Runnable failed,
      Legs.LegOperation operation) {
    this.writes = writes;
    this.members = way.members;
    this.gate = way.gate;
    this.suspended = way.suspended;
    this.env = way.env;
    this.range = range;
    this.durable = durable;
    this.failed = failed;
    this.operation = operation;
  }

  /**
   * Returns when it is done on every receiving member and the loss of those that failed is
   * recorded, so that it may be acknowledged.
   */
  public void toAcknowledge() throws IOException {
    settle(attempt());
  }

  /** As {@link #toAcknowledge}, but does not wait until losses are recorded. */
  void toReceivers() throws IOException {
    Outcome outcome = Outcome.FAILED;
    while (outcome == Outcome.FAILED) {
      outcome = attempt();
    }
  }

  private void settle(Outcome first) throws IOException {
    Outcome outcome = first;
    while (outcome != Outcome.DONE) {
      members.awaitSettled();
      if (!range.isEmpty() && (suspended.isShared() || isAnyBad())) {
        // another node may have copied old data over it, or the member with the rest is lost
        done.clear();
        overwritten = Map.of();
      }
      outcome = attempt();
    }
    if (!overwritten.isEmpty()) {
      members.unlog(overwritten);
      if (!members.current().lost(BadBlockLog.of(range), null).isEmpty()) {
        failed.run();
        throw isLogged();
      }
    }
  }

  private DeviceException isLogged() {
    return new DeviceException(
        IoFailure.MEDIUM,
        "some of sectors %s are in the bad-block logs of all in-sync members".formatted(range));
  }

  /**
   * As {@link #toAcknowledge}, but begins with the next {@link Batch#submit}, if nothing has to be
   * waited for. The caller waits for nothing before it submits the batch.
   *
   * @param then notified on a thread that must not block
   * @return false if it does not begin; nothing has happened then
   */
  boolean start(Batch batch, Acknowledgement then) {
    if (!gate.tryEnter()) {
      return false;
    }
    if (!suspended.tryEnter(range)) {
      gate.exit();
      return false;
    }
    boolean started = false;
    try {
      if (isPlain()) {
        List<Leg> targets = members.current().receiving();
        Legs.start(targets, operation, batch, env, failures -> ended(targets, failures, then));
        started = true;
      }
    } finally {
      if (!started) {
        exit();
      }
    }
    return started;
  }

  /** Whether what every member has done may be acknowledged. */
  private boolean isPlain() {
    return !members.isUnsettled() && !isAnyBad() && !members.current().isAnyMended();
  }

  /** Still inside the gate. */
  private void ended(List<Leg> targets, List<Legs.Failure> failures, Acknowledgement then) {
    if (failures.isEmpty() && isPlain()) {
      exit();
      then.done();
    } else {
      env.ioWhenPossible(() -> {
        try {
          settle(judge(targets, failures));
        } catch (IOException e) {
          then.failed(e);
          return;
        } catch (RuntimeException | Error e) {
          then.failed(new DeviceException(IoFailure.OTHER, "internal error: " + e, e));
          throw e;
        }
        then.done();
      });
    }
  }

  /** Tries the receiving members that have not done it. */
  private Outcome attempt() throws IOException {
    List<Leg> targets;
    List<Legs.Failure> failures;
    boolean tried = false;
    enter();
    try {
      targets = targets();
      if (targets.isEmpty()) {
        return withoutFailure();
      }
      failures = Legs.run(targets, operation, env.io());
      tried = true;
    } finally {
      if (!tried) {
        exit();
      }
    }
    return judge(targets, failures);
  }

  /** Looks at how an attempt has ended, and leaves the gate. */
  private Outcome judge(List<Leg> targets, List<Legs.Failure> failures) throws IOException {
    boolean nowhere = false;
    Outcome withoutFailure;
    try {
      withoutFailure = withoutFailure();
      for (Leg leg : targets) {
        done.add(leg.member());
      }
      failures.forEach(failure -> done.remove(failure.leg().member()));
      if (!members.current().isOnAll(done)) {
        members.missed();
      }
      if (!failures.isEmpty() || isAnyBad()) {
        noteOverwritten(targets);
        boolean isLoss =
            !failures.isEmpty() && failures.stream().allMatch(Legs.Failure::isLossOnly);
        nowhere = !isDone(failures) && !isLoss;
        if (nowhere) {
          failed.run();
        }
      }
    } finally {
      exit();
    }
    if (failures.isEmpty() && nowhere) {
      throw isLogged();
    }
    if (failures.isEmpty()) {
      return withoutFailure;
    }
    if (nowhere) {
      failures.forEach(failure -> writes.doubt(failure, durable));
      members.allFailed();
      throw failures.getFirst().cause();
    }
    for (Legs.Failure failure : failures) {
      if (!writes.lose(failure) && !failure.isLossOnly()) {
        writes.doubt(failure, durable);
      }
    }
    return Outcome.FAILED;
  }

  private void noteOverwritten(List<Leg> targets) {
    overwritten = new LinkedHashMap<>(overwritten);
    for (Leg leg : targets) {
      Member member = leg.member();
      overwritten.put(
          member,
          done.contains(member)
              ? member.overwrittenAmong(BadBlockLog.of(range))
              : BadBlockLog.EMPTY);
    }
    overwritten.values().removeIf(BadBlockLog::isEmpty);
  }

  /** To be asked inside the gate: else a change may have settled which members were left out. */
  private Outcome withoutFailure() {
    return members.isUnsettled() ? Outcome.UNSETTLED : Outcome.DONE;
  }

  private boolean isAnyBad() {
    for (Leg leg : members.current().receiving()) {
      if (!leg.member().badBlocks().isEmpty()) {
        return true;
      }
    }
    return false;
  }

  /**
   * Whether an in-sync member has done it, or several have in part that together hold all of it.
   *
   * @param failures those that have done it in part may be among them
   */
  private boolean isDone(List<Legs.Failure> failures) {
    BadBlockLog missing = BadBlockLog.of(range);
    boolean somewhere = false;
    for (Leg leg : members.current().inSync()) {
      Member member = leg.member();
      BadBlockLog refused =
          failures.stream()
              .filter(failure -> failure.leg().member() == member)
              .findFirst()
              .map(BadSectors::of)
              .orElse(BadBlockLog.EMPTY);
      if ((done.contains(member) || !refused.isEmpty()) && !members.isCondemned(member)) {
        somewhere = true;
        BadBlockLog logged =
            member.badAmong(missing).without(overwritten.getOrDefault(member, BadBlockLog.EMPTY));
        missing = missing.and(refused.with(logged));
      }
    }
    return failures.isEmpty() ? !somewhere || missing.isEmpty() : somewhere && missing.isEmpty();
  }

  /** While it waits for the gate or for a window it is inside neither. */
  private void enter() throws IOException {
    gate.enter();
    while (!suspended.tryEnter(range)) {
      gate.exit();
      suspended.awaitFree(range);
      gate.enter();
    }
  }

  private void exit() {
    suspended.exit(range);
    gate.exit();
  }

  private ImmutableList<Leg> targets() {
    ImmutableList<Leg> receiving = members.current().receiving();
    if (done.isEmpty() && !members.isUnsettled()) {
      return receiving;
    }
    return receiving.stream()
        .filter(leg -> !done.contains(leg.member()) && !members.isCondemned(leg.member()))
        .collect(toImmutableList());
  }
}

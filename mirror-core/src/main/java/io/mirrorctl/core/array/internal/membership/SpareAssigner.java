package io.mirrorctl.core.array.internal.membership;

import com.google.common.util.concurrent.MoreExecutors;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.internal.member.CandidateDisk;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.env.Backoff;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.Executor;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import org.jspecify.annotations.Nullable;

/**
 * Assigns spares to the vacant roles of an array. A role stays vacant while a {@link Policy} holds
 * it for a member that is expected to return, and a spare is used only while it responds.
 *
 * <p>Threading: any thread. No method blocks.
 */
public final class SpareAssigner {
  private static final System.Logger LOG = System.getLogger(SpareAssigner.class.getName());
  private static final Duration RECHECK_INTERVAL = Duration.ofSeconds(1);
  private static final Backoff BACKOFF = new Backoff(Duration.ofSeconds(2), Duration.ofSeconds(30));

  /** How long a role that was vacant at the start waits for {@link #setPolicy}. */
  private static final Duration POLICY_TIMEOUT = Duration.ofSeconds(10);

  /** Decides which vacant roles are kept for their former members. */
  @FunctionalInterface
  public interface Policy {
    /** Returns the roles that no spare may take yet. Calls may block, and do not overlap. */
    Set<Integer> heldRoles(MemberSet set);
  }

  private final MemberSetManager members;
  private final MemberIoQuiesceGate gate;
  private final Executor attemptExecutor;
  private final boolean enabled;
  private final boolean shared;
  private final Env env;
  private final AtomicInteger attempts = new AtomicInteger();
  private final AtomicBoolean retryScheduled = new AtomicBoolean();
  private volatile Optional<Policy> policy = Optional.empty();
  private volatile boolean awaitsPolicy;
  private volatile boolean stopped;

  /** The disk that an operator has just added, for which no role is held. */
  private volatile @Nullable Member added;

  /** The delay after the last failed attempt. Only attempts access this field. */
  private Duration retryDelay = Duration.ZERO;

  /**
   * Creates the assigner.
   *
   * @param enabled whether spares are activated at all
   * @param shared whether other nodes use the array too
   */
  SpareAssigner(
      MemberSetManager members,
      MemberIoQuiesceGate gate,
      boolean enabled,
      boolean shared,
      Env env) {
    this.members = members;
    this.gate = gate;
    this.attemptExecutor = MoreExecutors.newSequentialExecutor(env.io());
    this.enabled = enabled;
    this.shared = shared;
    this.env = env;
  }

  /**
   * Announces that {@link #setPolicy} follows the start of the array. Without this call, a node
   * that starts while a member's host reboots would use the spare before it knows why the role is
   * vacant.
   */
  void expectPolicy() {
    if (!hasNothingToActivate()) {
      awaitsPolicy = true;
      Future<?> _ = env.after(POLICY_TIMEOUT, () -> awaitsPolicy = false);
    }
  }

  /** Sets the policy. Without one, a spare takes a vacant role immediately. */
  public void setPolicy(Optional<Policy> next) {
    policy = next;
    awaitsPolicy = false;
    requestActivation();
  }

  /** Lets a disk that an operator is adding take a vacant role even if that role is held. */
  public void exempt(Member disk) {
    added = disk;
  }

  /**
   * Starts the activation of a spare in the background, if the array has a spare and is missing a
   * member.
   */
  void requestActivation() {
    if (hasNothingToActivate()) {
      Member disk = added;
      if (disk != null && members.current().find(disk).isPresent()) {
        added = null; // A later vacancy is not the one for which the operator added the disk.
      }
      return;
    }
    attempts.incrementAndGet();
    try {
      attemptExecutor.execute(this::attempt);
    } catch (RuntimeException | OutOfMemoryError noThread) {
      attempts.decrementAndGet();
      LOG.log(Level.WARNING, "cannot start the thread that activates a spare: {0}", noThread);
    }
  }

  /** Returns whether an attempt to replace a missing member with a spare is pending. */
  public boolean isActivationPending() {
    return attempts.get() > 0 || awaitsPolicy;
  }

  /** Stops activating spares, because the array is about to be closed. */
  public void stop() {
    stopped = true;
  }

  private boolean hasNothingToActivate() {
    MemberSet set = members.current();
    return !enabled || stopped || gate.isClosed() || !set.hasVacantRole() || set.spares().isEmpty();
  }

  private void attempt() {
    try {
      if (!hasNothingToActivate()) {
        activateOne(members.current());
      }
      retryDelay = Duration.ZERO;
    } catch (IOException e) {
      LOG.log(Level.WARNING, "cannot replace a failed member with a spare: {0}", e.getMessage());
      retryDelay = BACKOFF.after(retryDelay);
    } finally {
      attempts.decrementAndGet();
      scheduleRetry(retryDelay.isZero() ? RECHECK_INTERVAL : retryDelay);
    }
  }

  private void scheduleRetry(Duration delay) {
    if (!hasNothingToActivate() && retryScheduled.compareAndSet(false, true)) {
      Future<?> _ =
          env.after(
              delay,
              () -> {
                retryScheduled.set(false);
                requestActivation();
              });
    }
  }

  /** Activates one spare. The completed change requests the next activation. */
  private void activateOne(MemberSet seen) throws IOException {
    List<Integer> roles = new ArrayList<>(seen.vacantRoles());
    List<Member> spares = seen.spares().stream().map(MirrorLeg::member).toList();
    Set<Integer> held =
        awaitsPolicy ? Set.copyOf(roles) : policy.map(one -> one.heldRoles(seen)).orElse(Set.of());
    if (held.containsAll(roles)) {
      spares = spares.stream().filter(spare -> spare == added).toList();
    } else {
      roles.removeAll(held);
    }
    Optional<Member> spare = findResponding(spares);
    if (spare.isPresent()) {
      var _ =
          members.change(
              set -> withSpareInRole(set, spare.get(), roles.getFirst()),
              () -> hasNothingToActivate() || members.current().events() != seen.events());
    }
  }

  /** Reads from the spares before the change begins, so that a silent one holds up nothing. */
  private Optional<Member> findResponding(List<Member> spares) throws IOException {
    IOException failure = null;
    for (Member spare : spares) {
      if (spare.device().isAvailable()) {
        try {
          var _ = CandidateDisk.read(spare.device());
          return Optional.of(spare);
        } catch (IOException e) {
          if (!shared && spare.device().isAvailable()) {
            return Optional.of(spare); // The change marks a defective spare as faulty.
          }
          spare.device().acknowledgeLoss(); // A spare holds no data that it could have lost.
          failure = e;
        }
      }
    }
    if (failure != null) {
      throw failure;
    }
    return Optional.empty();
  }

  private static MemberSet withSpareInRole(MemberSet set, Member spare, int role) {
    return set.with(
        spare,
        leg ->
            leg.isSpare() && set.vacantRoles().contains(role)
                ? new MirrorLeg(spare, role, new MemberState.Recovering(0, false, false))
                : leg);
  }

  /**
   * Returns the given set with spares assigned to its vacant roles, as far as that is possible
   * without I/O. This method allows spares to be activated as part of a membership change that has
   * another purpose. A clustered array activates spares in a separate change instead, because a
   * node that cannot reach the spare would reject the entire combined change.
   */
  MemberSet withSparesAssigned(MemberSet set) {
    if (!enabled || shared || !set.hasVacantRole()) {
      return set;
    }
    boolean mayBeHeld = awaitsPolicy || (policy.isPresent() && mayAwaitMember(set));
    MemberSet filled = set;
    for (MirrorLeg leg : set.spares()) {
      Member spare = leg.member();
      boolean needsNoProbe = !spare.device().isRemote() && !spare.device().isAbandoned();
      boolean isNew = spare == added && members.current().find(spare).isEmpty();
      if (filled.hasVacantRole() && (isNew || (needsNoProbe && !mayBeHeld))) {
        filled = withSpareInRole(filled, spare, filled.vacantRoles().getFirst());
      }
    }
    return filled;
  }

  private boolean mayAwaitMember(MemberSet next) {
    return members.current().hasVacantRole()
        || next.legs().stream()
            .anyMatch(leg -> leg.isFaulty() && leg.member().failureCause().isTransient());
  }
}

package io.mirrorctl.core.array.internal.membership;

import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.concurrent.Executor;
import java.util.concurrent.atomic.AtomicInteger;

/** Assigns spares to the vacant roles of an array. */
public final class SpareAssigner {
  private static final System.Logger LOG = System.getLogger(SpareAssigner.class.getName());

  private final MemberSetManager members;
  private final Executor changeExecutor;
  private final boolean enabled;
  private final boolean shared;
  private final AtomicInteger attempts = new AtomicInteger();
  private volatile boolean stopped;

  /**
   * Creates the assigner.
   *
   * @param changeExecutor the executor that runs changes sequentially
   * @param enabled whether spares are activated at all
   * @param shared whether other nodes use the array too
   */
  SpareAssigner(
      MemberSetManager members, Executor changeExecutor, boolean enabled, boolean shared) {
    this.members = members;
    this.changeExecutor = changeExecutor;
    this.enabled = enabled;
    this.shared = shared;
  }

  /**
   * Starts the activation of a spare in the background, if the array has a spare and is missing a
   * member.
   */
  void requestActivation() {
    if (hasNothingToActivate()) {
      return;
    }
    attempts.incrementAndGet();
    try {
      changeExecutor.execute(this::activateSpares);
    } catch (RuntimeException | OutOfMemoryError noThread) {
      attempts.decrementAndGet();
      LOG.log(Level.WARNING, "cannot start the thread that activates a spare: {0}", noThread);
    }
  }

  /** Returns whether an attempt to replace a missing member with a spare is pending. */
  public boolean isActivationPending() {
    return attempts.get() > 0;
  }

  /** Stops activating spares, because the array is about to be closed. */
  public void stop() {
    stopped = true;
  }

  private boolean hasNothingToActivate() {
    MemberSet set = members.current();
    return !enabled
        || stopped
        || set.withSparesAssigned().writable().size() == set.writable().size();
  }

  private void activateSpares() {
    try {
      var _ = members.transact(MemberSet::withSparesAssigned, this::hasNothingToActivate);
    } catch (IOException e) {
      LOG.log(Level.WARNING, "cannot replace a failed member with a spare: {0}", e.getMessage());
    } finally {
      attempts.decrementAndGet();
    }
  }

  /**
   * Returns the given set with spares assigned to its vacant roles. This method allows spares to be
   * activated as part of a membership change that has another purpose. A clustered array activates
   * spares in a separate change instead, because a node that cannot reach the spare would reject
   * the entire combined change.
   */
  MemberSet withSparesAssigned(MemberSet set) {
    return enabled && !shared ? set.withSparesAssigned() : set;
  }
}

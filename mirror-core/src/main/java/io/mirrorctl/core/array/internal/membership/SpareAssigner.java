package io.mirrorctl.core.array.internal.membership;

import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.concurrent.Executor;
import java.util.concurrent.atomic.AtomicInteger;

/** Assigns spares to the vacant roles of an array. */
public final class SpareAssigner {
  private static final System.Logger LOG = System.getLogger(SpareAssigner.class.getName());

  private final MemberSetManager members;
  private final Executor changes;
  private final boolean areTaken;
  private final boolean shared;
  private final AtomicInteger attempts = new AtomicInteger();
  private volatile boolean ending;

  /**
   * Creates the handler.
   *
   * @param changes the executor that runs changes sequentially
   * @param areTaken whether spares are activated at all
   * @param shared whether other nodes use the array too
   */
  SpareAssigner(MemberSetManager members, Executor changes, boolean areTaken, boolean shared) {
    this.members = members;
    this.changes = changes;
    this.areTaken = areTaken;
    this.shared = shared;
  }

  /**
   * Starts the activation of a spare in the background, if the array has a spare and is missing a
   * member.
   */
  void requestFilling() {
    if (isFilled()) {
      return;
    }
    attempts.incrementAndGet();
    try {
      changes.execute(this::fill);
    } catch (RuntimeException | OutOfMemoryError noThread) {
      attempts.decrementAndGet();
      LOG.log(Level.WARNING, "cannot start the thread that activates a spare: {0}", noThread);
    }
  }

  /** Returns whether a spare may be about to replace a missing member. */
  public boolean areBeingFilled() {
    return attempts.get() > 0;
  }

  /** Stops activating spares, because the array is about to be closed. */
  public void end() {
    ending = true;
  }

  private boolean isFilled() {
    MemberSet set = members.current();
    return !areTaken
        || ending
        || set.withRolesFilled().receiving().size() == set.receiving().size();
  }

  private void fill() {
    try {
      var _ = members.transact(MemberSet::withRolesFilled, this::isFilled);
    } catch (IOException e) {
      LOG.log(Level.WARNING, "cannot replace a failed member with a spare: {0}", e.getMessage());
    } finally {
      attempts.decrementAndGet();
    }
  }

  /**
   * Returns the given set with spares assigned to its vacant roles. This method lets spares be
   * activated while the members are being changed for another reason. A clustered array instead
   * activates spares in a separate change. A node may refuse a spare that it cannot reach, which
   * would make a combined change fail as a whole.
   */
  MemberSet filledIn(MemberSet set) {
    return areTaken && !shared ? set.withRolesFilled() : set;
  }
}

package io.mirrorctl.core.array.internal.membership;

import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.concurrent.Executor;
import java.util.concurrent.atomic.AtomicInteger;

/** Lets spares take the roles that no member fills. */
public final class VacantRoles {
  private static final System.Logger LOG = System.getLogger(VacantRoles.class.getName());

  private final MemberChanges members;
  private final Executor changes;
  private final boolean areTaken;
  private final boolean shared;
  private final AtomicInteger attempts = new AtomicInteger();
  private volatile boolean ending;

  /**
   * @param changes runs one change after another
   * @param areTaken false if spares stay spares
   * @param shared whether other nodes have the array too
   */
  VacantRoles(MemberChanges members, Executor changes, boolean areTaken, boolean shared) {
    this.members = members;
    this.changes = changes;
    this.areTaken = areTaken;
    this.shared = shared;
  }

  /** A spare may have a role to take. */
  void requestFilling() {
    if (isFilled()) {
      return;
    }
    attempts.incrementAndGet();
    try {
      changes.execute(this::fill);
    } catch (RuntimeException | OutOfMemoryError noThread) {
      attempts.decrementAndGet();
      LOG.log(
          Level.WARNING,
          "cannot activate a spare for a vacant role: no thread for it: {0}",
          noThread);
    }
  }

  /** Whether a spare may be about to take a role. */
  public boolean areBeingFilled() {
    return attempts.get() > 0;
  }

  /** The array is about to be closed: no spare takes a role any more. */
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
   * The set with its roles filled by a change that is made for something else. Beside other nodes
   * spares only come in by a change of their own: a node that does not reach the spare may refuse
   * it, and nothing else is to depend on that.
   */
  MemberSet filledIn(MemberSet set) {
    return areTaken && !shared ? set.withRolesFilled() : set;
  }
}

package io.mirrorctl.dlm.lock;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.Loop;
import io.mirrorctl.dlm.store.Store;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;

/**
 * This node's part in a lockspace: a set of lock resources that several nodes share, with the modes
 * and rules of the Linux DLM.
 *
 * <p>Callable from any thread. Futures complete and callbacks run on the loop.
 *
 * <p>Failure: while the connection to the store is lost, requests wait; what is held stays held, by
 * the rules of the lease, which is membership's affair. When the session is lost or this
 * incarnation is overturned everything under way ends in {@link LockOutcome.Halted}.
 */
public interface Lockspace {
  /** What a lockspace needs of its node; all of one session and one incarnation. */
  record Node(Store store, Loop loop, Env env, Standing standing) {}

  /** How a member leaves. */
  enum Leaving {
    /** Nothing is left to be done; the slot is free. */
    CLEAN,
    /** The slot waits for a takeover, as after a death, but without purge and slot callback. */
    NEEDS_TAKEOVER
  }

  /**
   * Joins the lockspace, the lowest free slot becoming this node's; the first one makes it. Members
   * that died while nobody was there are purged first. An incarnation is in a lockspace once: to be
   * called again only when {@link #isOver} is true.
   *
   * @param name letters, digits and {@code . _ : -}, at most 64
   */
  static CompletableFuture<JoinOutcome> join(
      Node node, String name, LockspaceSettings settings, LockspaceListener listener) {
    return new LockspaceMember(node, name, settings, listener).join(settings);
  }

  String name();

  /** This node's slot. */
  int slot();

  /** Whether this node's part in it is over: the lockspace was left, or has halted. */
  default boolean isOver() {
    throw new UnsupportedOperationException();
  }

  /** Its members, as this node last read them. */
  LockspaceView view();

  /**
   * Complete when {@link #view} shows all that had happened when this was called, also what only
   * other nodes had heard of; or when this node's part in it is over.
   */
  default CompletableFuture<Void> catchUp() {
    return CompletableFuture.failedFuture(new UnsupportedOperationException());
  }

  /** A lock that has no blocking callback: costs a watch only while it waits, or was waited for. */
  Lock lock(String resource);

  /**
   * A lock on the resource; holds nothing yet and costs nothing until its first request.
   *
   * @param resource letters, digits and {@code . _ : -}, at most 64
   * @throws IllegalStateException if this node has a lock on it already
   */
  Lock lock(String resource, BlockingCallback blocking);

  /**
   * Makes requests of several locks, each after the one before it was granted, in as few commits as
   * can be: all that can be granted at once are one commit, and in the same commit the first that
   * must wait is queued; the rest follow when it is granted. More than 32 steps are several
   * commits. A lock may have several steps. Ends with the first step that is not granted; what was
   * granted before stays.
   *
   * <p>{@link Lock#cancel} of any of the locks ends the run. A step that is not as it should be, as
   * of a lock that has a request under way, fails the future with {@link IllegalStateException} or
   * {@link IllegalArgumentException}, and nothing is done.
   */
  CompletableFuture<RunOutcome> run(List<Step> steps);

  /** Gives up all locks, then the slot. Requests under way end in {@link LockOutcome.Left}. */
  CompletableFuture<LeaveOutcome> leave(Leaving how);

  /**
   * Makes a slot that waits for a takeover free and, in the same commit, the value blocks of the
   * resources zero and valid. Done also if the slot waits no more for that takeover.
   *
   * @param generation in which the slot's last member went, as {@link LockspaceListener#slot} or
   *     {@link SlotState.NeedsTakeover} reports it: a slot that somebody else made free, and that
   *     was given out and lost again since, is left alone
   * @param zeroed at most 32
   */
  CompletableFuture<LeaveOutcome> takenOver(int slot, long generation, Set<String> zeroed);

  /**
   * Changes what the nodes that join from now on have to agree upon, unless others have joined.
   *
   * @param text of the parameter; empty if there is to be none of this name
   * @return whether it is so now
   */
  default CompletableFuture<Boolean> agree(String parameter, Optional<String> text) {
    return CompletableFuture.failedFuture(new UnsupportedOperationException());
  }

  /**
   * Changes a parameter like {@link #agree}, even if other nodes have joined. They are not
   * notified, so the caller must ensure that they can work with nodes that join with the new text.
   *
   * @return whether the change was made; false if this node is no longer a member
   */
  default CompletableFuture<Boolean> redefine(String parameter, Optional<String> text) {
    return CompletableFuture.failedFuture(new UnsupportedOperationException());
  }

  /**
   * From now on this node removes what is stored about resources that nobody has a lock on, and
   * whose value block was never written or is zero again: some time after their last lock, many at
   * once, and before it leaves. To the next lock such a resource is as it was.
   */
  default void removeUnused() {}

  /**
   * From now on a lock that this node gives up and takes again by {@link Lock#convert}, nobody else
   * having had it in between, may stay with the node: to be taken and given up without a commit,
   * until another node asks for it or it was not taken for a while. To the other nodes it is held
   * in EX all the time: should the node die meanwhile, the value block is not valid.
   *
   * <p>Only locks whose value block is zero and that have no notes are kept. A grant reports the
   * notes as this node last saw them.
   */
  default void keepLocks() {}

  /**
   * To be called when {@link Standing#view} has changed, or {@link Standing#end} has: whatever
   * still waits ends then.
   */
  void nodesGone();

  /** Reads the holders and waiters; fails with a {@code StoreException} when the session ends. */
  CompletableFuture<LockTable> table();

  /** The same of one resource alone; without it if there is no record of it. */
  default CompletableFuture<LockTable> table(String resource) {
    return CompletableFuture.failedFuture(new UnsupportedOperationException());
  }
}

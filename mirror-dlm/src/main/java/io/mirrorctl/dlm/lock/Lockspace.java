package io.mirrorctl.dlm.lock;

import io.mirrorctl.core.env.Api;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.Internal;
import io.mirrorctl.core.env.Loop;
import io.mirrorctl.dlm.store.Store;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;

/**
 * This node's membership in a lockspace. A lockspace is a set of lock resources that several nodes
 * share. Its locks follow the modes and rules of the Linux DLM.
 *
 * <p>All methods are thread-safe. In a lockspace from {@link #join}, futures complete and callbacks
 * run on the node's event loop. In a lockspace from {@code LockManager}, both happen on separate
 * callback threads.
 *
 * <p>While the store is unreachable, requests wait, and locks remain held until the lease expires.
 * If the session is lost or the node is ejected, all pending requests end with {@link
 * LockOutcome.Halted}.
 */
@Api
public interface Lockspace {
  /**
   * The services that a lockspace needs. They all belong to the same session and the same
   * incarnation of the node.
   */
  @Internal
  record Node(Store store, Loop loop, Env env, Standing standing) {}

  /** The way in which a member leaves. */
  enum Leaving {
    /** The member leaves no unfinished work, so its slot becomes free. */
    CLEAN,
    /**
     * The member's slot waits for a takeover, like the slot of a dead member. However, no locks are
     * purged, and {@link LockspaceListener#slot} is not called.
     */
    NEEDS_TAKEOVER
  }

  /**
   * Joins the lockspace in its lowest free slot, and creates the lockspace if necessary. Dead
   * members are purged first. The same incarnation must not join again until {@link #isOver}
   * returns true.
   *
   * @param name up to 64 letters, digits and {@code . _ : -}
   */
  @Internal
  static CompletableFuture<JoinOutcome> join(
      Node node, String name, LockspaceSettings settings, LockspaceListener listener) {
    return new DefaultLockspace(node, name, settings, listener).join(settings);
  }

  String name();

  /** Returns this node's slot. */
  int slot();

  /** Returns whether this node has left the lockspace or halted. */
  default boolean isOver() {
    throw new UnsupportedOperationException();
  }

  /** Returns the most recent list of members that this node has read. */
  LockspaceView view();

  /**
   * Returns a future that completes when {@link #view} includes all changes made before this call.
   * The future also completes when this node is no longer a member.
   */
  @Internal
  default CompletableFuture<Void> catchUp() {
    return CompletableFuture.failedFuture(new UnsupportedOperationException());
  }

  /**
   * Creates a lock without a blocking callback, so the holder is not notified when the lock blocks
   * another request. The lock's record in the store is watched for changes only while the lock is
   * contended.
   */
  Lock lock(String resource);

  /**
   * Creates a lock, which holds no mode until its first request is granted.
   *
   * @param resource up to 64 letters, digits and {@code . _ : -}
   * @throws IllegalStateException if this node already has a lock on the resource
   */
  Lock lock(String resource, BlockingCallback blocking);

  /**
   * Submits several lock requests (steps) in order. Each step starts when the previous step has
   * been granted. Up to 32 steps are combined into one commit. Several steps can refer to the same
   * lock. The sequence stops at the first step that is not granted, and the earlier grants remain
   * in effect.
   *
   * <p>Calling {@link Lock#cancel} on any of the locks stops the sequence. Cancelling the future
   * also undoes earlier upgrades, as in {@link Lock#convert(LockRequest)}. If any step is invalid,
   * the future fails with {@link IllegalStateException} or {@link IllegalArgumentException}, and
   * nothing changes.
   */
  CompletableFuture<RunOutcome> run(List<Step> steps);

  /** Releases all locks and the slot. Pending requests end with {@link LockOutcome.Left}. */
  CompletableFuture<LeaveOutcome> leave(Leaving how);

  /**
   * Frees a slot that awaits a takeover, and resets the value blocks of the given resources in the
   * same commit. The call also succeeds if the takeover identified by {@code generation} is already
   * complete.
   *
   * @param generation identifies the takeover, as reported by {@link LockspaceListener#slot} or
   *     {@link SlotState.NeedsTakeover}
   * @param zeroed up to 32 resources whose value blocks become zero and valid
   */
  @Internal
  CompletableFuture<LeaveOutcome> takenOver(int slot, long generation, Set<String> zeroed);

  /**
   * Changes a lockspace parameter, unless other nodes have already joined. Nodes that join later
   * must have the same value for the parameter.
   *
   * @param text the parameter's value; empty to remove the parameter
   * @return whether the parameter now has the given value
   */
  @Internal
  default CompletableFuture<Boolean> agree(String parameter, Optional<String> text) {
    return CompletableFuture.failedFuture(new UnsupportedOperationException());
  }

  /**
   * Changes a lockspace parameter like {@link #agree}, but does so even if other nodes have joined.
   * The nodes that have already joined are not notified. Nodes that join later use the new value,
   * so the caller must ensure that nodes with the old value and nodes with the new value can work
   * together.
   *
   * @return whether the change was made; false if this node is no longer a member
   */
  @Internal
  default CompletableFuture<Boolean> redefine(String parameter, Optional<String> text) {
    return CompletableFuture.failedFuture(new UnsupportedOperationException());
  }

  /**
   * Enables the background deletion of unused lock records. A record is unused if it has no owners
   * and its value block is zero. Deleting a record does not affect later locks on the same
   * resource.
   */
  @Internal
  default void removeUnused() {}

  /**
   * Enables lock caching for locks that this node repeatedly converts between EX and NL. This node
   * converts a cached lock locally, without a commit to the store. A lock stays cached until it
   * becomes idle or is requested by another node. To other nodes, a cached lock appears to be held
   * in EX. If this node dies, the value block of a cached lock therefore becomes invalid.
   *
   * <p>A lock is cached only if its value block is all zeroes and no owner has attached data to it.
   */
  @Internal
  default void keepLocks() {}

  /**
   * Notifies the lockspace that nodes may have left the cluster. Call this method whenever the
   * cluster's view ({@link Standing#view}) changes, and when this node's incarnation ends ({@link
   * Standing#end}).
   */
  @Internal
  void nodesGone();

  /**
   * Reads the holders and waiters of all resources. The future fails with a {@code StoreException}
   * if the session ends.
   */
  CompletableFuture<LockTable> table();

  /**
   * Reads the holders and waiters of one resource. The table is empty if the resource has no
   * record.
   */
  default CompletableFuture<LockTable> table(String resource) {
    return CompletableFuture.failedFuture(new UnsupportedOperationException());
  }
}

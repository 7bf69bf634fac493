/**
 * Cluster-wide locks: lockspaces, grants and purges.
 *
 * <ul>
 *   <li>{@code DefaultLockspace} represents this node in one lockspace and connects the classes
 *       below.
 *   <li>{@code LockGrantRules} decides which requests are granted. It is a pure function on a
 *       {@code LockRecord}.
 *   <li>{@code ActiveLockBatches}, {@code LockOperationBatch} and {@code LockCommitPlan} commit
 *       lock operations to the store. {@code DefaultLock} is the local state of a lock, and {@code
 *       LockCache} caches grants.
 *   <li>{@code LockspaceJoinProcedure}, {@code LockspaceViewUpdate} and {@code
 *       LockspaceViewTracker} maintain the {@code LockspaceMembershipRecord}, which lists the nodes
 *       of the lockspace.
 *   <li>{@code DeadMemberLockPurger} removes the locks of dead nodes, and {@code LockRecordCleaner}
 *       removes unused records.
 * </ul>
 *
 * <p>API: {@link Lockspace}, {@link Lock}, {@link LockMode}, {@link LockRequest}, {@link
 * LockOutcome}, {@link Grant}, {@link ValueBlock}, {@link BlockingCallback}, {@link
 * LockspaceListener}, {@link LockspaceSettings} and {@link LockspaceView}. The rest may change in
 * any release.
 */
package io.mirrorctl.dlm.lock;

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
 */
package io.mirrorctl.dlm.lock;

/**
 * Cluster-wide locks: lockspaces, grants and purges.
 *
 * <p>API: {@link Lockspace}, {@link Lock}, {@link LockMode}, {@link LockRequest}, {@link
 * LockOutcome}, {@link Grant}, {@link ValueBlock}, {@link BlockingCallback}, {@link
 * LockspaceListener}, {@link LockspaceSettings} and {@link LockspaceView}. The rest may change in
 * any release.
 */
package io.mirrorctl.dlm.lock;

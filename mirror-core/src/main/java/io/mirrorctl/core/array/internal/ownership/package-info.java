/**
 * Ownership records on the disks, which keep nodes outside the cluster from using a clustered
 * array.
 *
 * <p>{@link OwnershipClaimManager} writes and renews this node's record, and {@link
 * OwnerLivenessMonitor} determines whether another record is still being renewed. {@link
 * InUseDiskGuard} refuses to overwrite a disk that is in use, and {@link ClonedDiskDetector} checks
 * that all nodes use the same disks.
 */
@NullMarked
package io.mirrorctl.core.array.internal.ownership;

import org.jspecify.annotations.NullMarked;

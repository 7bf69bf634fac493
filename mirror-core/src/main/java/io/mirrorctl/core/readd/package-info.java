/**
 * The state that the automatic re-add of disks uses. The re-add loop is {@code AutomaticReAdd} in
 * the array package.
 *
 * <p>A {@link DiskFailureRecordStore} holds the {@link DiskFailureRecord} of an array, with one
 * {@link DiskFailureHistory} for each disk. A {@link FailedDiskMonitor} probes a failed disk
 * through the host's {@link DiskLocator}, and {@link ReAddStatus} reports the outcome.
 */
@NullMarked
package io.mirrorctl.core.readd;

import org.jspecify.annotations.NullMarked;

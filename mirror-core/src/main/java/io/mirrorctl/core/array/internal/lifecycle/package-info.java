/**
 * Starts and stops the use of an assembled array on this node.
 *
 * <p>{@link ArrayLifecycle} claims the disks, runs {@link ArrayStartupMetadataWriter}, starts the
 * features and the {@link PeriodicArrayMaintenance}, and finally runs {@link
 * ArrayShutdownMetadataWriter}.
 */
@NullMarked
package io.mirrorctl.core.array.internal.lifecycle;

import org.jspecify.annotations.NullMarked;

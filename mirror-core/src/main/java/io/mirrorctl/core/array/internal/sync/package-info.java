/**
 * Copies data between members for a resync or a rebuild.
 *
 * <p>A {@link SyncCopyPass} selects the ranges, and {@link ResyncRangeCopier} copies each range. If
 * the array has checksums, the checksums determine the source. The {@code core.resync} package
 * decides when and how fast to copy.
 */
@NullMarked
package io.mirrorctl.core.array.internal.sync;

import org.jspecify.annotations.NullMarked;

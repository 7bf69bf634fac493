/**
 * The superblocks and bitmap slots on the members of a running array.
 *
 * <p>{@link SuperblockWriter} and {@link BitmapSlotStorage} write this metadata, and {@link
 * MemberSetChangeApplier} updates it for each change of the members. {@link MetadataAreaLocator}
 * locates the adjacent records. {@link DiskIdentityMonitor} checks that a disk is still the same
 * member before its metadata is written.
 */
@NullMarked
package io.mirrorctl.core.array.internal.metadata;

import org.jspecify.annotations.NullMarked;

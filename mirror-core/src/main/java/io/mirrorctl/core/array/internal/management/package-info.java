/**
 * The steps of adding a disk, re-adding a former member and resizing an array.
 *
 * <p>{@link NewMemberDiskInitializer} prepares a {@link DiskBeingAdded}, {@link ReAddEligibility}
 * decides how a former member returns, and {@link ArrayResizer} changes the size. {@link
 * AutomaticReAdd} re-adds disks that become reachable again. {@link PendingMemberChange} holds what
 * this node has prepared for a change by another node.
 */
package io.mirrorctl.core.array.internal.management;

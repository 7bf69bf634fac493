/**
 * Determines which disks belong to an array.
 *
 * <p>{@link DiskOpener} opens a disk by its name, and {@link MemberDiskScanner} reads what is on
 * the disks. {@link DiskCatalog} knows where to search, from the configuration and from the node's
 * own record ({@link LastKnownDisks}). From the result of one search, {@link AssemblyDiskSelector}
 * chooses the disks of an array or refuses to assemble it. Two classes can propose the disks to
 * {@link AssemblyDiskSelector}: {@link AutoAssemblyDecision} for an operator's scan, and {@link
 * DesiredArrayDiskFinder} for an automatic start.
 */
package io.mirrorctl.node.daemon.disks;

/**
 * Determines from a list of stopped disks which array they form and which of them hold current
 * data.
 *
 * <p>{@link Assembly} reads the disks, and {@link AssemblyPlan} assigns their roles. {@link
 * MissingMembers}, {@link SplitBrainDetection} and {@link RollbackDetection} detect missing,
 * diverged and outdated members. {@link ArrayIdentity} is what nodes compare before they share an
 * array.
 *
 * <p>Not API: may change in any release.
 */
package io.mirrorctl.core.array.internal.assembly;

/**
 * Determines which array a list of stopped disks forms, and which of the disks hold current data.
 *
 * <p>{@link AssembledArrayState} reads the disks, and {@link AssemblyPlan} assigns their roles.
 * {@link StartRules} decides whether the array may start from the disks, and {@link
 * RollbackDetection} finds outdated members. {@link SharedArrayProperties} holds the properties
 * that nodes compare before they share an array.
 */
package io.mirrorctl.core.array.internal.assembly;

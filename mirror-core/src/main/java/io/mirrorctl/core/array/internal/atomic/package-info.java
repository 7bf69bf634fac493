/**
 * Writes that take effect entirely or not at all, even after a crash.
 *
 * <p>{@link AtomicWrites} first stores each write in a {@link RedoSlot} of the area that {@link
 * RedoAreaReservation} hides at the end of the array. {@link AtomicWriteCrashRecovery} completes
 * interrupted writes at assembly, and {@link DeadNodeAtomicWriteReplayer} completes those of a dead
 * node.
 */
@NullMarked
package io.mirrorctl.core.array.internal.atomic;

import org.jspecify.annotations.NullMarked;

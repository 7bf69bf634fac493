/**
 * The read and write path of a mirror.
 *
 * <p>{@link ArrayDevice} receives a client's request. The request then goes either to {@link
 * AsyncArrayIoPath}, which needs no thread, or through {@link SectorAlignmentAdapter} to {@link
 * ArrayIoPath}, which blocks. A write locks its range in {@link RangeLock}, sets its bits in the
 * bitmap ({@link BitmapTrackedWrite}), and goes to all members ({@link MirroredWriteOperation}). A
 * read goes to the member that {@link ReadMemberSelector} selects, and {@link ReadRepair} handles
 * its errors.
 *
 * <p>Higher-level features attach through interfaces, which do not affect requests while the
 * feature is off. Checksums implement {@link DataIntegrityHook}, {@link ClientIoResyncHook}, {@link
 * ReadDataVerifier}, {@link AllocationMapReader} and {@link ReadRepairDataVerifier}. Atomic writes
 * implement {@link AtomicWriteExecutor} and {@link InterruptedWriteOverlay}.
 */
package io.mirrorctl.core.array.internal.io;

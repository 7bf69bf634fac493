/**
 * The read and write path of a mirror.
 *
 * <p>{@link ArrayDevice} receives a client's request. The request then goes either to {@link AsyncRequests}, which needs no thread, or through {@link AlignedRequests} to {@link ArrayData}, which blocks. A write locks its range in {@link RangeLock}, sets its bits in the bitmap ({@link CountedWrite}), and goes to all members ({@link MemberWrite}). A read goes to the member that {@link ReadMemberSelector} selects, and {@link ReadRepair} handles its errors.
 *
 * <p>Higher-level features attach through interfaces, which do not affect requests while the feature is off. Checksums implement {@link DataVerifier}, {@link ResyncGuard}, {@link MisreadCheck}, {@link ExtentReader} and {@link ReplacementCheck}. Atomic writes implement {@link AtomicWriter} and {@link ReadOverlay}.
 *
 * <p>Not API: may change in any release.
 */
package io.mirrorctl.core.array.internal.io;

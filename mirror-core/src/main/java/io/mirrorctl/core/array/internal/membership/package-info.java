/**
 * The set of members, and the protocol that changes it.
 *
 * <p>A {@link MemberSet} is an immutable snapshot, and only {@link MemberSetManager} can replace
 * it. {@link MemberSetManager} first drains requests at the {@link MemberIoQuiesceGate}. {@link
 * MemberSetCommitter} then makes the change durable through an interface that the metadata package
 * implements. {@link UnresponsiveDiskPolicy}, {@link UnreachableDiskHandler}, {@link
 * DiskServerShutdownHandler} and {@link SpareAssigner} request changes automatically.
 */
package io.mirrorctl.core.array.internal.membership;

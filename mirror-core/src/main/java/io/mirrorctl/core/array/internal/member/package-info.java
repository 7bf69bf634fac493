/**
 * One disk of an array: its requests, its timeouts and its bad blocks.
 *
 * <p>A {@link Member} sends each {@link DiskRequest} through its {@link AbandonableDevice}, and
 * {@link DiskWatchdog} detects disks that stop responding. A {@link MirrorLeg} is a member with its
 * role and state, and {@link ParallelMemberIo} runs one operation on several members. A {@link
 * CandidateDisk} is a disk whose metadata has been read but which is not yet a member.
 */
package io.mirrorctl.core.array.internal.member;

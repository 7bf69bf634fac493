/**
 * The RAID1 array: its members, their states, the data path and every change of the set of members.
 *
 * <p>API: {@link NewArray}, {@link NewFiles}, {@link MirrorArray}, {@link Members}, {@link DryRun},
 * {@link ArrayOptions}, {@link ReadPolicy}, {@link ArrayStatus}, {@link MemberState}, {@link
 * ArrayEvent}, {@link ArrayException}, {@link Checksums.Verify} and {@link Scrubbing.Correction}.
 * The rest may change in any release.
 */
package io.mirrorctl.core.array;

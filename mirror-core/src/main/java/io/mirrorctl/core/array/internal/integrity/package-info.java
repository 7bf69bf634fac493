/**
 * Checksums, and the record of the damage that they reveal. The design is in
 * docs/protocols/checksums.md.
 *
 * <p>{@link ArrayChecksumManager} turns checksums on and off, and holds the {@link
 * ChecksumSubsystem} while they are on. {@link ChecksumIoInterceptor} records and verifies
 * checksums for client requests, {@link BackgroundChecksumUpdater} computes missing checksums, and
 * {@link ChecksumStorage} stores checksums on the members. {@link ChecksumVerifier} and {@link
 * MemberCopyReconciler} decide which copy is correct, and {@link DamageLog} records the damage that
 * cannot be repaired.
 */
package io.mirrorctl.core.array.internal.integrity;

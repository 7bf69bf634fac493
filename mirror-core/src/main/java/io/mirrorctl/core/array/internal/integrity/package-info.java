/**
 * Checksums, and the record of the damage that they reveal. The design is in
 * docs/protocols/checksums.md.
 *
 * <p>{@link ArrayChecksums} turns checksums on and off, and holds the {@link ActiveChecksums} while
 * they are on. {@link ChecksumRequests} connects them to the requests of clients, {@link
 * ChecksumMaintenance} computes missing values, and {@link ChecksumStorage} stores them on the
 * members. {@link ChecksumVerifier} and {@link Reconciler} decide which copy is correct, and {@link
 * DamageLog} records what cannot be repaired.
 *
 * <p>Not API: may change in any release.
 */
package io.mirrorctl.core.array.internal.integrity;

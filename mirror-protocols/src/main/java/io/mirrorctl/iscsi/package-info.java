/**
 * An iSCSI target (RFC 7143): sessions of initiators, whose commands go to {@link
 * io.mirrorctl.scsi}.
 *
 * <p>Not API: may change in any release.
 */
package io.mirrorctl.iscsi;

/**
 * An iSCSI target (RFC 7143). It manages the sessions of initiators and passes their commands to
 * {@link io.mirrorctl.scsi}.
 *
 * <p>Not API: may change in any release.
 */
package io.mirrorctl.iscsi;

/**
 * An iSCSI target (RFC 7143). It manages the sessions of initiators and passes their commands to
 * {@link io.mirrorctl.scsi}.
 */
package io.mirrorctl.iscsi;

/**
 * A SCSI device server (SAM-5, SPC-4, SBC-3) over block devices: what commands mean, whatever
 * carries them.
 *
 * <p>Not API: may change in any release.
 */
package io.mirrorctl.scsi;

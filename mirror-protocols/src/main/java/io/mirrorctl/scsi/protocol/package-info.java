/**
 * The values that the SCSI standards define: command descriptor blocks, parameter lists, status and
 * sense data, LUN numbers and ports. This package uses no other SCSI package.
 */
@NullMarked
package io.mirrorctl.scsi.protocol;

import org.jspecify.annotations.NullMarked;

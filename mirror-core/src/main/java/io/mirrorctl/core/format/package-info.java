/**
 * The on-disk format of Linux md, metadata version 1.2: the superblock, the write-intent bitmap
 * header, the bad-block log, and their locations on a member disk.
 *
 * <p>The types in this package are values. Decoding arbitrary bytes returns a result that describes
 * what was found. Every length and offset read from a disk is validated before it is used.
 *
 * <p>The {@code content} package recognizes the formats of other programs.
 */
package io.mirrorctl.core.format;

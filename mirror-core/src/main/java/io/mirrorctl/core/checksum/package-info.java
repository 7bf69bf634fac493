/**
 * A node's in-memory state of an array's checksums: the checksums of blocks, and which of the pages
 * stored on the members are valid. Nothing in this package performs I/O.
 *
 * <p>Not API: may change in any release.
 */
package io.mirrorctl.core.checksum;

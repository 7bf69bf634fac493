/**
 * What a node knows in memory about the checksums of an array: the values of blocks, and which
 * pages on the members count. Nothing here does I/O.
 *
 * <p>Not API: may change in any release.
 */
package io.mirrorctl.core.checksum;

/**
 * A node's in-memory state of an array's checksums. It includes the checksums of blocks, and
 * records which checksum pages on the members are valid. Nothing in this package performs I/O.
 */
package io.mirrorctl.core.checksum;

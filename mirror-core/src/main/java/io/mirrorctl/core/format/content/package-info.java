/**
 * Detects other content on a disk, so that no command overwrites it by accident.
 *
 * <p>{@link ExistingDataDetector} searches for file systems, partition tables, storage pools and
 * other arrays. {@link DiskReuseDetector} determines whether such content is newer than the disk's
 * md superblock. {@link DiskContentSize} reads how much of a device its content uses, and {@link
 * ForeignPartitionDataDetector} examines partitions whose data has no known signature.
 */
package io.mirrorctl.core.format.content;

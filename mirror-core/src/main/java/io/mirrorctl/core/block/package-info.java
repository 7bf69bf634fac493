/**
 * Block devices: what the engine reads and writes, and the ranges and slots it names.
 *
 * <p>API: {@link BlockDevice}, {@link BlockSizes}, {@link WriteOption}, {@link DeviceFeature},
 * {@link DeviceChannel}, {@link FileDevice}, {@link DeviceAccess}, {@link DeviceException}, {@link
 * IoFailure} and {@link SectorRange}. The rest may change in any release.
 *
 * <p>The classes by job, each job with its main class first:
 *
 * <ul>
 *   <li><b>Any device.</b> {@code BlockDevice}, with {@code BlockSizes}, {@code DeviceFeature},
 *       {@code WriteOption} and {@code SectorRange}. {@code AlignedBuffers} is the memory for
 *       requests.
 *   <li><b>Errors.</b> {@code WrongDiskException} reports an unexpected disk. {@code
 *       DeviceException} has an {@code IoFailure}; {@code ElsewhereException} and {@code
 *       UnfinishedWriteException} say more.
 *   <li><b>Requests without a thread.</b> A {@code Transfer} joins a {@code Batch}, and ends in a
 *       {@code Burst}. {@code Submissions} gives out each {@code AioBatch}, for an {@code
 *       AioContext} of Linux AIO, and keeps requests in {@code Places}. A {@code PlainBatch} needs
 *       no kernel.
 *   <li><b>Files and disks of this host.</b> {@code FileDevice} uses an {@code OpenFile} through
 *       its {@code Descriptor} and {@code BlockingIo}. {@code FileStatus} says what the file is,
 *       and {@code FileLength} whether it was truncated. {@code OpenedPath} checks that its path
 *       still leads to it, and {@code FileSpace}, {@code PathMonitor} holds the result.
 *   <li><b>One user at a time.</b> {@code FileLocks} keeps the {@code DeviceAccess}; {@code
 *       Occupants} and {@code LockHolders} name the other users.
 *   <li><b>Trim and zeroes.</b> {@code Allocation} is a {@code FileAllocation}, {@code
 *       DiskAllocation} or {@code TrimAllocation}. {@code DiskQueue}, {@code ThinVolume}, {@code
 *       MappedDevice} and {@code ScsiQuestion} find out which.
 *   <li><b>Disks over a connection.</b> {@code VolatileDevice}, with {@code ShutdownListener},
 *       {@code RemoteSessions} and {@code LostSession}. A {@code DiskWrapper} passes all that on.
 *   <li><b>The lease of a node.</b> {@code LeasedDevice} asks the {@code IoLease} for each request,
 *       and {@code LeasedChange} for each step of one.
 *   <li><b>Fencing.</b> {@code FencingDevice} and {@code OwedFences}. {@code ReservedDisk} fences
 *       by a {@code ReservationKey}: {@code DiskReservations}, {@code ScsiKeys} and {@code
 *       NvmeKeys} make the {@code DiskCalls} of a {@code KernelDisk}.
 *   <li><b>For servers.</b> {@code ClientLease}, {@code LostWrites} and {@code SharedRanges}.
 *   <li><b>Linux.</b> {@code Libc}, {@code Syscall} and {@code Errno}. {@code Blkid} names what is
 *       on a {@code DiskSketch}.
 *   <li><b>No devices.</b> {@code SmallFile}, {@code PreallocatedFile}, {@code LockFile} and {@code
 *       ShellWord}.
 *   <li><b>Embedding.</b> {@code DeviceChannel} connects a device to Java I/O, and {@code
 *       SparseFile} prepares a new disk file.
 * </ul>
 */
package io.mirrorctl.core.block;

/**
 * The block devices that the engine reads and writes, and the types that identify their ranges and
 * slots.
 *
 * <p>The classes are grouped by purpose:
 *
 * <ul>
 *   <li><b>Any device.</b> {@code BlockDevice}, with {@code BlockSizes}, {@code DeviceFeature},
 *       {@code WriteOption} and {@code SectorRange}. {@code AlignedBuffers} provides the memory for
 *       requests.
 *   <li><b>Errors.</b> A {@code DeviceException} has an {@code IoFailure} as its kind. {@code
 *       RetryOnAnyNodeException} and {@code UnfinishedWriteException} are more specific, and {@code
 *       WrongDiskException} reports an unexpected disk.
 *   <li><b>Asynchronous requests.</b> A {@code Transfer} is added to a {@code Batch}, and its
 *       completion is delivered in an {@code IoCompletionGroup}. {@code AioEngine} creates each
 *       {@code AioBatch}, which is submitted to a Linux {@code AioContext}, and tracks requests in
 *       {@code AioRequestTable}. A {@code DefaultIoBatch} does not use the kernel.
 *   <li><b>Local files and disks.</b> {@code FileDevice} accesses a {@code DeviceFileHandle}
 *       through its {@code RefCountedDescriptor} and {@code BlockingFileIo}. {@code FileStatus}
 *       describes the file, {@code TruncationDetector} detects truncation, and {@code
 *       SparseFileSpaceUsage} describes the file's space. {@code Holes} finds the next data. {@code
 *       DevicePathVerifier} checks that the path still leads to the file, and {@code
 *       DiskPathCheckCache} holds the result. {@code PartialWriteLock} and {@code
 *       FlushFailureTracker} handle writes that pass through the page cache.
 *   <li><b>Files of other processes.</b> A {@code TimedFileReader} reads a {@code LocalFile} with a
 *       {@code ReadRing}.
 *   <li><b>Directories of files.</b> An {@code OpenDirectory} changes its files through {@code
 *       DirectoryFile}, and {@code BackingDisks} describes the disks that store it. A {@code
 *       MappedExtent} locates the storage of a file. A {@code RangeRewrite} moves a part of a file
 *       to new storage, and a {@code ChangeWatch} detects concurrent writes to it.
 *   <li><b>Imports and exports.</b> A {@code SourceHandle} keeps writers away from a source, and
 *       {@code StandardOutputSync} flushes a destination.
 *   <li><b>Mutual exclusion.</b> {@code FileLocks} enforces the {@code DeviceAccess}. {@code
 *       DeviceHolderFinder} and {@code FileLockHolderFinder} identify the other users, and {@code
 *       MountPoint} reads the mount table.
 *   <li><b>Trim and zeroing.</b> A {@code ThinProvisioningOperations} is a {@code
 *       FileThinProvisioning}, {@code BlockDeviceThinProvisioning} or {@code
 *       DiscardBasedThinProvisioning}. {@code DiskDiscardCapabilities}, {@code ThinVolumeDetector},
 *       {@code DeviceMapperDevice} and {@code SgIoQuerySender} determine which implementation
 *       applies.
 *   <li><b>Remote disks.</b> {@code VolatileCacheDevice}, with {@code DiskServerShutdownListener},
 *       {@code DiskServerSessionRecovery} and {@code LostSession}. A {@code DelegatingBlockDevice}
 *       forwards these operations.
 *   <li><b>The lease of a node.</b> {@code LeasedDevice} checks the {@code IoLease} for each
 *       request, and {@code LeaseCheckedWrite} checks the lease for each step of a request.
 *   <li><b>Fencing.</b> {@code FenceableDevice} and {@code PendingFenceRequests}. {@code
 *       ReservationFencedDisk} fences a node by its {@code ReservationKey}; {@code
 *       DiskReservations}, {@code ScsiReservationKeyReader} and {@code NvmeReservationKeys} issue
 *       the {@code DiskCalls} to a {@code KernelDisk}.
 *   <li><b>Support for servers.</b> {@code ClientLivenessCheck}, {@code LostWriteReporter} and
 *       {@code SharedRanges}. A {@code WriteThroughDevice} makes each change durable with a {@code
 *       SharedFlush}.
 *   <li><b>Linux bindings.</b> {@code Libc}, {@code AioSystemCalls} and {@code Errno}. {@code
 *       LibblkidBinding} identifies the contents of a {@code PartialDiskImage}.
 *   <li><b>Utilities.</b> {@code SizeLimitedFileIo}, {@code StateFile} with its {@code
 *       PreallocatedAtomicFile}, {@code PrivateFiles}, {@code LockFile} and {@code ShellQuoter}.
 *   <li><b>Embedding.</b> {@code DeviceChannel} connects a device to Java I/O, and {@code
 *       SparseFileInitializer} prepares a new disk file.
 * </ul>
 */
package io.mirrorctl.core.block;

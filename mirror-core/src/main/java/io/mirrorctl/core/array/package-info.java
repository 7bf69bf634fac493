/**
 * The RAID1 array: its members, their states, the data path and every change of the set of members.
 *
 * <p>API: {@link NewArray}, {@link NewFiles}, {@link MirrorArray}, {@link Members}, {@link DryRun},
 * {@link ArrayOptions}, {@link ReadPolicy}, {@link ArrayStatus}, {@link MemberState}, {@link
 * ArrayEvent}, {@link ArrayException}, {@link Checksums.Verify} and {@link Scrubbing.Correction}.
 * The rest may change in any release.
 *
 * <p>{@code MirrorArray} connects the components. The classes by job, each job with its main class
 * first:
 *
 * <ul>
 *   <li><b>Members.</b> {@code MemberSet} says which disks are members: a {@code Leg} for each,
 *       with its {@code MemberState} and its {@code Member}. {@code LargestSector} is the unit of
 *       all writes.
 *   <li><b>The way to a disk.</b> {@code Legs} brings one operation to several members. Each gets a
 *       {@code DiskRequest} through its {@code MemberDevice}; writes share their {@code SentBytes}.
 *       {@code DiskWatch} and {@code HangDetector} find disks that do not answer. {@code IoTask} is
 *       any work that waits for disks.
 *   <li><b>Requests of clients.</b> {@code ArrayDevice} passes them to {@code StartedRequests},
 *       which needs no thread, or through {@code AlignedRequests} to {@code ArrayData}, which
 *       waits. A write is a {@code CountedWrite} in the bitmap, and a {@code MemberWrite} of {@code
 *       MemberWrites} on the disks. A read goes where {@code ReaderChoice} and {@code ReadPolicy}
 *       say. {@code RangeLock}, {@code IoGate} and {@code SuspendList} make requests wait.
 *   <li><b>Bad sectors.</b> {@code ReadRepair} mends what cannot be read. {@code BadBlocks} is the
 *       log of one member, which {@code PartialWrite} fills and {@code BadBlockRepair} empties.
 *   <li><b>Changes of the members.</b> {@code MemberChanges} is the one way, and keeps the {@code
 *       Condemned}. {@code SetCommits} makes a change durable, and {@code SetSwitch} applies it to
 *       the other parts. {@code LossRecorder}, {@code SilentDisks}, {@code UnreachableDisks},
 *       {@code PlannedStops} and {@code VacantRoles} request changes automatically.
 *   <li><b>Returning disks.</b> Once there is a {@code ReAddAgreement}, {@code AutomaticReAdd}
 *       makes a {@code ReAddAttempt}, with a {@code TrialWrite} if the disk was full. {@code
 *       FailureJournal} and {@code FailureRecordUpkeep} record why disks failed.
 *   <li><b>Metadata.</b> {@code Superblocks}, {@code SlotStorage} with {@code EmptySlot}, and
 *       {@code ArrayNote}.
 *   <li><b>Disk management.</b> {@code Members} and its {@code DryRun}. {@code DiskPreparation}
 *       readies an {@code IncomingDisk}, {@code DiskReturn} and {@code DiskProof} judge a former
 *       member, and {@code Resizing} changes the size. {@code RemovedDisks} keeps a disk out while
 *       old writes can reach it ({@code WritesOutException}).
 *   <li><b>Creation.</b> {@code ArrayCreation}, from a {@code NewArray} or {@code NewFiles}.
 *   <li><b>Assembly.</b> {@code Assembly} reads a {@code Lineup} of disks, each a {@code
 *       Candidate}. {@code AssemblyPlan} gives them roles; {@code Absentees}, {@code Halves} and
 *       {@code Traces} find missing, diverged and older ones. {@code ArrayIdentity} is what nodes
 *       compare before. {@code SectorSize} is the sector size that clients see.
 *   <li><b>Start and stop.</b> {@code ArrayUse} runs {@code ArrayStart}, the {@code BitmapDaemon}
 *       and {@code ArrayStop}, and keeps the {@code Notices}. A stop can make a {@code
 *       BitmapChange} to the {@code NextBitmap}.
 *   <li><b>The right disks, and no other owner.</b> {@code ExpectedDisks} asks {@code MemberProof}
 *       whether a disk is still the member. {@code OwnershipClaims} writes claims on the disks;
 *       {@code ClaimWatch}, {@code ClaimGuard} and {@code OthersDisks} read them.
 *   <li><b>Copying and comparing.</b> {@code SyncWork} begins a {@code SyncPass}, which uses {@code
 *       RangeCopy}; {@code SyncGate} wakes and holds it. {@code Scrubbing} compares {@code
 *       MemberImages}, and reports each {@code Mismatch}.
 *   <li><b>Checksums.</b> {@code Checksums} turns them on and off; while they are on there are
 *       {@code KeptChecksums}. {@code ChecksumRequests} notes and verifies, {@code ChecksumWork}
 *       fills, {@code ChecksumKeeper} stores, and {@code ChecksumLookup} finds them, in {@code
 *       ChecksumStorage}. {@code Verifier} decides which member is right.
 *   <li><b>Checksums of shared arrays.</b> {@code SharedReads} verifies reads with a {@code
 *       MemberComparison}. {@code PeerWrites} asks the {@code ChecksumControl} of other nodes what
 *       they have written.
 *   <li><b>Maintenance of checksums.</b> {@code ChecksumCoverage} finds missing values, {@code
 *       FinalFill} runs before a stop, {@code ChecksumMove} follows a grow, and {@code
 *       PageReadThrottle} limits page reads.
 *   <li><b>Atomic writes.</b> {@code AtomicWrites} keeps each in a {@code RedoPlace} of {@code
 *       ArrayRedo}. {@code RedoReplay} finishes them after a crash, and {@code RedoTakeover} after
 *       the death of a node.
 *   <li><b>Other nodes.</b> The array asks them through {@code ClusterPort} (without a cluster:
 *       {@code SingleNode}), and may be {@code RefusedElsewhere} within a {@code SearchTime}. They
 *       ask it through {@code ArrayControl}: {@code SharedControl} keeps their {@code
 *       ProposedChange}, and follows the {@code Settlement}. {@code LateEffects} says what each
 *       {@code LateRange} of an earlier life may have damaged.
 *   <li><b>Settings and reports.</b> {@code ArrayOptions}, {@code ArrayStatus}, {@code ArrayEvent},
 *       {@code ArrayWait} and {@code ArrayException}.
 * </ul>
 */
package io.mirrorctl.core.array;

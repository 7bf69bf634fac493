package io.mirrorctl.core.array.internal.member;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.internal.member.BadBlockAwareWrite.BadSectorsException;
import io.mirrorctl.core.array.internal.member.DiskRequest.SlowReadException;
import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.BlockSizes;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.DeviceFeature;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.format.BadBlockLog;
import io.mirrorctl.core.format.BadBlockLogLayout;
import io.mirrorctl.core.format.BitmapArea;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockFeature;
import io.mirrorctl.core.readd.DiskFailureCause;
import io.mirrorctl.core.readd.DiskId;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicReference;
import java.util.concurrent.locks.ReentrantLock;
import org.jspecify.annotations.Nullable;

/**
 * One disk of an array: its device, and the parts of its superblock that describe only this disk.
 * Offsets are in bytes from the start of the array; on the device, the data area begins at the
 * superblock's data_offset.
 *
 * <p>Threading: any thread. The disk's role and state in the array are in its {@link MirrorLeg}.
 */
public final class Member {
  /** The size of the segments into which a read is split if it is not aligned to sectors. */
  private static final long UNALIGNED_READ_BYTES = 1 << 20;

  private final AbandonableDevice device;
  private final BadBlocks badBlocks;
  private final AtomicInteger readErrors = new AtomicInteger();
  private final AtomicInteger correctedReads = new AtomicInteger();

  /**
   * The lock that serializes this node's writes of bitmap pages, so that an older page never
   * overwrites a newer one.
   */
  private final ReentrantLock bitmapWriteLock = new ReentrantLock();

  private boolean closed;

  /**
   * Whether this node has seen a write error on the member. After such an error, writes skip the
   * sectors in the bad-block log.
   */
  private volatile boolean writeErrorSeen;

  /**
   * The location of the bitmap slots, which is needed to place a temporary bad-block log. This
   * field is null until the member is allowed to create such a log.
   */
  private volatile @Nullable BitmapArea bitmapArea;

  private volatile Superblock superblock;

  private volatile long resumeOffset;

  private final AtomicReference<DiskFailureCause> failureCause =
      new AtomicReference<>(DiskFailureCause.UNKNOWN);

  /**
   * The superblock that was most recently sent to the disk. The disk might contain this superblock
   * even if the write failed.
   */
  private volatile Superblock lastSentSuperblock;

  public Member(AbandonableDevice device, Superblock superblock, BadBlockLog bad) {
    this.device = device;
    this.superblock = superblock;
    this.lastSentSuperblock = superblock;
    this.badBlocks = new BadBlocks(bad);
  }

  /** Creates the member that a disk's superblock describes. */
  public static Member of(CandidateDisk candidate, DiskWatchdog watchdog) throws ArrayException {
    Superblock own = candidate.superblock();
    // Ignore the record of an incomplete change of members, because no node has acted on that
    // change.
    Superblock effective = own.isSettled() ? own : own.toBuilder().recoveryOffset(0).build();
    return new Member(watchdog.wrap(candidate.device()), effective, candidate.badBlocks());
  }

  /** Returns the path or URL under which this node knows the disk. */
  public String disk() {
    return device.name();
  }

  public AbandonableDevice device() {
    return device;
  }

  public UUID uuid() {
    return superblock.deviceUuid();
  }

  public DiskId id() {
    return DiskId.of(superblock, disk());
  }

  /** Records why this node is about to fail the member. */
  public void recordFailureCause(DiskFailureCause cause) {
    failureCause.accumulateAndGet(cause, DiskFailureCause::combinedWith);
  }

  /** Returns the cause of the member's failure, according to this node's own observations. */
  public DiskFailureCause failureCause() {
    return failureCause.get();
  }

  /** Returns whether the member is a local block device that has been unplugged. */
  public boolean isUnplugged() {
    return !device.isRemote() && device.isUnplugged();
  }

  /**
   * Returns the sector that an interrupted rebuild had reached before the member was re-added.
   * Below the returned sector, only dirty chunks need copying. The superblock stores this position
   * as a {@link io.mirrorctl.core.format.RebuildResumePoint}.
   */
  public long resumeOffset() {
    return resumeOffset;
  }

  public void resumeOffset(long sector) {
    resumeOffset = sector;
  }

  public void clearFailureCause() {
    failureCause.set(DiskFailureCause.UNKNOWN);
  }

  public int devNumber() {
    return superblock.devNumber();
  }

  /**
   * Runs the given bitmap page writes, and blocks all other bitmap writes to this member in the
   * meantime.
   */
  public void withBitmapWriteLock(IoTask writes) throws IOException {
    bitmapWriteLock.lock();
    try {
      if (closed) {
        throw new DeviceException(IoFailure.CLOSED, this + " is closed");
      }
      writes.run();
    } finally {
      bitmapWriteLock.unlock();
    }
  }

  /**
   * Returns the faulty state to assign to this member when another node has marked it as failed.
   * The state includes the cause of the failure if this node knows the cause.
   */
  public MemberState peerFailureState() {
    return device.trouble().map(MemberState.Faulty::new).orElse(MemberState.Faulty.BY_PEER);
  }

  /**
   * Waits until no bitmap page is being written, and then closes the device. Does not wait for a
   * device that has been abandoned.
   */
  public void close() throws IOException {
    bitmapWriteLock.lock();
    try {
      closed = true;
      device.close();
    } finally {
      bitmapWriteLock.unlock();
    }
  }

  /** Returns the superblock that was last read from or written to this disk. */
  public Superblock superblock() {
    return superblock;
  }

  public void superblock(Superblock written) {
    superblock = written;
  }

  /** Records the superblock that is about to be written to the disk. */
  public void recordSent(Superblock next) {
    lastSentSuperblock = next;
  }

  /** Returns whether a superblock found on the disk was written by this array. */
  public boolean isOwnSuperblock(Superblock found) {
    return found.events() == superblock.events() || found.equals(lastSentSuperblock);
  }

  /**
   * Returns whether the superblock found on the disk is newer than every superblock that this array
   * has read or tried to write.
   */
  public boolean isOlderThan(Superblock found) {
    return found.events() > Math.max(superblock.events(), lastSentSuperblock.events());
  }

  /** Returns the number of sectors available for data, based on the current size of the device. */
  public long measureDataSectors() throws IOException {
    return device.remeasure() / SectorRange.SECTOR_BYTES - superblock.dataOffset();
  }

  public boolean isWriteMostly() {
    return superblock.isWriteMostly();
  }

  public BadBlocks badBlocks() {
    return badBlocks;
  }

  /**
   * Returns whether the array records a write error in this member's bad-block log instead of
   * failing the member.
   */
  public boolean logsBadBlocks() {
    return BadBlockLogLayout.hasClusteredLog(superblock);
  }

  /** Returns the counter of read errors since assembly. */
  public AtomicInteger readErrors() {
    return readErrors;
  }

  /** Counts a repaired read error. The count is stored with the next superblock write. */
  public void countCorrectedRead() {
    correctedReads.incrementAndGet();
  }

  public int takeCorrectedReads() {
    return correctedReads.getAndSet(0);
  }

  /** Returns whether the range was free of bad blocks when the superblock was last written. */
  public boolean hasNoStoredBadBlocks(long offset, long length) {
    return !badBlocks.overlapsStored(toDeviceSectors(offset, length));
  }

  public boolean canRead(long offset, long length) {
    return badBlocks.isEmpty() || !badBlocks.overlaps(toDeviceSectors(offset, length));
  }

  /**
   * Reads data. A read that exceeds the device's maximum request size is split into several
   * requests.
   */
  public void read(long offset, ByteBuffer into) throws IOException {
    read(offset, into, false);
  }

  /**
   * Reads data, like {@link #read(long, ByteBuffer)}.
   *
   * @param failIfSlow whether the caller can read from another member instead
   * @throws SlowReadException if {@code failIfSlow} is set and the read takes longer than usual
   */
  public void read(long offset, ByteBuffer into, boolean failIfSlow) throws IOException {
    int sector = device.blockSizes().minimum();
    if (((deviceOffset(offset) | into.remaining()) & (sector - 1)) != 0) {
      readUnaligned(deviceOffset(offset), into, sector, failIfSlow);
      return;
    }
    int end = into.limit();
    int maxRequestBytes = device.blockSizes().maximum();
    for (long at = deviceOffset(offset); into.position() < end; at += maxRequestBytes) {
      device.read(at, into.limit(Math.min(end, into.position() + maxRequestBytes)), failIfSlow);
    }
    into.limit(end);
  }

  /**
   * Reads a range that is not aligned to sectors. A request can become unaligned if a member with
   * larger sectors is added after the caller has aligned the request.
   */
  private void readUnaligned(long start, ByteBuffer into, int sector, boolean failIfSlow)
      throws IOException {
    AlignedRangeSplitter.forEach(
        start,
        start + into.remaining(),
        UNALIGNED_READ_BYTES,
        (at, length) -> {
          int skip = (int) (at & (sector - 1));
          int whole = (int) (skip + length + sector - 1) & -sector;
          ByteBuffer alignedBuffer = AlignedBuffers.shared().acquire(whole);
          try {
            device.read(at - skip, alignedBuffer, failIfSlow);
            into.put(alignedBuffer.flip().position(skip).limit(skip + (int) length));
          } finally {
            AlignedBuffers.shared().release(alignedBuffer);
          }
        });
  }

  /**
   * Writes data. Throws {@link BadSectorsException} if some sectors are bad but all others were
   * written. The exception lists the bad sectors.
   */
  public void write(long offset, ByteBuffer from, Set<WriteOption> options) throws IOException {
    int start = from.position();
    applyWrite(
        offset,
        from.remaining(),
        part -> {
          int at = start + (int) (part.startBytes() - offset);
          overwrite(part.startBytes(), from.slice(at, (int) part.lengthBytes()), options);
        });
    from.position(from.limit());
  }

  /** Returns whether a single disk request can read or write the whole range. */
  public boolean fitsOneRequest(long offset, int length) {
    BlockSizes sizes = device.blockSizes();
    return length > 0
        && length <= sizes.maximum()
        && ((deviceOffset(offset) | length) & (sizes.minimum() - 1)) == 0;
  }

  /**
   * Returns a request that is equivalent to {@link #write}. The range must satisfy {@link
   * #fitsOneRequest}, and the member must not log bad blocks.
   */
  DiskRequest newWriteRequest(long offset, SharedWriteBuffer bytes, Set<WriteOption> options) {
    SectorRange range = toDeviceSectors(offset, bytes.length());
    return device.newWriteRequest(
        deviceOffset(offset), bytes, options, () -> badBlocks.recordWrite(range));
  }

  /**
   * Returns a request that is equivalent to {@link #read(long, ByteBuffer, boolean)}. The range
   * must satisfy {@link #fitsOneRequest}.
   */
  public DiskRequest newReadRequest(long offset, ByteBuffer into, boolean failIfSlow) {
    return device.newReadRequest(deviceOffset(offset), into, failIfSlow);
  }

  /** Writes data without skipping known bad blocks. */
  public void overwrite(long offset, ByteBuffer from, Set<WriteOption> options) throws IOException {
    int end = from.limit();
    int maxRequestBytes = device.blockSizes().maximum();
    for (long at = deviceOffset(offset); from.position() < end; at += maxRequestBytes) {
      device.write(at, from.limit(Math.min(end, from.position() + maxRequestBytes)), options);
    }
  }

  public void writeZeroes(long offset, long length, Set<WriteOption> options) throws IOException {
    applyWrite(
        offset,
        length,
        part -> device.writeZeroes(deviceOffset(part.startBytes()), part.lengthBytes(), options));
  }

  /** Makes the range read as zeroes, and deallocates its storage if the device supports that. */
  public void discard(long offset, long length, Set<WriteOption> options) throws IOException {
    if (!discardsToZeroes()) {
      writeZeroes(offset, length, options);
      return;
    }
    applyWrite(
        offset,
        length,
        part -> device.discard(deviceOffset(part.startBytes()), part.lengthBytes(), options));
  }

  /**
   * Performs a write operation on a range. The write skips bad blocks only if {@link
   * #logsBadBlocks} is true for this member.
   */
  private void applyWrite(long offset, long length, BadBlockAwareWrite.RangeWriter writer)
      throws IOException {
    SectorRange range = SectorRange.coveringBytes(offset, length);
    if (logsBadBlocks()) {
      BadBlockAwareWrite.run(this, range, writer, device.env().ticker());
    } else {
      writer.write(range);
      badBlocks.recordWrite(toDeviceSectors(offset, length));
    }
  }

  void recordWriteError() {
    writeErrorSeen = true;
  }

  /**
   * Returns the subset of the given sectors that are bad and that a write will try to overwrite
   * rather than skip. After a successful write, these sectors hold valid data again.
   */
  public BadBlockLog rewritableBadSectorsIn(BadBlockLog sectors) {
    return writeErrorSeen ? BadBlockLog.EMPTY : badSectorsIn(sectors);
  }

  /**
   * Returns whether the given array sectors can be removed from the bad-block log. At least one of
   * the sectors must be in the log. Removing sectors can split an entry in two, so the log must
   * also have room for the result.
   */
  public boolean canClearBadBlocks(BadBlockLog good) {
    BadBlockLog rest = badBlocks.log().without(toDeviceSectors(good));
    return !rest.equals(badBlocks.log())
        && rest.fits(superblock.bblogShift(), superblock.bblogSize());
  }

  /**
   * Returns the subset of the given sectors for which this member has no valid data. This method is
   * for members of a clustered array.
   */
  public BadBlockLog badSectorsIn(BadBlockLog sectors) {
    return badBlocks.isEmpty() || !logsBadBlocks() ? BadBlockLog.EMPTY : loggedSectorsIn(sectors);
  }

  /**
   * Returns the bad sectors among the given array sectors, according to the on-disk log. The result
   * is rounded to multiples of {@code BadBlocks.PIECE_BYTES}, the unit into which reads are split.
   */
  public BadBlockLog badPieces(BadBlockLog sectors) {
    return badBlocks
        .onDisk()
        .intersection(toDeviceSectors(sectors))
        .shifted(-superblock.dataOffset())
        .alignedTo(BadBlocks.PIECE_SECTORS);
  }

  /** Returns whether the bad-block log has space for the given array sectors. */
  public boolean canLogBadBlocks(BadBlockLog bad) {
    BadBlockLog all = badBlocks.log().union(toDeviceSectors(bad));
    return superblockWithLog()
        .filter(own -> all.fits(own.bblogShift(), own.bblogSize()))
        .isPresent();
  }

  /**
   * Allows a member of a clustered array to create a temporary bad-block log when it needs one.
   *
   * @param bitmap the location of the member's bitmap slots
   * @return whether the member has a log or space for one
   */
  public boolean allowTemporaryLog(BitmapArea bitmap) {
    bitmapArea = bitmap;
    return superblockWithLog().isPresent();
  }

  private Optional<Superblock> superblockWithLog() {
    Superblock own = superblock;
    return BadBlockLogLayout.hasClusteredLog(own)
        ? Optional.of(own)
        : Optional.ofNullable(bitmapArea)
            .flatMap(bitmap -> BadBlockLogLayout.withTemporaryLog(own, bitmap));
  }

  /**
   * Adds array sectors to this member's bad-block log, as part of the membership change in
   * progress. The caller must have checked the sectors with {@link #canLogBadBlocks}.
   */
  public void logBadBlocks(BadBlockLog bad) {
    superblock = superblockWithLog().orElseThrow();
    badBlocks.add(toDeviceSectors(bad));
  }

  /**
   * Removes the temporary bad-block log if it is empty. The removal is recorded as part of the
   * membership change in progress.
   */
  public void dropUnusedLog(int slots) {
    if (badBlocks.isEmpty() && BadBlockLogLayout.isTemporary(superblock, slots)) {
      superblock =
          superblock.toBuilder()
              .without(SuperblockFeature.BAD_BLOCKS)
              .bblogSize(0)
              .bblogOffset(0)
              .build();
    }
  }

  /**
   * Returns whether the member has the kind of bad-block log that non-clustered arrays use. In a
   * non-clustered array, the log lists the sectors for which the member has no valid data. Writing
   * to a listed sector repairs that sector.
   */
  public boolean logsMissingData() {
    return superblock.bblogSize() > 0 && !superblock.has(SuperblockFeature.CLUSTERED);
  }

  /**
   * Returns whether writes have repaired sectors that the log on disk still lists as bad. Applies
   * only to a non-clustered array.
   */
  public boolean hasRepairedBadBlocks() {
    return badBlocks.isOutdated()
        && logsMissingData()
        && !badBlocks.storableLog(superblock).equals(badBlocks.onDisk());
  }

  /** Returns the subset of the given array sectors that is in the bad-block log. */
  public BadBlockLog loggedSectorsIn(BadBlockLog sectors) {
    return badBlocks.log().intersection(toDeviceSectors(sectors)).shifted(-superblock.dataOffset());
  }

  /** Returns whether all of the given array sectors are in the bad-block log. */
  public boolean isFullyLogged(BadBlockLog sectors) {
    return sectors.without(loggedSectorsIn(sectors)).isEmpty();
  }

  /**
   * Adds the given array sectors to this member's bad-block log, because no member can read them.
   * Without a readable source, the sectors cannot be copied to this member. The log is stored when
   * the superblock is next written.
   *
   * @return false if the log has no space for the sectors
   */
  public boolean logMissing(BadBlockLog lost) {
    return badBlocks.addIfFits(toDeviceSectors(lost), superblock);
  }

  /** Converts array sectors to device sectors. */
  public BadBlockLog toDeviceSectors(BadBlockLog ofArray) {
    return ofArray.shifted(superblock.dataOffset());
  }

  /** Records a failure to read back newly written data, and returns the exception to report. */
  public IOException recordReadBackFailure(SectorRange range, IOException cause) {
    recordWriteError();
    return logsBadBlocks() ? new BadSectorsException(this, BadBlockLog.of(range), cause) : cause;
  }

  public void flush() throws IOException {
    try {
      device.flush();
    } catch (DeviceException e) {
      throw new FlushFailedException(e);
    }
  }

  public List<BlockDevice.Extent> extents(long offset, long length) throws IOException {
    return device.extents(deviceOffset(offset), length);
  }

  public boolean discardsToZeroes() {
    return device.features().contains(DeviceFeature.DISCARD_ZEROES);
  }

  private long deviceOffset(long offset) {
    return superblock.dataOffset() * SectorRange.SECTOR_BYTES + offset;
  }

  private SectorRange toDeviceSectors(long offset, long length) {
    return SectorRange.coveringBytes(deviceOffset(offset), length);
  }

  @Override
  public String toString() {
    return disk();
  }

  /**
   * Signals that a member could not be flushed. After a failed flush, the member's earlier writes
   * may never become durable. A later flush can succeed even though those writes were lost.
   */
  public static final class FlushFailedException extends DeviceException {
    private static final long serialVersionUID = 1L;

    FlushFailedException(DeviceException cause) {
      super(cause.failure(), cause.getMessage(), cause);
    }
  }
}

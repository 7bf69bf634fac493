package io.mirrorctl.core.array.internal.member;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.internal.member.BadBlockAwareWrite.BadSectors;
import io.mirrorctl.core.array.internal.member.DiskRequest.LateException;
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
  /**
   * The piece size for unaligned reads. A read that is not aligned to sectors is split into pieces
   * of this size.
   */
  private static final long UNALIGNED_READ_BYTES = 1 << 20;

  private final MemberDevice device;
  private final BadBlocks badBlocks;
  private final AtomicInteger readErrors = new AtomicInteger();
  private final AtomicInteger correctedReads = new AtomicInteger();

  /**
   * The lock that serializes this node's writes of bitmap pages, so that an older page never
   * overwrites a newer one.
   */
  private final ReentrantLock pages = new ReentrantLock();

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
  private volatile @Nullable BitmapArea logBeside;

  private volatile Superblock superblock;

  private volatile long resumeOffset;

  private final AtomicReference<DiskFailureCause> failureCause =
      new AtomicReference<>(DiskFailureCause.UNKNOWN);

  /**
   * The superblock that was most recently sent to the disk. The disk may contain this superblock
   * even if the write failed.
   */
  private volatile Superblock sent;

  public Member(MemberDevice device, Superblock superblock, BadBlockLog bad) {
    this.device = device;
    this.superblock = superblock;
    this.sent = superblock;
    this.badBlocks = new BadBlocks(bad);
  }

  /** Creates the member that a disk's superblock describes. */
  public static Member of(CandidateDisk candidate, DiskWatchdog watch) throws ArrayException {
    Superblock own = candidate.superblock();
    // Ignore the record of an incomplete change of members, because no node has acted on that
    // change.
    Superblock stayed = own.isSettled() ? own : own.toBuilder().recoveryOffset(0).build();
    return new Member(watch.guard(candidate.device()), stayed, candidate.badBlocks());
  }

  /** Returns the path or URL under which this node knows the disk. */
  public String disk() {
    return device.name();
  }

  public MemberDevice device() {
    return device;
  }

  public UUID uuid() {
    return superblock.deviceUuid();
  }

  public DiskId id() {
    return DiskId.of(superblock, disk());
  }

  /** Records why this node is about to fail the member. */
  public void failed(DiskFailureCause cause) {
    failureCause.accumulateAndGet(cause, DiskFailureCause::combinedWith);
  }

  /** Returns why the member failed, as far as this node has observed it. */
  public DiskFailureCause failureCause() {
    return failureCause.get();
  }

  /** Returns whether the member is a local block device that has been unplugged. */
  public boolean isUnplugged() {
    return !device.isRemote()
        && device.trouble().filter(text -> text.endsWith(DeviceException.UNPLUGGED)).isPresent();
  }

  /**
   * Returns the sector that an interrupted rebuild had reached before the member was re-added.
   * Below the returned sector, only dirty chunks need copying. This position is not stored in the
   * superblock, because Linux md would then skip the dirty chunks below it.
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
   * Runs the given bitmap page writes, and excludes all other bitmap writes to this member until
   * they have finished.
   */
  public void exclusively(IoTask writes) throws IOException {
    pages.lock();
    try {
      if (closed) {
        throw new DeviceException(IoFailure.CLOSED, this + " is closed");
      }
      writes.run();
    } finally {
      pages.unlock();
    }
  }

  /**
   * Returns the faulty state for this member after another node has marked it as failed. The state
   * includes the cause of the failure if this node knows it.
   */
  public MemberState failedElsewhere() {
    return new MemberState.Faulty(
        device.trouble().orElse("failed on another node; run mirrorctl detail on that node to see why"));
  }

  /**
   * Closes the device once no bitmap page is being written. Does not wait for a device that has
   * been abandoned.
   */
  public void close() throws IOException {
    pages.lock();
    try {
      closed = true;
      device.close();
    } finally {
      pages.unlock();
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
    sent = next;
  }

  /** Returns whether a superblock found on the disk was written by this array. */
  public boolean isOwn(Superblock found) {
    return found.events() == superblock.events() || found.equals(sent);
  }

  /**
   * Returns whether the superblock found on the disk is newer than every superblock that this array
   * has read or tried to write.
   */
  public boolean isBehind(Superblock found) {
    return found.events() > Math.max(superblock.events(), sent.events());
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
   * Returns whether write errors are recorded in the bad-block log instead of failing the member.
   */
  public boolean logsBadBlocks() {
    return BadBlockLogLayout.hasClusteredLog(superblock);
  }

  /** Returns the counter of read errors since assembly. */
  public AtomicInteger readErrors() {
    return readErrors;
  }

  /** Counts a repaired read error. The count is stored with the next superblock write. */
  public void readCorrected() {
    correctedReads.incrementAndGet();
  }

  public int takeCorrectedReads() {
    return correctedReads.getAndSet(0);
  }

  /** Returns whether the range was free of bad blocks when the superblock was last written. */
  public boolean isGood(long offset, long length) {
    return !badBlocks.overlapStored(onDevice(offset, length));
  }

  public boolean canRead(long offset, long length) {
    return badBlocks.isEmpty() || !badBlocks.overlap(onDevice(offset, length));
  }

  /** Reads data, split into as many requests as the device's maximum request size requires. */
  public void read(long offset, ByteBuffer into) throws IOException {
    read(offset, into, false);
  }

  /**
   * Reads data, like {@link #read(long, ByteBuffer)}.
   *
   * @param inTime whether the caller can read from another member instead
   * @throws LateException if {@code inTime} is set and the read takes longer than usual
   */
  public void read(long offset, ByteBuffer into, boolean inTime) throws IOException {
    int sector = device.blockSizes().minimum();
    if (((deviceOffset(offset) | into.remaining()) & (sector - 1)) != 0) {
      readUnaligned(deviceOffset(offset), into, sector, inTime);
      return;
    }
    int end = into.limit();
    int longest = device.blockSizes().maximum();
    for (long at = deviceOffset(offset); into.position() < end; at += longest) {
      device.read(at, into.limit(Math.min(end, into.position() + longest)), inTime);
    }
    into.limit(end);
  }

  /**
   * Reads a range that is not aligned to sectors. A request can become unaligned if a member with
   * larger sectors is added after the caller has aligned the request.
   */
  private void readUnaligned(long start, ByteBuffer into, int sector, boolean inTime)
      throws IOException {
    AlignedRangeSplitter.forEach(
        start,
        start + into.remaining(),
        UNALIGNED_READ_BYTES,
        (at, length) -> {
          int skip = (int) (at & (sector - 1));
          int whole = (int) (skip + length + sector - 1) & -sector;
          ByteBuffer around = AlignedBuffers.shared().acquire(whole);
          try {
            device.read(at - skip, around, inTime);
            into.put(around.flip().position(skip).limit(skip + (int) length));
          } finally {
            AlignedBuffers.shared().release(around);
          }
        });
  }

  /**
   * Writes data. Throws {@link BadSectors} if only the sectors listed in the exception could not be
   * written.
   */
  public void write(long offset, ByteBuffer from, Set<WriteOption> options) throws IOException {
    int start = from.position();
    change(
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
  DiskRequest writing(long offset, SharedWriteBuffer bytes, Set<WriteOption> options) {
    SectorRange range = onDevice(offset, bytes.length());
    return device.writing(deviceOffset(offset), bytes, options, () -> badBlocks.written(range));
  }

  /**
   * Returns a request that is equivalent to {@link #read(long, ByteBuffer, boolean)}. The range
   * must satisfy {@link #fitsOneRequest}.
   */
  public DiskRequest reading(long offset, ByteBuffer into, boolean inTime) {
    return device.reading(deviceOffset(offset), into, inTime);
  }

  /** Writes data without skipping known bad blocks. */
  public void overwrite(long offset, ByteBuffer from, Set<WriteOption> options) throws IOException {
    int end = from.limit();
    int longest = device.blockSizes().maximum();
    for (long at = deviceOffset(offset); from.position() < end; at += longest) {
      device.write(at, from.limit(Math.min(end, from.position() + longest)), options);
    }
  }

  public void writeZeroes(long offset, long length, Set<WriteOption> options) throws IOException {
    change(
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
    change(
        offset,
        length,
        part -> device.discard(deviceOffset(part.startBytes()), part.lengthBytes(), options));
  }

  /** Applies a modification to a range. Bad blocks are skipped only if the member logs them. */
  private void change(long offset, long length, BadBlockAwareWrite.Change change)
      throws IOException {
    SectorRange range = SectorRange.coveringBytes(offset, length);
    if (logsBadBlocks()) {
      BadBlockAwareWrite.run(this, range, change, device.env().ticker());
    } else {
      change.on(range);
      badBlocks.written(onDevice(offset, length));
    }
  }

  void sawWriteError() {
    writeErrorSeen = true;
  }

  /**
   * Returns the bad sectors in the given set that a write will try to overwrite. After a
   * successful write, these sectors hold valid data again.
   */
  public BadBlockLog overwrittenAmong(BadBlockLog sectors) {
    return writeErrorSeen ? BadBlockLog.EMPTY : badAmong(sectors);
  }

  /**
   * Returns whether the given array sectors can be removed from the bad-block log. The log must
   * list at least one of the given sectors, and must have space for the ranges that remain after
   * the removal.
   */
  public boolean canUnlog(BadBlockLog good) {
    BadBlockLog rest = badBlocks.log().without(onDevice(good));
    return !rest.equals(badBlocks.log())
        && rest.fits(superblock.bblogShift(), superblock.bblogSize());
  }

  /**
   * Returns the subset of the given sectors for which this member has no valid data. This method is
   * for members of a clustered array.
   */
  public BadBlockLog badAmong(BadBlockLog sectors) {
    return badBlocks.isEmpty() || !logsBadBlocks() ? BadBlockLog.EMPTY : loggedAmong(sectors);
  }

  /**
   * Returns the bad sectors among the given array sectors, according to the on-disk log. The result
   * is rounded to the fixed-size pieces into which reads are split.
   */
  public BadBlockLog badPieces(BadBlockLog sectors) {
    return badBlocks
        .onDisk()
        .and(onDevice(sectors))
        .moved(-superblock.dataOffset())
        .inUnitsOf(BadBlocks.PIECE_SECTORS);
  }

  /** Returns whether the bad-block log has space for the given array sectors. */
  public boolean canLog(BadBlockLog bad) {
    BadBlockLog all = badBlocks.log().with(onDevice(bad));
    return withLog().filter(own -> all.fits(own.bblogShift(), own.bblogSize())).isPresent();
  }

  /**
   * Allows a member of a clustered array to create a temporary bad-block log when it needs one.
   *
   * @param bitmap the location of the member's bitmap slots
   * @return whether the member has a log or space for one
   */
  public boolean allowLog(BitmapArea bitmap) {
    logBeside = bitmap;
    return withLog().isPresent();
  }

  private Optional<Superblock> withLog() {
    Superblock own = superblock;
    return BadBlockLogLayout.hasClusteredLog(own)
        ? Optional.of(own)
        : Optional.ofNullable(logBeside)
            .flatMap(bitmap -> BadBlockLogLayout.withTemporaryLog(own, bitmap));
  }

  /**
   * Adds array sectors to this member's bad-block log, as part of the membership change in
   * progress. The caller must have checked the sectors with {@link #canLog}.
   */
  public void log(BadBlockLog bad) {
    superblock = withLog().orElseThrow();
    badBlocks.add(onDevice(bad));
  }

  /**
   * Removes the temporary bad-block log if it is empty. The removal is recorded together with the
   * change of members that is in progress.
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
   * non-clustered array, the log lists the sectors whose data is missing from the member. Writing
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
        && !badBlocks.toStore(superblock).equals(badBlocks.onDisk());
  }

  /** Returns the subset of the given array sectors that is in the bad-block log. */
  public BadBlockLog loggedAmong(BadBlockLog sectors) {
    return badBlocks.log().and(onDevice(sectors)).moved(-superblock.dataOffset());
  }

  /** Returns whether all of the given array sectors are in the bad-block log. */
  public boolean isFullyLogged(BadBlockLog sectors) {
    return sectors.without(loggedAmong(sectors)).isEmpty();
  }

  /**
   * Adds the given array sectors to this member's bad-block log, because no member can read them.
   * Without a readable source, the sectors cannot be copied to this member. The log is stored when
   * the superblock is next written.
   *
   * @return false if the log has no space for the sectors
   */
  public boolean logMissing(BadBlockLog lost) {
    return badBlocks.addIfFits(onDevice(lost), superblock);
  }

  /** Converts array sectors to device sectors. */
  public BadBlockLog onDevice(BadBlockLog ofArray) {
    return ofArray.moved(superblock.dataOffset());
  }

  /** Records a failure to read back newly written data, and returns the exception to report. */
  public IOException unreadable(SectorRange range, IOException cause) {
    sawWriteError();
    return logsBadBlocks() ? new BadSectors(this, BadBlockLog.of(range), cause) : cause;
  }

  public void flush() throws IOException {
    try {
      device.flush();
    } catch (DeviceException e) {
      throw new FailedFlush(e);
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

  private SectorRange onDevice(long offset, long length) {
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
  public static final class FailedFlush extends DeviceException {
    private static final long serialVersionUID = 1L;

    FailedFlush(DeviceException cause) {
      super(cause.failure(), cause.getMessage(), cause);
    }
  }
}

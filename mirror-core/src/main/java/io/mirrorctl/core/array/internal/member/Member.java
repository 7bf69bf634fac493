package io.mirrorctl.core.array.internal.member;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.array.internal.member.DiskRequest.LateException;
import io.mirrorctl.core.array.internal.member.PartialWrite.BadSectors;
import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.BlockSizes;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.DeviceFeature;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.format.BadBlockLog;
import io.mirrorctl.core.format.BadBlockPlaces;
import io.mirrorctl.core.format.BitmapArea;
import io.mirrorctl.core.format.Feature;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.readd.DiskId;
import io.mirrorctl.core.readd.FailureCause;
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
 * One disk of an array: its device and what its superblock says of the disk alone. Offsets here are
 * bytes of the array; the data area begins at the superblock's data_offset.
 *
 * <p>Threading: any thread. What the disk is to the array is not here but in its {@link Leg}.
 */
public final class Member {
  /** What is not of whole sectors is read so much at a time. */
  private static final long AROUND_BYTES = 1 << 20;

  private final MemberDevice device;
  private final BadBlocks badBlocks;
  private final AtomicInteger readErrors = new AtomicInteger();
  private final AtomicInteger correctedReads = new AtomicInteger();

  /**
   * This node's bitmap pages go there one write after the other, so that no older one lands last.
   */
  private final ReentrantLock pages = new ReentrantLock();

  private boolean closed;

  /** Whether this node has seen it refuse a write: then logged places are not tried any more. */
  private volatile boolean writeErrorSeen;

  /** Where the slots lie, once it may need a temporary log. */
  private volatile @Nullable BitmapArea logBeside;

  private volatile Superblock superblock;

  private volatile long resumeOffset;

  private final AtomicReference<FailureCause> failureCause =
      new AtomicReference<>(FailureCause.UNKNOWN);

  /** What was sent last to be its superblock: it may have that also if the write failed. */
  private volatile Superblock sent;

  public Member(MemberDevice device, Superblock superblock, BadBlockLog bad) {
    this.device = device;
    this.superblock = superblock;
    this.sent = superblock;
    this.badBlocks = new BadBlocks(bad);
  }

  /** The member that a disk's superblock describes. */
  public static Member of(Candidate candidate, DiskWatch watch) throws ArrayException {
    Superblock own = candidate.superblock();
    // no node went on by a change that had not come to its end
    Superblock stayed = own.isSettled() ? own : own.toBuilder().recoveryOffset(0).build();
    return new Member(watch.guard(candidate.device()), stayed, candidate.badBlocks());
  }

  /** The path or URL under which this node knows the disk. */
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

  /** Notes why this node is about to fail the member. */
  public void failed(FailureCause cause) {
    failureCause.accumulateAndGet(cause, FailureCause::combinedWith);
  }

  /** Returns why the member failed, as far as this node has observed it. */
  public FailureCause failureCause() {
    return failureCause.get();
  }

  /** Whether the member is a local block device that has been unplugged. */
  public boolean isUnplugged() {
    return !device.isRemote()
        && device.trouble().filter(text -> text.endsWith(DeviceException.UNPLUGGED)).isPresent();
  }

  /**
   * Returns the sector up to which an interrupted rebuild had copied the data before the member was
   * re-added. Below it, only dirty chunks need copying. This is not written to the superblock,
   * because Linux md would skip those chunks.
   */
  public long resumeOffset() {
    return resumeOffset;
  }

  public void resumeOffset(long sector) {
    resumeOffset = sector;
  }

  public void clearFailureCause() {
    failureCause.set(FailureCause.UNKNOWN);
  }

  public int devNumber() {
    return superblock.devNumber();
  }

  /** Runs writes of bitmap pages when no others are under way. */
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

  /** Why another node may have failed it, as far as this one knows. */
  public MemberState failedElsewhere() {
    return new MemberState.Faulty(
        device.trouble().orElse("failed on another node; mirrorctl detail says why there"));
  }

  /** Closes the device, when no bitmap page is on its way; does not wait if it was given up. */
  public void close() throws IOException {
    pages.lock();
    try {
      closed = true;
      device.close();
    } finally {
      pages.unlock();
    }
  }

  /** As last read from or written to this disk. */
  public Superblock superblock() {
    return superblock;
  }

  public void superblock(Superblock written) {
    superblock = written;
  }

  /** This is about to be written to the disk. */
  public void sends(Superblock next) {
    sent = next;
  }

  /** Whether what is found on the disk was left there by this array. */
  public boolean isOwn(Superblock found) {
    return found.events() == superblock.events() || found.equals(sent);
  }

  /** Whether what is found on the disk is newer than anything that this array has read or sent. */
  public boolean isBehind(Superblock found) {
    return found.events() > Math.max(superblock.events(), sent.events());
  }

  /** Sectors that it has for data, by the size of its device at this moment. */
  public long measure() throws IOException {
    return device.remeasure() / SectorRange.SECTOR_BYTES - superblock.dataOffset();
  }

  public boolean isWriteMostly() {
    return superblock.isWriteMostly();
  }

  public BadBlocks badBlocks() {
    return badBlocks;
  }

  /** Whether places that it cannot write are logged, instead of it being failed. */
  public boolean logsBadBlocks() {
    return BadBlockPlaces.areOn(superblock);
  }

  /** Read errors seen since assembly. */
  public AtomicInteger readErrors() {
    return readErrors;
  }

  /** A read error was mended; the superblock counts it at its next write. */
  public void readCorrected() {
    correctedReads.incrementAndGet();
  }

  public int takeCorrectedReads() {
    return correctedReads.getAndSet(0);
  }

  /** Whether the range was readable also when the superblock was last written. */
  public boolean isGood(long offset, long length) {
    return !badBlocks.overlapStored(onDevice(offset, length));
  }

  public boolean canRead(long offset, long length) {
    return badBlocks.isEmpty() || !badBlocks.overlap(onDevice(offset, length));
  }

  /** In as many requests as the device's longest needs. */
  public void read(long offset, ByteBuffer into) throws IOException {
    read(offset, into, false);
  }

  /**
   * The same.
   *
   * @param inTime whether the caller can read another member
   * @throws LateException if it can, and this read takes longer than usual
   */
  public void read(long offset, ByteBuffer into, boolean inTime) throws IOException {
    int sector = device.blockSizes().minimum();
    if (((place(offset) | into.remaining()) & (sector - 1)) != 0) {
      readAround(place(offset), into, sector, inTime);
      return;
    }
    int end = into.limit();
    int longest = device.blockSizes().maximum();
    for (long at = place(offset); into.position() < end; at += longest) {
      device.read(at, into.limit(Math.min(end, into.position() + longest)), inTime);
    }
    into.limit(end);
  }

  /** For callers that cut a request to whole sectors before a member with larger ones came in. */
  private void readAround(long start, ByteBuffer into, int sector, boolean inTime)
      throws IOException {
    Pieces.forEach(
        start,
        start + into.remaining(),
        AROUND_BYTES,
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

  /** Throws {@link BadSectors} if all but those was written. */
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

  /** Whether one request to its disk can read or write all of this. */
  public boolean takesWhole(long offset, int length) {
    BlockSizes sizes = device.blockSizes();
    return length > 0
        && length <= sizes.maximum()
        && ((place(offset) | length) & (sizes.minimum() - 1)) == 0;
  }

  /** {@link #write} as a request, of what it {@link #takesWhole}; unless it logs bad blocks. */
  DiskRequest writing(long offset, SentBytes bytes, Set<WriteOption> options) {
    SectorRange range = onDevice(offset, bytes.length());
    return device.writing(place(offset), bytes, options, () -> badBlocks.written(range));
  }

  /** {@link #read(long, ByteBuffer, boolean)} as a request, of what it {@link #takesWhole}. */
  public DiskRequest reading(long offset, ByteBuffer into, boolean inTime) {
    return device.reading(place(offset), into, inTime);
  }

  /** Writes also where its blocks are bad. */
  public void overwrite(long offset, ByteBuffer from, Set<WriteOption> options) throws IOException {
    int end = from.limit();
    int longest = device.blockSizes().maximum();
    for (long at = place(offset); from.position() < end; at += longest) {
      device.write(at, from.limit(Math.min(end, from.position() + longest)), options);
    }
  }

  public void writeZeroes(long offset, long length, Set<WriteOption> options) throws IOException {
    change(
        offset,
        length,
        part -> device.writeZeroes(place(part.startBytes()), part.lengthBytes(), options));
  }

  /** Makes the range read as zeroes, and gives its storage back if the device can do that. */
  public void discard(long offset, long length, Set<WriteOption> options) throws IOException {
    if (!discardsToZeroes()) {
      writeZeroes(offset, length, options);
      return;
    }
    change(
        offset,
        length,
        part -> device.discard(place(part.startBytes()), part.lengthBytes(), options));
  }

  /** Only a member that logs its bad blocks leaves them out. */
  private void change(long offset, long length, PartialWrite.Change change) throws IOException {
    SectorRange range = SectorRange.coveringBytes(offset, length);
    if (logsBadBlocks()) {
      PartialWrite.run(this, range, change, device.env().ticker());
    } else {
      change.on(range);
      badBlocks.written(onDevice(offset, length));
    }
  }

  void sawWriteError() {
    writeErrorSeen = true;
  }

  /**
   * The logged ones of these sectors that a write goes to. If it has just succeeded, they are good.
   */
  public BadBlockLog overwrittenAmong(BadBlockLog sectors) {
    return writeErrorSeen ? BadBlockLog.EMPTY : badAmong(sectors);
  }

  /** Whether its log has these sectors of the array, and room for what is left on both sides. */
  public boolean canUnlog(BadBlockLog good) {
    BadBlockLog rest = badBlocks.log().without(onDevice(good));
    return !rest.equals(badBlocks.log())
        && rest.fits(superblock.bblogShift(), superblock.bblogSize());
  }

  /** Those of these sectors of a clustered array for which it has no good data. */
  public BadBlockLog badAmong(BadBlockLog sectors) {
    return badBlocks.isEmpty() || !logsBadBlocks() ? BadBlockLog.EMPTY : lackedAmong(sectors);
  }

  /**
   * Those of these sectors of the array that its log on disk calls bad, in whole pieces such as
   * reads are cut into.
   */
  public BadBlockLog badPieces(BadBlockLog sectors) {
    return badBlocks
        .onDisk()
        .and(onDevice(sectors))
        .moved(-superblock.dataOffset())
        .inUnitsOf(BadBlocks.PIECE_SECTORS);
  }

  /** Whether its log has room for these sectors of the array. */
  public boolean canLog(BadBlockLog bad) {
    BadBlockLog all = badBlocks.log().with(onDevice(bad));
    return withLog().filter(own -> all.fits(own.bblogShift(), own.bblogSize())).isPresent();
  }

  /**
   * Lets a member of a clustered array have a temporary log from now on, if it needs one.
   *
   * @param bitmap where its slots lie
   * @return whether it has a log, or room for one
   */
  public boolean allowLog(BitmapArea bitmap) {
    logBeside = bitmap;
    return withLog().isPresent();
  }

  private Optional<Superblock> withLog() {
    Superblock own = superblock;
    return BadBlockPlaces.areOn(own)
        ? Optional.of(own)
        : Optional.ofNullable(logBeside)
            .flatMap(bitmap -> BadBlockPlaces.withTemporaryLog(own, bitmap));
  }

  /** Logs sectors of the array with the change that has begun; it {@link #canLog} them. */
  public void log(BadBlockLog bad) {
    superblock = withLog().orElseThrow();
    badBlocks.add(onDevice(bad));
  }

  /** Gives up a temporary log that is empty, with the change that has begun. */
  public void dropUnusedLog(int slots) {
    if (badBlocks.isEmpty() && BadBlockPlaces.isTemporary(superblock, slots)) {
      superblock =
          superblock.toBuilder().without(Feature.BAD_BLOCKS).bblogSize(0).bblogOffset(0).build();
    }
  }

  /**
   * Whether its log is that of an array that is not clustered: such a log lists what the member
   * does not hold, and writes repair that.
   */
  public boolean logsLacks() {
    return superblock.bblogSize() > 0 && !superblock.has(Feature.CLUSTERED);
  }

  /** Whether writes have made good what such a log still calls bad on disk. */
  public boolean isMended() {
    return badBlocks.isOutdated()
        && logsLacks()
        && !badBlocks.toStore(superblock).equals(badBlocks.onDisk());
  }

  /** Those of these sectors of the array that are in its log. */
  public BadBlockLog lackedAmong(BadBlockLog sectors) {
    return badBlocks.log().and(onDevice(sectors)).moved(-superblock.dataOffset());
  }

  /** Whether all of these sectors of the array are in its log. */
  public boolean isKnownToLack(BadBlockLog sectors) {
    return sectors.without(lackedAmong(sectors)).isEmpty();
  }

  /**
   * Logs sectors of the array that no member can read, and that it does not get: the log is on disk
   * with the next superblock.
   *
   * @return false if there is no room for them
   */
  public boolean lacks(BadBlockLog lost) {
    return badBlocks.addIfFits(onDevice(lost), superblock);
  }

  /** Where these sectors of the array are on the device. */
  public BadBlockLog onDevice(BadBlockLog ofArray) {
    return ofArray.moved(superblock.dataOffset());
  }

  /** What is to be said when it cannot give back what it was just given. */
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
    return device.extents(place(offset), length);
  }

  public boolean discardsToZeroes() {
    return device.features().contains(DeviceFeature.DISCARD_ZEROES);
  }

  private long place(long offset) {
    return superblock.dataOffset() * SectorRange.SECTOR_BYTES + offset;
  }

  private SectorRange onDevice(long offset, long length) {
    return SectorRange.coveringBytes(place(offset), length);
  }

  @Override
  public String toString() {
    return disk();
  }

  /**
   * A member could not be flushed: whatever it was flushed for, what it answered before may never
   * become durable, and its next flush may not say so.
   */
  public static final class FailedFlush extends DeviceException {
    private static final long serialVersionUID = 1L;

    FailedFlush(DeviceException cause) {
      super(cause.failure(), cause.getMessage(), cause);
    }
  }
}

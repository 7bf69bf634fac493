package io.mirrorctl.core.array.internal.io;

import io.mirrorctl.core.array.internal.member.AlignedRangeSplitter;
import io.mirrorctl.core.array.internal.member.DiskRequest.LateException;
import io.mirrorctl.core.array.internal.member.MaxMemberSectorSize;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.ParallelMemberIo;
import io.mirrorctl.core.array.internal.membership.MemberIoQuiesceGate;
import io.mirrorctl.core.array.internal.membership.MemberSet;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.bitmap.WriteIntentBitmap;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.ClientLivenessCheck;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.DeviceFeature;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.block.WriteOption;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.atomic.LongAdder;

/**
 * The data path for client requests. A write first waits for earlier overlapping writes and for its
 * bitmap bits to become durable. The write then goes to all receiving members in parallel, and is
 * acknowledged once any member failures have been recorded. A read goes to the member that {@link
 * ReadMemberSelector} selects.
 *
 * <p>Offsets and lengths are in bytes of the array. Reads and writes cover whole sectors of the
 * members, which {@link SectorAlignmentAdapter} ensures.
 */
public final class ArrayIoPath {
  private static final int MAX_EXTENTS = 1024;

  /** The maximum number of bytes that a large zeroing or discard request locks at a time. */
  private static final long PIECE_BYTES = 64L << 20;

  private final MemberSetManager members;
  private final MemberIoQuiesceGate gate;
  private final RangeLock ranges;
  private final MemberWriteDispatcher writes;
  private final ReadRepair repair;
  private final DataIntegrityHook verifier;
  private final ReadMemberSelector readers;
  private final ClientIoResyncHook guard;
  private final ReadDataVerifier misreads;
  private final AllocationMapReader extents;
  private final WriteIntentBitmap bitmap;
  private final MaxMemberSectorSize unit;
  private final BitmapTrackedWrite.Account account;
  private final LongAdder requests = new LongAdder();

  private volatile boolean refusing;

  /**
   * The number of bytes that clients can access, if part of the array is hidden from them; see
   * {@code AtomicWrites}.
   */
  private volatile long clientBytes = Long.MAX_VALUE;

  public ArrayIoPath(
      MemberSetManager members,
      MemberIoQuiesceGate gate,
      RangeLock ranges,
      MemberWriteDispatcher writes,
      WriteIntentBitmap bitmap,
      MaxMemberSectorSize unit,
      BitmapTrackedWrite.Account account,
      ReadMemberSelector readers,
      ReadRepair repair,
      DataIntegrityHook verifier,
      ClientIoResyncHook guard,
      ReadDataVerifier misreads,
      AllocationMapReader extents) {
    this.members = members;
    this.gate = gate;
    this.ranges = ranges;
    this.writes = writes;
    this.bitmap = bitmap;
    this.unit = unit;
    this.account = account;
    this.readers = readers;
    this.repair = repair;
    this.verifier = verifier;
    this.guard = guard;
    this.misreads = misreads;
    this.extents = extents;
  }

  /** Returns the size of the array as clients see it. */
  long sizeBytes() {
    return Math.min(clientBytes, wholeBytes());
  }

  /** Returns the full size of the array. */
  public long wholeBytes() {
    return members.current().sizeSectors() * SectorRange.SECTOR_BYTES;
  }

  /**
   * Limits clients to the given size. While the limit is set, client reads also lock their ranges, so that they never see a partial atomic write.
   */
  public void limitClientSize(long bytes) {
    clientBytes = bytes;
  }

  /** Gives clients access to the whole array again. */
  public void clearClientSizeLimit() {
    clientBytes = Long.MAX_VALUE;
  }

  /** Returns whether reads lock their ranges, as writes do. */
  boolean readsHoldRanges() {
    return clientBytes != Long.MAX_VALUE;
  }

  ReadRepair repair() {
    return repair;
  }

  public DataIntegrityHook verifier() {
    return verifier;
  }

  ClientIoResyncHook guard() {
    return guard;
  }

  ReadDataVerifier misreads() {
    return misreads;
  }

  public long requests() {
    return requests.sum();
  }

  /**
   * Makes all further writes of any kind fail, and returns when the writes in flight have
   * completed.
   */
  public void refuseWrites() throws IOException {
    refusing = true;
    ranges.acquire(new SectorRange(0, Long.MAX_VALUE)).close();
  }

  /**
   * Throws if the array is being stopped. The caller must hold a range lock. If the array starts to
   * stop after this check, the range lock makes it wait for the caller.
   */
  public void checkNotStopping() throws DeviceException {
    if (refusing) {
      throw new DeviceException(IoFailure.CLOSED, "the array is being stopped");
    }
  }

  /** Refuses a request that is not within the array, and counts the request otherwise. */
  public void checkRequest(long offset, long length) throws IOException {
    checkNotInterrupted();
    gate.checkOpen();
    if (!isInside(offset, length)) {
      throw outside(offset, length);
    }
    counted();
  }

  /** Counts a request that has started. */
  void counted() {
    requests.increment();
  }

  boolean isInside(long offset, long length) {
    return offset >= 0 && length >= 0 && offset <= sizeBytes() - length;
  }

  /**
   * Returns the number of failed writes that may have left the members different. A failed write is
   * counted before it releases its range lock.
   */
  long failedWrites() {
    return account.failed().get();
  }

  private static void checkNotInterrupted() throws InterruptedIOException {
    if (Thread.currentThread().isInterrupted()) {
      throw new InterruptedIOException("interrupted before sending a request to the array");
    }
  }

  private DeviceException outside(long offset, long length) {
    return new DeviceException(
        IoFailure.INVALID,
        "%d bytes at offset %d are not inside the array of %d bytes"
            .formatted(length, offset, sizeBytes()));
  }

  public boolean isAligned(long offset, long length) {
    return ((offset | length) & (unit.bytes() - 1)) == 0;
  }

  public long alignDown(long offset) {
    return offset & -unit.bytes();
  }

  public long alignUp(long offset) {
    int bytes = unit.bytes(); // Read the sector size only once, because it may increase.
    return (offset + bytes - 1) & -bytes;
  }

  /**
   * Reads from the members that {@link ReadMemberSelector} selects, falling back to other members
   * on errors, and verifies the data.
   *
   * @param rangeHeld whether the caller already holds the lock for the {@linkplain
   *     DataIntegrityHook#toHold range}
   */
  public void read(long offset, ByteBuffer into, boolean rangeHeld) throws IOException {
    ByteBuffer all = into.duplicate();
    SectorRange range = SectorRange.coveringBytes(offset, into.remaining());
    long failedBefore = failedWrites();
    long stamp = misreads.stamp(range);
    if (!guard.awaitsResync(range)) {
      List<ReadMemberSelector.Part> sources = readParts(offset, into, rangeHeld);
      if (rangeHeld || !mayHaveSeenWrite(range, failedBefore)) {
        misreads.verify(offset, all, rangeHeld, sources, stamp);
        return;
      }
    }
    try (var _ = rangeHeld ? null : ranges.acquire(verifier.toHold(offset, all.remaining()))) {
      var _ = readParts(offset, into.position(all.position()), true);
      guard.reconcile(offset, all);
      verifier.verify(offset, all, true);
    }
  }

  /**
   * Returns whether a read must be repeated under the range lock; see {@link
   * ClientIoResyncHook#mayHaveSeenWrite}.
   */
  boolean mayHaveSeenWrite(SectorRange range, long failedBefore) {
    return guard.mayHaveSeenWrite(range, () -> failedWrites() != failedBefore);
  }

  /**
   * Reads under a range lock, which is released temporarily if a clustered array needs a repair.
   */
  void read(long offset, ByteBuffer into, RangeLock.Hold hold) throws IOException {
    ByteBuffer all = into.duplicate();
    read(offset, into, true);
    if (verifier.verifyHeld(hold, offset, all)) {
      read(offset, all, true);
    }
  }

  /** Reads into a new buffer. The caller must hold the range lock. */
  public ByteBuffer readHeld(long offset, int length) throws IOException {
    ByteBuffer read = ByteBuffer.allocate(length);
    read(offset, read, true);
    return read.flip();
  }

  /** Reads the range, and returns the parts that were read without an error, with their members. */
  private List<ReadMemberSelector.Part> readParts(long offset, ByteBuffer into, boolean rangeHeld)
      throws IOException {
    List<ReadMemberSelector.Part> sources = new ArrayList<>(1);
    long at = offset;
    int end = into.limit();
    boolean raced = false;
    while (into.hasRemaining()) {
      ParallelMemberIo.Failure failure = null;
      ReadMemberSelector.Part part;
      boolean owed = false;
      int start = into.position();
      gate.enter();
      try {
        long failedBefore = failedWrites();
        MemberSet set = members.current();
        part = readers.parts(set, at, into.remaining(), 1, raced).getFirst();
        int from = into.position();
        into.limit(from + (int) part.length());
        try {
          part.leg().member().read(at, into, !raced && readers.hasAlternative(set, part));
          raced = !raced && isRaced(set, part, failedBefore);
          if (raced) {
            into.position(from).limit(end);
            continue;
          }
          owed = members.isUnsettled() && readers.mayBeUndone(set, part);
        } catch (InterruptedIOException e) {
          throw e;
        } catch (LateException e) {
          into.position(from).limit(end);
          continue;
        } catch (IOException e) {
          into.position(from);
          failure = new ParallelMemberIo.Failure(part.leg(), e);
        }
        into.limit(end);
      } finally {
        gate.exit();
      }
      if (failure != null) {
        repair.read(failure, at, slice(into, (int) part.length()), rangeHeld);
        into.position(into.position() + (int) part.length());
      } else if (owed) {
        members.awaitSettled();
        // Read again, because the member change that was just recorded may have rolled back the
        // data.
        into.position(start);
        continue;
      } else {
        sources.add(part);
      }
      at += part.length();
    }
    return sources;
  }

  /**
   * Returns whether a part of a read must be repeated because a write started or failed during the
   * read. No repeat is needed if the data came from the member that would be the source of a
   * resync.
   */
  boolean isRaced(MemberSet set, ReadMemberSelector.Part part, long failedBefore)
      throws IOException {
    if (readers.isSettled(set, part.offset(), part.length()) && failedWrites() == failedBefore) {
      return false;
    }
    ReadMemberSelector.Part unsettled =
        readers.parts(set, part.offset(), part.length(), 1, true).getFirst();
    return unsettled.leg().member() != part.leg().member() || unsettled.length() < part.length();
  }

  private static ByteBuffer slice(ByteBuffer buffer, int length) {
    return buffer.slice(buffer.position(), length);
  }

  /**
   * Removes sectors from the on-disk bad-block logs after they have been rewritten, so that the new
   * data stays readable after a power failure. While any chunk still has to be copied, the on-disk
   * logs are left unchanged, because readers and the resync rely on them.
   */
  private void recordRepairedSectors() throws IOException {
    if (members.current().hasRepairedSectors() && bitmap.neededChunks() == 0) {
      members.recordRepairedSectors();
    }
  }

  /**
   * Returns the extents of a range. For each part of the range, this method queries the member that
   * would serve a read of that part.
   */
  List<BlockDevice.Extent> extents(long offset, long length) throws IOException {
    List<BlockDevice.Extent> all = new ArrayList<>();
    List<ReadMemberSelector.Part> parts;
    try {
      parts = readers.parts(members.current(), offset, length, MAX_EXTENTS, false);
    } catch (DeviceException e) {
      if (e.failure() != IoFailure.MEDIUM) {
        throw e;
      }
      return List.of(new BlockDevice.Extent(length, false, false)); // A read will report the error.
    }
    for (ReadMemberSelector.Part part : parts) {
      all.addAll(extents.of(part));
      long covered = all.stream().mapToLong(BlockDevice.Extent::length).sum();
      if (covered < part.offset() + part.length() - offset || all.size() > MAX_EXTENTS) {
        break;
      }
    }
    return all;
  }

  /**
   * Writes under the range lock.
   *
   * @return false, without writing, if the request no longer covers whole sectors
   */
  boolean write(long offset, ByteBuffer from, Set<WriteOption> durability) throws IOException {
    try (var _ = ranges.acquire(SectorRange.coveringBytes(offset, from.remaining()))) {
      if (!isAligned(offset, from.remaining())) {
        return false;
      }
      writeHeld(offset, from, durability);
    }
    from.position(from.limit());
    return true;
  }

  /** Writes the data. The caller must already hold the range lock. */
  void writeHeld(long offset, ByteBuffer from, Set<WriteOption> durability) throws IOException {
    boolean durable = durability.contains(WriteOption.DURABLE);
    var write = new ParallelMemberIo.Write(offset, from, durable);
    try {
      change(offset, from.remaining(), durability, verifier.writing(write), write);
    } finally {
      write.bytes().unpin();
    }
  }

  /**
   * Writes data durably as part of an operation that has already started. The data may lie anywhere
   * in the array. The write completes even if the client disconnects or the array is being stopped.
   * The caller must hold the range lock.
   */
  public void continueWrite(long offset, ByteBuffer from) throws IOException {
    continueWrite(offset, from, true);
  }

  /**
   * Writes data for an operation that has already started, and makes the data durable if requested.
   * The caller must hold the range lock.
   */
  void continueWrite(long offset, ByteBuffer from, boolean durable) throws IOException {
    SectorRange range = insideArray(offset, from.remaining(), wholeBytes());
    var write = new ParallelMemberIo.Write(offset, from, durable);
    try {
      change(range, MirroredWriteOperation.Durable.of(durable), verifier.writing(write), write);
    } finally {
      write.bytes().unpin();
    }
  }

  /**
   * Writes zeroes from the start offset to the end offset, both of which are aligned to the blocks
   * of every member.
   */
  void writeZeroes(long start, long end, Set<WriteOption> options) throws IOException {
    zero(start, end, options, Member::writeZeroes);
  }

  /** Discards the range from the start offset to the end offset, which then reads as zeroes. */
  void discard(long start, long end, Set<WriteOption> durability) throws IOException {
    zero(start, end, durability, Member::discard);
  }

  void flush() throws IOException {
    checkNotInterrupted();
    writes.flush();
    bitmap.flushed();
    recordRepairedSectors();
  }

  /**
   * Returns how often acknowledged writes may have been lost; see {@link
   * MemberWriteDispatcher#losses}.
   */
  long losses() {
    return writes.losses();
  }

  boolean everyMemberHas(DeviceFeature feature) {
    return members.current().receiving().stream()
        .allMatch(leg -> leg.member().device().features().contains(feature));
  }

  private interface Zeroing {
    void on(Member member, long offset, long length, Set<WriteOption> options) throws IOException;
  }

  private void zero(long start, long end, Set<WriteOption> options, Zeroing how)
      throws IOException {
    AlignedRangeSplitter.forEach(
        start,
        end,
        PIECE_BYTES,
        (at, piece) -> {
          SectorRange range = SectorRange.coveringBytes(at, piece);
          try (var _ = ranges.acquire(range)) {
            Runnable note = verifier.zeroing(range);
            change(at, piece, options, note, leg -> how.on(leg.member(), at, piece, options));
          }
        });
  }

  /** Applies a modifying operation to the members. The caller must hold the range lock. */
  private void change(
      long offset,
      long length,
      Set<WriteOption> options,
      Runnable note,
      ParallelMemberIo.LegOperation operation)
      throws IOException {
    checkNotStopping();
    change(
        insideArray(offset, length, sizeBytes()),
        MirroredWriteOperation.Durable.of(options.contains(WriteOption.DURABLE)),
        note,
        operation);
  }

  private void change(
      SectorRange range,
      MirroredWriteOperation.Durable durable,
      Runnable note,
      ParallelMemberIo.LegOperation operation)
      throws IOException {
    BitmapTrackedWrite write = BitmapTrackedWrite.start(range, note, bitmap, account);
    try {
      ClientLivenessCheck.check();
      writes
          .write(write.range(), durable, () -> write.end(false), operation)
          .runUntilAcknowledgeable();
      recordRepairedSectors();
      write.done();
    } catch (ClientLivenessCheck.ExpiredException e) {
      write.end(true);
      throw e;
    } catch (InterruptedIOException e) {
      throw e;
    } catch (IOException e) {
      write.failed(e);
      throw e;
    } finally {
      write.end(false);
    }
  }

  /**
   * Prepares a write for registration with the bitmap. Returns empty if the write must not start.
   * The caller must hold the range lock.
   */
  Optional<BitmapTrackedWrite> toCount(ParallelMemberIo.Write write) {
    long offset = write.offset();
    int length = write.bytes().length();
    try {
      return refusing || !isAligned(offset, length)
          ? Optional.empty()
          : Optional.of(
              new BitmapTrackedWrite(
                  insideArray(offset, length, sizeBytes()),
                  verifier.writing(write),
                  bitmap,
                  account));
    } catch (DeviceException e) {
      return Optional.empty(); // The blocking write path reports the same error.
    }
  }

  /**
   * Returns the sectors of the given range that lie inside the array. The range may extend past the
   * end of the array only as far as needed to fill the members' last sector. The range is checked
   * again here, because the array may have shrunk since the request arrived.
   *
   * @param end the end of the array as the caller sees it
   */
  private SectorRange insideArray(long offset, long length, long end) throws DeviceException {
    SectorRange range = SectorRange.coveringBytes(offset, length);
    if (range.startBytes() >= end || alignUp(end) < offset + length) {
      throw outside(offset, length);
    }
    return new SectorRange(range.start(), Math.min(range.end(), end / SectorRange.SECTOR_BYTES));
  }
}

package io.mirrorctl.core.array.internal.io;

import io.mirrorctl.core.array.internal.member.AlignedRangeSplitter;
import io.mirrorctl.core.array.internal.member.DiskRequest.SlowReadException;
import io.mirrorctl.core.array.internal.member.MaxMemberSectorSize;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.ParallelMemberIo;
import io.mirrorctl.core.array.internal.membership.MemberIoQuiesceGate;
import io.mirrorctl.core.array.internal.membership.MemberSet;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.bitmap.WriteIntentBitmap;
import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.ClientLivenessCheck;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.DeviceFeature;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.format.BadBlockLog;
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
 * bitmap bits to become durable. The write then goes to all writable members in parallel, and is
 * acknowledged once any member failures have been recorded. A read goes to the member that {@link
 * ReadMemberSelector} selects.
 *
 * <p>Offsets and lengths are in bytes, and offsets are relative to the start of the array. {@link
 * SectorAlignmentAdapter} ensures that reads and writes cover whole sectors of the members.
 */
public final class ArrayIoPath {
  private static final int MAX_EXTENTS = 1024;

  /** A hole of at least this size is worth a query to every member. */
  private static final long LARGE_HOLE_BYTES = 16L * ReadBalancingStrategy.UNIT_BYTES;

  /** The maximum number of bytes that a large zeroing or discard request locks at a time. */
  private static final long PIECE_BYTES = 64L << 20;

  /** The size of the steps in which such a request crosses another node's resync window. */
  private static final long CROSSING_BYTES = 4L << 20;

  private final MemberSetManager members;
  private final MemberIoQuiesceGate gate;
  private final RangeLock rangeLock;
  private final MemberWriteDispatcher writes;
  private final ReadRepair repair;
  private final DataIntegrityHook integrityHook;
  private final ReadIntegrityHook readIntegrity;
  private final ReadMemberSelector readSelector;
  private final LocalMemberReader localReader;
  private final ClientIoResyncHook resyncHook;
  private final ReadDataVerifier readVerifier;
  private final AllocationMapReader extents;
  private final WriteIntentBitmap bitmap;
  private final MaxMemberSectorSize maxSectorSize;
  private final BitmapTrackedWrite.SharedState writeState;
  private final LongAdder requestCount = new LongAdder();

  private volatile boolean stopping;

  /**
   * The number of bytes that clients can access, or {@code Long.MAX_VALUE} if no part of the array
   * is hidden from them; see {@code AtomicWrites}.
   */
  private volatile long clientSizeLimit = Long.MAX_VALUE;

  public ArrayIoPath(
      MemberSetManager members,
      MemberIoQuiesceGate gate,
      RangeLock rangeLock,
      MemberWriteDispatcher writes,
      WriteIntentBitmap bitmap,
      MaxMemberSectorSize maxSectorSize,
      BitmapTrackedWrite.SharedState writeState,
      ReadMemberSelector readSelector,
      LocalMemberReader localReader,
      ReadRepair repair,
      DataIntegrityHook integrityHook,
      ReadIntegrityHook readIntegrity,
      ClientIoResyncHook resyncHook,
      ReadDataVerifier readVerifier,
      AllocationMapReader extents) {
    this.members = members;
    this.gate = gate;
    this.rangeLock = rangeLock;
    this.writes = writes;
    this.bitmap = bitmap;
    this.maxSectorSize = maxSectorSize;
    this.writeState = writeState;
    this.readSelector = readSelector;
    this.localReader = localReader;
    this.repair = repair;
    this.integrityHook = integrityHook;
    this.readIntegrity = readIntegrity;
    this.resyncHook = resyncHook;
    this.readVerifier = readVerifier;
    this.extents = extents;
  }

  /** Returns the size of the array as clients see it. */
  long sizeBytes() {
    return Math.min(clientSizeLimit, fullSizeBytes());
  }

  /** Returns the full size of the array. */
  public long fullSizeBytes() {
    return members.current().sizeSectors() * SectorRange.SECTOR_BYTES;
  }

  /**
   * Limits clients to the given size. While the limit is set, client reads lock their ranges as
   * writes do, so that they never see a partial atomic write.
   */
  public void limitClientSize(long bytes) {
    clientSizeLimit = bytes;
  }

  /** Gives clients access to the whole array again. */
  public void clearClientSizeLimit() {
    clientSizeLimit = Long.MAX_VALUE;
  }

  /** Returns whether reads lock their ranges, as writes do. */
  boolean readsLockRanges() {
    return clientSizeLimit != Long.MAX_VALUE;
  }

  LocalMemberReader localReader() {
    return localReader;
  }

  ReadRepair repair() {
    return repair;
  }

  DataIntegrityHook integrityHook() {
    return integrityHook;
  }

  public ReadIntegrityHook readIntegrity() {
    return readIntegrity;
  }

  ClientIoResyncHook resyncHook() {
    return resyncHook;
  }

  ReadDataVerifier readVerifier() {
    return readVerifier;
  }

  public long requestCount() {
    return requestCount.sum();
  }

  /**
   * Makes all further writes of any kind fail, and returns when the writes in flight have
   * completed.
   */
  public void refuseWrites() throws IOException {
    stopping = true;
    rangeLock.acquire(new SectorRange(0, Long.MAX_VALUE)).close();
  }

  /**
   * Throws if the array is being stopped. The caller must hold a range lock. A shutdown that begins
   * after this check waits for the caller to release the range lock.
   */
  public void checkNotStopping() throws DeviceException {
    if (stopping) {
      throw new DeviceException(IoFailure.CLOSED, "the array is being stopped");
    }
  }

  /** Counts a request, or throws an exception if the request does not lie within the array. */
  public void checkRequest(long offset, long length) throws IOException {
    checkNotInterrupted();
    gate.checkOpen();
    if (!isInBounds(offset, length)) {
      throw outOfBoundsError(offset, length);
    }
    countRequest();
  }

  /** Counts a request that has started. */
  void countRequest() {
    requestCount.increment();
  }

  boolean isInBounds(long offset, long length) {
    return offset >= 0 && length >= 0 && offset <= sizeBytes() - length;
  }

  /**
   * Returns the number of failed writes that may have left the members different. A failed write is
   * counted before it releases its range lock.
   */
  long failedWrites() {
    return writeState.failedWrites().get();
  }

  private static void checkNotInterrupted() throws InterruptedIOException {
    if (Thread.currentThread().isInterrupted()) {
      throw new InterruptedIOException("interrupted before sending a request to the array");
    }
  }

  private DeviceException outOfBoundsError(long offset, long length) {
    return new DeviceException(
        IoFailure.INVALID,
        "%d bytes at offset %d are not inside the array of %d bytes"
            .formatted(length, offset, sizeBytes()));
  }

  public boolean isAligned(long offset, long length) {
    return ((offset | length) & (maxSectorSize.bytes() - 1)) == 0;
  }

  public long alignDown(long offset) {
    return offset & -maxSectorSize.bytes();
  }

  public long alignUp(long offset) {
    int bytes = maxSectorSize.bytes(); // Read the sector size only once, because it may increase.
    return (offset + bytes - 1) & -bytes;
  }

  /**
   * Reads data through the {@link LocalMemberReader} or from the members that {@link
   * ReadMemberSelector} selects, and verifies it. After a read error, this method falls back to
   * other members.
   *
   * @param rangeHeld whether the caller already holds the lock for the {@linkplain
   *     ReadIntegrityHook#rangeToLock range}
   * @throws DamagedDataException if the range has damaged sectors
   */
  public void read(long offset, ByteBuffer into, boolean rangeHeld) throws IOException {
    readWidened(offset, into, (at, blocks) -> readVerified(at, blocks, rangeHeld));
  }

  /** A read that returns the damaged sectors that it has met. */
  private interface VerifiedRead {
    BadBlockLog run(long offset, ByteBuffer into) throws IOException;
  }

  private void readWidened(long offset, ByteBuffer into, VerifiedRead read) throws IOException {
    int length = into.remaining();
    SectorRange widened = readIntegrity.widen(offset, length).orElse(null);
    if (widened == null) {
      DamagedDataException.check(read.run(offset, into), offset, length);
      return;
    }
    ByteBuffer blocks = AlignedBuffers.shared().acquire((int) widened.lengthBytes());
    try {
      DamagedDataException.check(
          read.run(widened.startBytes(), blocks.duplicate()), offset, length);
      into.put(blocks.slice((int) (offset - widened.startBytes()), length));
    } finally {
      AlignedBuffers.shared().release(blocks);
    }
  }

  /** Fills the buffer, verifies its whole blocks, and returns the damaged sectors. */
  BadBlockLog readVerified(long offset, ByteBuffer into, boolean rangeHeld) throws IOException {
    if (localReader.read(offset, into, rangeHeld)) {
      return BadBlockLog.EMPTY;
    }
    ByteBuffer all = into.duplicate();
    SectorRange range = SectorRange.coveringBytes(offset, into.remaining());
    long failedBefore = failedWrites();
    long stamp = readVerifier.stamp(range);
    if (!resyncHook.awaitsResync(range)) {
      List<ReadMemberSelector.Part> sources = readParts(offset, into, rangeHeld);
      if (rangeHeld || !mayHaveSeenWrite(range, failedBefore)) {
        return readVerifier.verify(offset, all, rangeHeld, sources, stamp);
      }
    }
    try (var _ =
        rangeHeld ? null : rangeLock.acquire(readIntegrity.rangeToLock(offset, all.remaining()))) {
      var _ = readParts(offset, into.position(all.position()), true);
      resyncHook.reconcile(offset, all);
      return readIntegrity.verify(offset, all, true);
    }
  }

  /**
   * Returns whether a read must be repeated under the range lock; see {@link
   * ClientIoResyncHook#mayHaveSeenWrite}.
   */
  boolean mayHaveSeenWrite(SectorRange range, long failedBefore) {
    return resyncHook.mayHaveSeenWrite(range, () -> failedWrites() != failedBefore);
  }

  /**
   * Reads while the caller holds the range lock. On a clustered array, the lock is released
   * temporarily if the data needs a repair.
   */
  void read(long offset, ByteBuffer into, RangeLock.Hold hold) throws IOException {
    readWidened(
        offset,
        into,
        (at, blocks) -> {
          ByteBuffer all = blocks.duplicate();
          return verifyLocked(hold, at, all, readVerified(at, blocks, true));
        });
  }

  /**
   * Completes the verification of data that was read under the range lock.
   *
   * @param damaged the damaged sectors that the read has met
   */
  BadBlockLog verifyLocked(RangeLock.Hold hold, long offset, ByteBuffer data, BadBlockLog damaged)
      throws IOException {
    return readIntegrity.verifyLocked(
        hold,
        offset,
        data,
        damaged,
        () -> {
          var _ = readVerified(offset, data.duplicate(), true);
        });
  }

  /**
   * Reads into a new buffer, even from damaged sectors, so the result must not reach a client. The
   * caller must hold the range lock.
   */
  public ByteBuffer readLocked(long offset, int length) throws IOException {
    ByteBuffer read = ByteBuffer.allocate(length);
    var _ = readVerified(offset, read, true);
    return read.flip();
  }

  /**
   * Reads the range, and returns which member served each part. Parts that had a read error are
   * omitted from the result.
   */
  private List<ReadMemberSelector.Part> readParts(long offset, ByteBuffer into, boolean rangeHeld)
      throws IOException {
    List<ReadMemberSelector.Part> sources = new ArrayList<>(1);
    long at = offset;
    int end = into.limit();
    boolean raced = false;
    while (into.hasRemaining()) {
      ParallelMemberIo.Failure failure = null;
      ReadMemberSelector.Part part;
      boolean mayBeRolledBack = false;
      int start = into.position();
      gate.enter();
      try {
        long failedBefore = failedWrites();
        MemberSet set = members.current();
        part = readSelector.splitByMember(set, at, into.remaining(), 1, raced).getFirst();
        int from = into.position();
        into.limit(from + (int) part.length());
        try {
          part.leg().member().read(at, into, !raced && readSelector.hasAlternative(set, part));
          raced = !raced && racedWithWrite(set, part, failedBefore);
          if (raced) {
            into.position(from).limit(end);
            continue;
          }
          mayBeRolledBack = members.hasPendingFailures() && readSelector.mayBeRolledBack(set, part);
        } catch (InterruptedIOException e) {
          throw e;
        } catch (SlowReadException e) {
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
      } else if (mayBeRolledBack) {
        members.awaitFailuresRecorded();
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
   * Returns whether the given part of a read must be repeated because a write started or failed
   * during the read. Data that came from the member that a resync would use as its source need not
   * be read again, because the resync would preserve that data.
   */
  boolean racedWithWrite(MemberSet set, ReadMemberSelector.Part part, long failedBefore)
      throws IOException {
    if (readSelector.areCopiesIdentical(set, part.offset(), part.length())
        && failedWrites() == failedBefore) {
      return false;
    }
    ReadMemberSelector.Part unsettled =
        readSelector.splitByMember(set, part.offset(), part.length(), 1, true).getFirst();
    return unsettled.leg().member() != part.leg().member() || unsettled.length() < part.length();
  }

  private static ByteBuffer slice(ByteBuffer buffer, int length) {
    return buffer.slice(buffer.position(), length);
  }

  /**
   * Removes rewritten sectors from the on-disk bad-block logs, so that the new data stays readable
   * after a power failure. While any chunk still has to be copied, the on-disk logs are left
   * unchanged, because readers and the resync rely on them.
   */
  private void recordRepairedSectors() throws IOException {
    if (members.current().hasRepairedSectors() && bitmap.neededChunks() == 0) {
      members.recordRepairedSectors();
    }
  }

  /** Returns the extents of a range. A large hole at its start takes one query for each member. */
  List<BlockDevice.Extent> extents(long offset, long length) throws IOException {
    if (length >= LARGE_HOLE_BYTES) {
      long hole = extents.commonHoleBytes(offset, length);
      if (hole >= LARGE_HOLE_BYTES) {
        return List.of(new BlockDevice.Extent(alignDown(hole), true, true));
      }
    }
    return extentsByMember(offset, length);
  }

  /** For each part of the range, queries the member that would serve a read of that part. */
  private List<BlockDevice.Extent> extentsByMember(long offset, long length) throws IOException {
    List<BlockDevice.Extent> all = new ArrayList<>();
    List<ReadMemberSelector.Part> parts;
    try {
      parts = readSelector.splitByMember(members.current(), offset, length, MAX_EXTENTS, false);
    } catch (DeviceException e) {
      if (e.failure() != IoFailure.MEDIUM) {
        throw e;
      }
      return List.of(new BlockDevice.Extent(length, false, false)); // A read will report the error.
    }
    long covered = 0;
    for (ReadMemberSelector.Part part : parts) {
      for (BlockDevice.Extent extent : extents.readExtents(part)) {
        all.add(extent);
        covered += extent.length();
      }
      if (covered < part.offset() + part.length() - offset || all.size() > MAX_EXTENTS) {
        break;
      }
    }
    return List.copyOf(all);
  }

  /**
   * Writes under the range lock.
   *
   * @return false, without writing, if the request no longer covers whole sectors
   */
  boolean write(long offset, ByteBuffer from, Set<WriteOption> durability) throws IOException {
    try (var _ = rangeLock.acquire(SectorRange.coveringBytes(offset, from.remaining()))) {
      if (!isAligned(offset, from.remaining())) {
        return false;
      }
      writeLocked(offset, from, durability);
    }
    from.position(from.limit());
    return true;
  }

  /** See {@link DataIntegrityHook#afterWrite}. */
  public void afterWrite(long offset, long length) throws IOException {
    if (length > 0) {
      integrityHook.afterWrite(SectorRange.coveringBytes(offset, length));
    }
  }

  /** Writes the data. The caller must already hold the range lock. */
  void writeLocked(long offset, ByteBuffer from, Set<WriteOption> durability) throws IOException {
    boolean durable = durability.contains(WriteOption.DURABLE);
    var write = new ParallelMemberIo.Write(offset, from, durable);
    try {
      applyWrite(offset, from.remaining(), durability, integrityHook.beforeWrite(write), write);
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
    SectorRange range = checkedRange(offset, from.remaining(), fullSizeBytes());
    var write = new ParallelMemberIo.Write(offset, from, durable);
    try {
      applyWrite(
          range,
          MirroredWriteOperation.Durability.of(durable),
          integrityHook.beforeWrite(write),
          write);
    } finally {
      write.bytes().unpin();
    }
  }

  /**
   * Writes zeroes from the start offset to the end offset. Both offsets are aligned to the block
   * size of every member.
   */
  void writeZeroes(long start, long end, Set<WriteOption> options) throws IOException {
    zero(start, end, options, Member::writeZeroes);
  }

  /** Discards the range from the start offset to the end offset. The range then reads as zeroes. */
  void discard(long start, long end, Set<WriteOption> durability) throws IOException {
    zero(start, end, durability, Member::discard);
  }

  public void flush() throws IOException {
    checkNotInterrupted();
    writes.flush();
    bitmap.onFlushCompleted();
    recordRepairedSectors();
  }

  /**
   * Returns the number of times that acknowledged writes may have been lost; see {@link
   * MemberWriteDispatcher#losses}.
   */
  long losses() {
    return writes.losses();
  }

  boolean everyMemberHas(DeviceFeature feature) {
    return members.current().writable().stream()
        .allMatch(leg -> leg.member().device().features().contains(feature));
  }

  private interface ZeroOperation {
    void apply(Member member, long offset, long length, Set<WriteOption> options)
        throws IOException;
  }

  private void zero(long start, long end, Set<WriteOption> options, ZeroOperation operation)
      throws IOException {
    AlignedRangeSplitter.forEach(
        start,
        end,
        PIECE_BYTES,
        (at, piece) -> {
          if (!writes.isSuspended(SectorRange.coveringBytes(at, piece))) {
            zeroPiece(at, piece, options, operation);
            return;
          }
          // Resync windows move upwards. The whole piece would wait until they have passed its end,
          // and so would every following piece. Going downwards meets them only once.
          for (long to = at + piece; to > at; ) {
            long from = Math.max(at, (to - 1) / CROSSING_BYTES * CROSSING_BYTES);
            zeroPiece(from, to - from, options, operation);
            to = from;
          }
        });
  }

  private void zeroPiece(long at, long length, Set<WriteOption> options, ZeroOperation operation)
      throws IOException {
    SectorRange range = SectorRange.coveringBytes(at, length);
    try (var _ = rangeLock.acquire(range)) {
      Runnable recordChecksums = integrityHook.beforeZeroing(range);
      applyWrite(
          at,
          length,
          options,
          recordChecksums,
          leg -> operation.apply(leg.member(), at, length, options));
    }
  }

  /** Executes a data-modifying operation on the members. The caller must hold the range lock. */
  private void applyWrite(
      long offset,
      long length,
      Set<WriteOption> options,
      Runnable recordChecksums,
      ParallelMemberIo.LegOperation operation)
      throws IOException {
    checkNotStopping();
    applyWrite(
        checkedRange(offset, length, sizeBytes()),
        MirroredWriteOperation.Durability.of(options.contains(WriteOption.DURABLE)),
        recordChecksums,
        operation);
  }

  private void applyWrite(
      SectorRange range,
      MirroredWriteOperation.Durability durable,
      Runnable recordChecksums,
      ParallelMemberIo.LegOperation operation)
      throws IOException {
    BitmapTrackedWrite write = BitmapTrackedWrite.start(range, recordChecksums, bitmap, writeState);
    try {
      writes.newWrite(write.range(), durable, () -> write.end(false), operation).runForClient();
      recordRepairedSectors();
      write.complete();
    } catch (ClientLivenessCheck.ExpiredException e) {
      write.end(true);
      throw e;
    } catch (InterruptedIOException e) {
      throw e;
    } catch (IOException e) {
      write.fail(e);
      throw e;
    } finally {
      write.end(false);
    }
  }

  /**
   * Prepares a write for registration with the bitmap. Returns empty if the write must not start.
   * The caller must hold the range lock.
   */
  Optional<BitmapTrackedWrite> prepareTrackedWrite(ParallelMemberIo.Write write) {
    long offset = write.offset();
    int length = write.bytes().length();
    try {
      return stopping || !isAligned(offset, length)
          ? Optional.empty()
          : Optional.of(
              new BitmapTrackedWrite(
                  checkedRange(offset, length, sizeBytes()),
                  integrityHook.beforeWrite(write),
                  bitmap,
                  writeState));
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
  private SectorRange checkedRange(long offset, long length, long end) throws DeviceException {
    SectorRange range = SectorRange.coveringBytes(offset, length);
    if (range.startBytes() >= end || alignUp(end) < offset + length) {
      throw outOfBoundsError(offset, length);
    }
    return new SectorRange(range.start(), Math.min(range.end(), end / SectorRange.SECTOR_BYTES));
  }
}

package io.mirrorctl.core.array.internal.io;

import io.mirrorctl.core.array.internal.member.DiskRequest;
import io.mirrorctl.core.array.internal.member.DiskRequest.SlowReadException;
import io.mirrorctl.core.array.internal.member.DiskWatchdog;
import io.mirrorctl.core.array.internal.member.IoTask;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.array.internal.member.ParallelMemberIo;
import io.mirrorctl.core.array.internal.membership.MemberIoQuiesceGate;
import io.mirrorctl.core.array.internal.membership.MemberSet;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.bitmap.WriteAwaitingBitmap;
import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.ClientLivenessCheck;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.block.Transfer;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BadBlockLog;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.Optional;
import org.jspecify.annotations.Nullable;

/**
 * The asynchronous path for client requests. Many requests can be started with a single {@link
 * Batch#submit}, and no thread blocks while they are in flight. Asynchronous requests follow the
 * same rules as the blocking requests in {@link ArrayIoPath}. An asynchronous request is allowed to
 * wait only for its bitmap bits to become durable. If a request would have to wait for anything
 * else, this class declines to start it. A failed request is handed over to {@link ArrayIoPath},
 * and keeps its range lock and its bitmap bits.
 *
 * <p>Offsets and lengths are in bytes, and are aligned to whole sectors of the members. Offsets are
 * relative to the start of the array.
 */
public final class AsyncArrayIoPath {
  /**
   * The maximum number of I/O threads. When the limit is reached, this class starts no more
   * asynchronous requests. Additional requests then run on the threads of the NBD or iSCSI server,
   * which has its own thread limit.
   */
  static final int MAX_THREADS = 256;

  private final MemberSetManager members;
  private final RangeLock rangeLock;
  private final MemberWriteDispatcher writes;
  private final DiskWatchdog watchdog;
  private final ArrayIoPath ioPath;
  private final MemberIoQuiesceGate gate;
  private final ReadRepair repair;
  private final ReadMemberSelector readSelector;
  private final Env env;

  public AsyncArrayIoPath(
      MemberSetManager members,
      MemberIoQuiesceGate gate,
      RangeLock rangeLock,
      MemberWriteDispatcher writes,
      DiskWatchdog watchdog,
      Env env,
      ArrayIoPath ioPath,
      ReadMemberSelector readSelector) {
    this.members = members;
    this.rangeLock = rangeLock;
    this.writes = writes;
    this.watchdog = watchdog;
    this.ioPath = ioPath;
    this.gate = gate;
    this.repair = ioPath.repair();
    this.readSelector = readSelector;
    this.env = env;
  }

  /** Starts a request as described in {@link io.mirrorctl.core.block.BlockDevice#start}. */
  boolean start(Batch batch, long offset, ByteBuffer buffer, Transfer transfer) {
    int length = buffer.remaining();
    if (length == 0 || !ioPath.isAligned(offset, length) || !ioPath.isInBounds(offset, length)) {
      return false;
    }
    if (watchdog.busyThreads().get() >= MAX_THREADS) {
      return false;
    }
    if (transfer.isWrite() && ioPath.readIntegrity().mayHavePartialBlocks(offset, length)) {
      return false;
    }
    boolean started =
        transfer.isWrite()
            ? write(batch, offset, buffer, transfer)
            : read(batch, offset, buffer, transfer);
    if (started) {
      ioPath.countRequest();
    }
    return started;
  }

  private boolean write(Batch batch, long offset, ByteBuffer from, Transfer transfer) {
    Optional<RangeLock.Hold> rangeHold =
        rangeLock.tryAcquire(SectorRange.coveringBytes(offset, from.remaining()));
    if (rangeHold.isEmpty()) {
      return false;
    }
    var write = new ParallelMemberIo.Write(offset, from, transfer.isDurable());
    boolean started = false;
    try {
      Optional<BitmapTrackedWrite> tracked = ioPath.prepareTrackedWrite(write);
      started =
          tracked.isPresent()
              && new Write(rangeHold.get(), tracked.get(), write, transfer).start(batch);
    } finally {
      if (!started) {
        write.bytes().unpin();
        rangeHold.get().close();
      }
    }
    return started;
  }

  /** A write in flight, together with the resources that it holds. */
  private final class Write
      implements MirroredWriteOperation.CompletionCallback, WriteAwaitingBitmap {
    private final RangeLock.Hold rangeHold;
    private final BitmapTrackedWrite tracked;
    private final ParallelMemberIo.Write write;
    private final Transfer transfer;

    private Write(
        RangeLock.Hold rangeHold,
        BitmapTrackedWrite tracked,
        ParallelMemberIo.Write write,
        Transfer transfer) {
      this.rangeHold = rangeHold;
      this.tracked = tracked;
      this.write = write;
      this.transfer = transfer;
    }

    /**
     * Starts the write. If the write's bitmap bits are not durable yet, this method first requests
     * that they be made durable. Returns false if the write must wait for anything other than the
     * bitmap.
     */
    private boolean start(Batch batch) {
      return tracked.tryStart() ? startOnMembers(batch) : tracked.startFirstWrite(batch, this);
    }

    private boolean startOnMembers(Batch batch) {
      boolean started = false;
      try {
        started = transfer.mayBegin() && newMirroredWrite().start(batch, this);
      } finally {
        if (!started) {
          tracked.end(true);
        }
      }
      return started;
    }

    private MirroredWriteOperation newMirroredWrite() {
      return writes.newWrite(
          tracked.range(),
          MirroredWriteOperation.Durability.of(transfer.isDurable()),
          () -> tracked.end(false),
          write);
    }

    @Override
    public void onMarked(Batch batch) {
      boolean started = false;
      try {
        started = startOnMembers(batch);
      } finally {
        if (!started) {
          env.ioWhenPossible(this::continueBlocking);
        }
      }
    }

    @Override
    public void onMarkFailed() {
      tracked.end(true);
      env.ioWhenPossible(this::continueBlocking);
    }

    /**
     * Continues the write on a thread that may block. The range stays locked from the start of the
     * write until it completes.
     */
    private void continueBlocking() {
      write.bytes().unpin();
      Transfer.Outcome outcome = Transfer.Outcome.UNFINISHED;
      try {
        if (transfer.mayBegin()) {
          outcome =
              new ClientLivenessCheck(transfer::mayBegin)
                  .run(() -> {
                    ioPath.continueWrite(
                        write.offset(), write.bytes().source(), transfer.isDurable());
                    return Transfer.Outcome.DONE;
                  });
        }
      } catch (ClientLivenessCheck.ExpiredException e) {
        outcome = Transfer.Outcome.UNFINISHED;
      } catch (IOException e) {
        outcome = failure(e);
      } catch (RuntimeException | Error e) { // The writer must always receive a completion.
        outcome = failure(new IOException("internal error: " + e, e));
      }
      rangeHold.close();
      end(outcome);
    }

    /** Reports the outcome. The range must have been released. */
    private void end(Transfer.Outcome outcome) {
      if (outcome.equals(Transfer.Outcome.DONE)
          && ioPath.integrityHook().needsIoAfterWrite(tracked.range())) {
        env.ioWhenPossible(() ->
            transfer.ended(attempt(() -> ioPath.integrityHook().afterWrite(tracked.range()))));
      } else {
        transfer.ended(outcome);
      }
    }

    @Override
    public void onSuccess() {
      try {
        tracked.complete();
      } finally {
        rangeHold.close();
        write.bytes().unpin();
        end(Transfer.Outcome.DONE);
      }
    }

    @Override
    public void onFailure(IOException cause) {
      tracked.fail(cause);
      rangeHold.close();
      write.bytes().unpin();
      transfer.ended(failure(cause));
    }
  }

  private static Transfer.Outcome attempt(IoTask task) {
    try {
      task.run();
      return Transfer.Outcome.DONE;
    } catch (IOException e) {
      return failure(e);
    } catch (RuntimeException | Error e) { // The client must always receive a completion.
      return failure(new IOException("internal error: " + e, e));
    }
  }

  private static Transfer.Outcome failure(IOException cause) {
    return new Transfer.Failed(
        cause instanceof DeviceException e
            ? e
            : new DeviceException(IoFailure.OTHER, cause.getMessage(), cause));
  }

  private boolean read(Batch batch, long offset, ByteBuffer into, Transfer transfer) {
    if (into.isReadOnly() || ioPath.readIntegrity().needsIoToVerify(offset, into.remaining())) {
      return false;
    }
    return ioPath.readIntegrity().mayHavePartialBlocks(offset, into.remaining())
        ? readWidened(batch, offset, into, transfer)
        : lockAndRead(batch, offset, into, transfer);
  }

  /** Reads the whole blocks that cover a range, so that they can be verified. */
  private boolean readWidened(Batch batch, long offset, ByteBuffer into, Transfer transfer) {
    SectorRange range = SectorAlignmentAdapter.coveringBlocks(offset, into.remaining());
    if (!ioPath.isInBounds(range.startBytes(), range.lengthBytes())) {
      return false;
    }
    ByteBuffer blocks = AlignedBuffers.shared().acquire((int) range.lengthBytes());
    var widened =
        new Transfer.Forwarded(transfer) {
          @Override
          public void ended(Outcome outcome) {
            boolean isDone = outcome.equals(Outcome.DONE);
            if (isDone) {
              into.put(
                  into.position(), blocks, (int) (offset - range.startBytes()), into.remaining());
            }
            AlignedBuffers.shared().release(blocks);
            // The blocking read determines whether an error concerns the requested sectors.
            passed.ended(isDone ? outcome : Outcome.UNFINISHED);
          }
        };
    boolean started = lockAndRead(batch, range.startBytes(), blocks.duplicate(), widened);
    if (!started) {
      AlignedBuffers.shared().release(blocks);
    }
    return started;
  }

  private boolean lockAndRead(Batch batch, long offset, ByteBuffer into, Transfer transfer) {
    if (!ioPath.readsLockRanges()) {
      return read(batch, offset, into, transfer, Optional.empty());
    }
    Optional<RangeLock.Hold> rangeHold =
        rangeLock.tryAcquire(ioPath.readIntegrity().rangeToLock(offset, into.remaining()));
    if (rangeHold.isEmpty()) {
      return false;
    }
    boolean started = false;
    try {
      started = read(batch, offset, into, transfer, rangeHold);
    } finally {
      if (!started) {
        rangeHold.get().close();
      }
    }
    return started;
  }

  private boolean read(
      Batch batch,
      long offset,
      ByteBuffer into,
      Transfer transfer,
      Optional<RangeLock.Hold> rangeHold) {
    if (!gate.tryEnter()) {
      return false;
    }
    boolean started = false;
    try {
      long failedBefore = ioPath.failedWrites();
      MemberSet set = members.current();
      int length = into.remaining();
      Optional<MirrorLeg> local = ioPath.localReader().select(set, offset, length);
      if (local.isPresent() && !LocalMemberReader.isWholeBlocks(offset, length)) {
        return false;
      }
      ReadMemberSelector.Part part =
          local.isPresent()
              ? new ReadMemberSelector.Part(local.get(), offset, length)
              : readSelector.splitByMember(set, offset, length, 1, false).getFirst();
      Member member = part.leg().member();
      if (part.length() == length
          && !ioPath.resyncHook().awaitsResync(SectorRange.coveringBytes(offset, length))
          && member.fitsOneRequest(offset, length)
          && transfer.mayBegin()) {
        Read read = new Read(set, part, failedBefore, into, transfer, rangeHold);
        member
            .newReadRequest(
                offset, into, local.isPresent() || readSelector.hasAlternative(set, part))
            .submit(batch, false, local.isPresent() ? read::endedOnLocalMember : read);
        started = true;
      }
    } catch (IOException e) {
      return false; // The blocking read will report the same error.
    } finally {
      if (!started) {
        gate.exit();
      }
    }
    return started;
  }

  /** A read in flight. The read stays inside the {@link MemberIoQuiesceGate} until it completes. */
  private final class Read implements DiskRequest.CompletionListener {
    private final MemberSet set;
    private final ReadMemberSelector.Part part;
    private final long failedBefore;
    private final SectorRange range;
    private final long stamp;
    private final ByteBuffer into;
    private final Transfer transfer;

    /** The lock on this read's range, or empty if reads currently take no locks. */
    private final Optional<RangeLock.Hold> rangeHold;

    private Read(
        MemberSet set,
        ReadMemberSelector.Part part,
        long failedBefore,
        ByteBuffer into,
        Transfer transfer,
        Optional<RangeLock.Hold> rangeHold) {
      this.set = set;
      this.part = part;
      this.failedBefore = failedBefore;
      this.range = SectorRange.coveringBytes(part.offset(), part.length());
      this.stamp = ioPath.readVerifier().stamp(range);
      this.into = into;
      this.transfer = transfer;
      this.rangeHold = rangeHold;
    }

    private void end(Transfer.Outcome outcome) {
      rangeHold.ifPresent(RangeLock.Hold::close);
      transfer.ended(outcome);
    }

    @Override
    public void ended(@Nullable Throwable failure) {
      boolean good;
      try {
        good = failure == null && !mayBeRolledBack();
      } finally {
        gate.exit();
      }
      if (good && ioPath.readIntegrity().passesQuickCheck(part.offset(), into)) {
        end(Transfer.Outcome.DONE);
      } else {
        env.ioWhenPossible(() -> end(attempt(() -> completeBlocking(failure, good))));
      }
    }

    /** Ends a read from the member that {@link LocalMemberReader} has selected. */
    private void endedOnLocalMember(@Nullable Throwable failure) {
      gate.exit();
      if (failure == null && ioPath.localReader().accepts(part.offset(), into)) {
        end(Transfer.Outcome.DONE);
      } else {
        env.ioWhenPossible(() -> end(attempt(() -> completeBlocking(null, false))));
      }
    }

    /**
     * Returns whether the data that was just read could still revert to an older version. The order
     * of the checks matters, because a failed write first marks its range for resync and only then
     * ceases to be in flight.
     */
    private boolean mayBeRolledBack() {
      try {
        return ioPath.racedWithWrite(set, part, failedBefore)
            || (rangeHold.isEmpty() && ioPath.mayHaveSeenWrite(range, failedBefore))
            || (members.hasPendingFailures() && readSelector.mayBeRolledBack(set, part));
      } catch (IOException e) {
        return true;
      }
    }

    /**
     * Completes the read on a thread that may block.
     *
     * @param hasData whether the data has been read and only remains to be verified
     */
    private void completeBlocking(@Nullable Throwable thrown, boolean hasData) throws IOException {
      boolean rangeHeld = rangeHold.isPresent();
      BadBlockLog damaged;
      if (hasData) {
        damaged =
            ioPath.readVerifier().verify(part.offset(), into, rangeHeld, List.of(part), stamp);
      } else if (thrown != null && !(thrown instanceof SlowReadException)) {
        repair.read(
            ParallelMemberIo.Failure.of(part.leg(), thrown),
            part.offset(),
            into.slice(),
            rangeHeld);
        damaged = ioPath.readIntegrity().verify(part.offset(), into, rangeHeld);
      } else {
        damaged = ioPath.readVerified(part.offset(), into.duplicate(), rangeHeld);
      }
      if (rangeHeld) {
        damaged = ioPath.verifyLocked(rangeHold.get(), part.offset(), into, damaged);
      }
      DamagedDataException.check(damaged, part.offset(), into.remaining());
    }
  }
}

package io.mirrorctl.iscsi;

import com.google.common.base.Ticker;
import com.google.common.util.concurrent.Uninterruptibles;
import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.env.DualClockTimestamp;
import io.mirrorctl.net.MessageTransferTimeout;
import io.mirrorctl.net.PayloadMemoryLimiter;
import io.mirrorctl.scsi.Nexus;
import io.mirrorctl.scsi.ScsiCommand;
import io.mirrorctl.scsi.protocol.ScsiResult;
import io.mirrorctl.scsi.protocol.ScsiStatus;
import io.mirrorctl.scsi.protocol.Sense;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import org.jspecify.annotations.Nullable;

/**
 * A SCSI command of an initiator, from its arrival to its response.
 *
 * <p>A large command reuses a single buffer, and transfers its data one buffer at a time. Each such
 * part of the data is called a piece. The thread that runs {@linkplain #execute execute} waits for
 * the initiator to send or receive each piece.
 *
 * <p>Threading: a task is handed from one thread to the next; only {@link #abort} may be called
 * concurrently.
 */
final class IscsiTask implements IscsiMessage, ScsiCommand.Caller {
  /**
   * The maximum time that a command is allowed to wait before it reaches the device. A command that
   * has waited longer is not executed, because the initiator might have abandoned it.
   */
  private static final long MAX_WAIT_NANOS = TimeUnit.SECONDS.toNanos(25);

  private static final ByteBuffer NO_DATA = ByteBuffer.allocate(0);

  /** The services that a session provides to its tasks. */
  interface Owner {
    /** Called when the task has its result. */
    void onTaskEnded(IscsiTask task);

    /**
     * Called when the task could not be completed without blocking, and must be executed on a
     * thread instead.
     */
    void onWouldBlock(IscsiTask task);
  }

  private final Owner owner;
  private final InitiatorLivenessLease lease;
  private final Ticker ticker;
  private final int tag;
  private final long lun;
  private final byte[] cdb;
  private final int flags;
  private final boolean immediate;
  private final long expectedLength;
  private final long arrival;

  private volatile ScsiCommand command;
  private volatile boolean aborted;

  /**
   * Whether the command has started modifying data or is about to. While this flag is set, the
   * command is allowed to continue even if its maximum waiting time has passed. Each call to {@link
   * #execute} clears the flag.
   */
  private volatile boolean begun;

  /** The total number of data bytes that the command receives from the initiator. */
  private final long dataOutBytes;

  /** The number of data bytes transferred before the current piece. */
  private volatile long transferredBytes;

  /** The number of bytes that the initiator must send for the current piece of the transfer. */
  private volatile int neededBytes;

  /**
   * The state of the Data-Out sequences. The field is volatile because the thread that requests the
   * data may differ from the thread that reads the data.
   */
  private volatile @Nullable DataOutTransfer dataOut;

  /** The ticker time at which the current sequence of {@link #dataOut} began. */
  private volatile long sequenceBegan;

  /** The timeout for the data that the initiator still has to send. */
  private volatile @Nullable MessageTransferTimeout dataTimeout;

  private @Nullable ByteBuffer data;
  private int received;

  private PayloadMemoryLimiter.@Nullable Share budget;
  private int reservedBytes;

  private @Nullable ScsiResult result;

  /**
   * The result of the piece that was just executed, if the command is split into pieces and more
   * will follow.
   */
  private @Nullable ScsiResult pieceResult;

  /**
   * The remainder of a command that is executed in several pieces. The {@code pieceResult} field
   * holds the result of the previous piece.
   */
  private @Nullable ScsiCommand remainder;

  /**
   * The number of data bytes that are ready to be returned to the initiator. If the command
   * transfers its data in pieces, only the current piece is counted.
   */
  private int available;

  /** The number of Data-In PDUs sent to the initiator. */
  private int dataInPdus;

  private volatile boolean dispatched;

  /**
   * The latch that blocks the task's thread until the initiator has sent the next piece of data.
   * The latch is open whenever no data is expected. A thread must hold the task's monitor to open
   * the latch. Once the latch is open, the task's thread owns the buffer again.
   */
  private volatile CountDownLatch dataArrived = new CountDownLatch(0);

  private volatile @Nullable DualClockTimestamp dataRequestedAt;
  private volatile boolean released;

  /** Creates a task for the command whose header has been read. */
  IscsiTask(Owner owner, Nexus nexus, PduReader pdu, InitiatorLivenessLease lease, Ticker ticker) {
    this.owner = owner;
    this.lease = lease;
    this.ticker = ticker;
    this.arrival = ticker.read();
    this.tag = pdu.u32(PduConstants.TASK_TAG);
    this.lun = pdu.u64(PduConstants.LUN);
    this.cdb = pdu.cdb();
    this.flags = pdu.flags();
    this.immediate = pdu.isImmediate();
    this.expectedLength = Integer.toUnsignedLong(pdu.u32(PduConstants.EXPECTED_TRANSFER_LENGTH));
    this.command = nexus.accept(lun, cdb);
    this.dataOutBytes = command.dataOutLength();
    boolean bidirectional = has(PduConstants.WRITES) && has(PduConstants.READS);
    boolean tooMuch =
        has(PduConstants.WRITES) && command.requiresExactLength() && expectedLength > dataOutBytes;
    if (bidirectional || tooMuch) {
      refuse(new Sense(0x5, 0x2400));
    }
    this.neededBytes = hasEnded() ? 0 : computeNeededBytes();
  }

  private int computeNeededBytes() {
    return has(PduConstants.WRITES) && command.dataOutLength() > 0
        ? (int) Math.min(command.pieceLength(), expectedLength - transferredBytes)
        : 0;
  }

  int tag() {
    return tag;
  }

  long lun() {
    return lun;
  }

  boolean has(int flag) {
    return (flags & flag) != 0;
  }

  boolean isImmediate() {
    return immediate;
  }

  /** Returns the initiator's expected data transfer length in bytes. */
  long expectedLength() {
    return expectedLength;
  }

  boolean modifies() {
    return command.modifies();
  }

  /**
   * Returns whether the command has exceeded its maximum waiting time, and therefore must not
   * start.
   */
  boolean isExpired() {
    return maxWaitNanos() <= 0;
  }

  /**
   * Returns the remaining time that the command is allowed to wait, in nanoseconds. There is no
   * limit once the command has transferred its first piece of data.
   */
  @Override
  public long maxWaitNanos() {
    return transferredBytes > 0 ? Long.MAX_VALUE : arrival + MAX_WAIT_NANOS - ticker.read();
  }

  // ---- data transfer

  int neededBytes() {
    return neededBytes;
  }

  int received() {
    return received;
  }

  /**
   * Assigns a share of the payload memory to this task, and releases the task's previous share, if
   * any.
   */
  void assignMemory(PayloadMemoryLimiter.Share share, int bytes) {
    if (budget != null) {
      budget.release(reservedBytes);
    }
    budget = share;
    reservedBytes = bytes;
  }

  boolean holdsMemory() {
    return budget != null;
  }

  /**
   * Allocates a buffer of the given size and copies the received data into it. Returns false if
   * there is not enough memory.
   */
  boolean allocateBuffer(int bytes) {
    ByteBuffer larger;
    try {
      larger = AlignedBuffers.shared().acquire(bytes);
    } catch (OutOfMemoryError e) {
      return false;
    }
    if (data != null) {
      larger.put(0, data, 0, received);
      AlignedBuffers.shared().release(data);
    }
    data = larger;
    return true;
  }

  /** Returns whether the buffer is large enough for the command's current piece of data. */
  boolean hasFullBuffer() {
    return data != null && data.limit() == neededBytes;
  }

  /** Returns the state of the Data-Out sequences, or null if no data is expected. */
  @Nullable DataOutTransfer dataOut() {
    return dataOut;
  }

  void expect(DataOutTransfer sequences) {
    sequenceBegan = ticker.read();
    dataOut = sequences;
  }

  /**
   * Returns whether a Data-Out sequence is in progress and began less than {@link
   * InitiatorLivenessLease#DURATION} ago.
   */
  boolean isDataArriving() {
    DataOutTransfer sequences = dataOut;
    return sequences != null
        && !sequences.isSequenceComplete()
        && ticker.read() - sequenceBegan < InitiatorLivenessLease.DURATION.toNanos();
  }

  /**
   * Sets the timeout for the data that the initiator must now send. The value is null if no data is
   * expected.
   */
  void setDataTimeout(@Nullable MessageTransferTimeout timeout) {
    dataTimeout = timeout;
  }

  /** Returns whether the initiator's data is overdue at the given ticker time. */
  boolean isOverdue(long now) {
    MessageTransferTimeout timeout = dataTimeout;
    return timeout != null && (!dispatched || isAwaitingData()) && timeout.isExpired(now);
  }

  /**
   * Returns an R2T that requests the data that has not arrived yet, up to the given number of
   * bytes.
   */
  ReadyToTransfer nextR2t(int maxBytes) {
    DataOutTransfer sequences = dataOut == null ? DataOutTransfer.solicitedOnly() : dataOut;
    int length = Math.min(maxBytes, neededBytes - received);
    long from = transferredBytes + received;
    ReadyToTransfer ready =
        new ReadyToTransfer(this, sequences.solicit(from, length), from, length);
    expect(sequences);
    return ready;
  }

  /** Reads as much of a PDU's data as the task needs. Returns false if the data digest is wrong. */
  boolean readData(PduReader pdu) throws IOException {
    if (!dispatched) {
      return readNeededData(pdu);
    }
    synchronized (this) {
      return readNeededData(pdu);
    }
  }

  private boolean readNeededData(PduReader pdu) throws IOException {
    if (data == null || hasEnded() || (dispatched && !isAwaitingData())) {
      return pdu.readData(NO_DATA);
    }
    boolean intact = pdu.readData(data.position(received));
    received = data.position();
    return intact;
  }

  /**
   * Records that some of the write data was lost in transit. The command fails, unless it is
   * already executing and needs no further data.
   */
  synchronized void onDataLost(Sense sense) {
    if (!dispatched || isAwaitingData()) {
      refuse(sense);
    }
  }

  /** Records that the task has received its data and has been dispatched for execution. */
  void markDispatched() {
    dispatched = true;
  }

  /** Returns whether the reader thread has dispatched the task. */
  boolean isDispatched() {
    return dispatched;
  }

  // ---- execution on the device

  /** Fails a command that has not started yet, and reports the given sense data. */
  void refuse(Sense sense) {
    result = ScsiResult.of(sense, false);
  }

  void refuse(ScsiStatus status) {
    result = ScsiResult.of(status);
  }

  boolean hasEnded() {
    return result != null;
  }

  /** Returns the size in bytes of the buffer that the command needs for one piece of read data. */
  int readBufferBytes() {
    return command.dataInLength() > 0 ? (int) command.pieceLength() : 0;
  }

  /** Returns whether the command is executed in several pieces. */
  boolean isMultiPiece() {
    return command.pieceLength() < Math.max(command.dataOutLength(), command.dataInLength());
  }

  /** Starts the command; see {@link ScsiCommand#start}. */
  boolean start(Batch batch) {
    return command.start(batch, received(data), this);
  }

  private @Nullable ByteBuffer received(@Nullable ByteBuffer from) {
    return from == null ? null : from.position(0).limit(received);
  }

  @Override
  public boolean mayBegin() {
    boolean may = !command.modifies() || (remainingValidityNanos() > 0 && (begun || !isExpired()));
    if (may) {
      begun = true;
    }
    return may;
  }

  @Override
  public long remainingValidityNanos() {
    // Mark the lease as used, so that pings continue even if one long command is the session's only
    // activity.
    lease.onCommand();
    return lease.remainingNanos();
  }

  @Override
  public void onEnded(@Nullable ScsiResult outcome) {
    if (outcome == null) {
      owner.onWouldBlock(this);
    } else {
      end(outcome);
      owner.onTaskEnded(this);
    }
  }

  /**
   * Executes the command, or its current piece, and blocks until the execution finishes. If the
   * command is not allowed to start yet, this method returns without ending the task.
   *
   * @return whether the caller must call {@link #nextPiece} after transferring the data of the
   *     piece
   */
  boolean execute() {
    begun = false;
    ScsiResult outcome = command.execute(received(data), this);
    if (outcome == null) {
      return false;
    }
    boolean hasMore =
        outcome.status() == ScsiStatus.GOOD
            && has(command.dataOutLength() > 0 ? PduConstants.WRITES : PduConstants.READS)
            && transferredBytes + command.pieceLength() < expectedLength;
    remainder = hasMore ? command.remainder() : null;
    if (remainder == null) {
      end(outcome);
      return false;
    }
    pieceResult = outcome;
    available = available(outcome);
    return true;
  }

  private static int available(ScsiResult outcome) {
    return outcome.data() == null ? 0 : outcome.data().remaining();
  }

  private void end(ScsiResult outcome) {
    if (aborted) {
      outcome.release();
      result = ScsiResult.UNANSWERED;
    } else {
      result = outcome;
    }
    available = available(result);
  }

  /**
   * Advances to the next piece. The data of the previous piece must have been sent to the
   * initiator.
   */
  void nextPiece() {
    pieceResult.release();
    pieceResult = null;
    long done = transferredBytes + command.pieceLength();
    transferredBytes = done;
    command = remainder;
    neededBytes = computeNeededBytes();
    received = 0;
    if (neededBytes > 0) {
      data.clear().limit(neededBytes);
      synchronized (this) {
        dataArrived = new CountDownLatch(aborted ? 0 : 1);
      }
    }
  }

  /** Waits until the data of the current piece has arrived or the task is aborted. */
  void awaitData() {
    Uninterruptibles.awaitUninterruptibly(dataArrived);
  }

  /** Returns whether the task's thread is waiting for data. */
  boolean isAwaitingData() {
    return dataArrived.getCount() > 0;
  }

  /** Signals that the data of the current piece has arrived. */
  synchronized void onDataArrived() {
    dataArrived.countDown();
  }

  /**
   * Aborts the parts of the command that have not been executed yet, regardless of the result so
   * far.
   */
  void abandonRemainder() throws InterruptedException, TimeoutException {
    boolean _ = command.abort();
  }

  /** Discards the result, if any, and ends the task without a response. */
  void endWithoutResponse() {
    result().release();
    end(ScsiResult.UNANSWERED);
  }

  /**
   * Marks the task as aborted, without waiting. An aborted task gets no response unless it already
   * has a result.
   */
  synchronized void cancel() {
    aborted = true;
    dataArrived.countDown();
  }

  /** Cancels the task and aborts its command; see {@link ScsiCommand#abort}. */
  void abort() throws InterruptedException, TimeoutException {
    cancel();
    boolean _ = command.abort();
  }

  boolean isAborted() {
    return aborted;
  }

  // ---- completion

  /** Returns the result of the command. */
  ScsiResult result() {
    return result == null ? ScsiResult.UNANSWERED : result;
  }

  boolean hasResponse() {
    return result().status() != ScsiStatus.UNANSWERED;
  }

  boolean isGood() {
    return result().status() == ScsiStatus.GOOD;
  }

  /** Returns the number of bytes that the command transferred before the current piece. */
  long transferredBytes() {
    return transferredBytes;
  }

  /** Returns the number of data bytes to send to the initiator now. */
  int returned() {
    return has(PduConstants.READS)
        ? (int) Math.min(available, expectedLength - transferredBytes)
        : 0;
  }

  /** Returns a range of the data to send to the initiator. */
  ByteBuffer returned(int at, int length) {
    ByteBuffer returned = (pieceResult == null ? result() : pieceResult).data();
    return length == returned.remaining()
        ? returned
        : returned.slice(returned.position() + at, length);
  }

  /**
   * Returns the residual count, which is the command's transfer length minus the expected length,
   * in bytes. The count is negative if the transfer is shorter than expected.
   */
  long residual() {
    if (has(PduConstants.WRITES)) {
      long taken = transferredBytes + received;
      boolean isCutShort =
          !isGood()
              && transferredBytes + command.pieceLength() < dataOutBytes
              && taken < expectedLength;
      return (isCutShort ? taken : dataOutBytes) - expectedLength;
    }
    long unread = isGood() ? Math.max(0, command.dataInLength() - command.pieceLength()) : 0;
    return transferredBytes + available + unread - expectedLength;
  }

  /** Returns the number of R2Ts issued for this task. */
  int r2tCount() {
    return dataOut == null ? 0 : dataOut.r2tCount();
  }

  /** Returns the sequence number (DataSN) for the next Data-In PDU, and increments the counter. */
  int nextDataSn() {
    return dataInPdus++;
  }

  /** Returns the number of Data-In and R2T PDUs sent before the response. */
  int expDataSn() {
    return dataInPdus + r2tCount();
  }

  /**
   * Returns the time at which data was last requested from the initiator, or null if no data has
   * been requested.
   */
  @Nullable DualClockTimestamp dataRequestedAt() {
    return dataRequestedAt;
  }

  void dataRequestedAt(DualClockTimestamp now) {
    dataRequestedAt = now;
  }

  /** Releases the buffer of received data. */
  void releaseData() {
    if (data != null) {
      AlignedBuffers.shared().release(data);
      data = null;
    }
  }

  /** Releases all resources of the task. */
  void release() {
    releaseData();
    result().release();
    if (budget != null) {
      budget.release(reservedBytes);
      budget = null;
    }
    released = true;
  }

  /** Returns whether the task has released all its resources. */
  boolean isReleased() {
    return released;
  }
}

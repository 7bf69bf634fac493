package io.mirrorctl.nbd.client;

import io.mirrorctl.core.block.BlockDevice.Extent;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.LeaseCheckedWrite;
import io.mirrorctl.core.block.Transfer;
import io.mirrorctl.nbd.NbdProtocolConstants;
import io.mirrorctl.net.ProtocolViolation;
import java.io.InterruptedIOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.locks.LockSupport;
import java.util.function.Predicate;
import org.jspecify.annotations.Nullable;

/**
 * A single NBD request, from its creation to its completion. If a connection breaks, the request
 * can be resent over a later connection.
 *
 * <p>Threading: the calling thread creates the request. The caller either waits for completion or
 * supplies a {@link Transfer}, which is notified on completion. The connection that accepted the
 * request owns it until completion. When there is no connection, the {@link ReconnectingServerLink}
 * owns the request. The request uses the caller's buffer directly, and never accesses that buffer
 * after completion.
 */
final class NbdRequest {
  /** The reason why a request failed. */
  record Failure(IoFailure kind, String text, Throwable cause) {
    Failure(IoFailure kind, String text) {
      this(kind, text, null);
    }

    Failure withCause(Throwable reason) {
      return new Failure(kind, text, reason);
    }
  }

  private static final System.Logger LOG = System.getLogger(NbdDevice.class.getName());
  private static final int MAX_EXTENTS = 64 << 10;

  final int command;
  final long offset;
  final int length;

  /** The source buffer of a write or the destination buffer of a read; null for other commands. */
  private final ByteBuffer data;

  private final int flags;
  private final boolean flushAfter;

  /**
   * The thread that waits for this request to complete. An asynchronous request does not use this
   * field, because it notifies a {@link Transfer}.
   */
  private final Thread caller = Thread.currentThread();

  /**
   * The check that verifies the node's lease just before the request is sent. This field has a
   * value only if the request is synchronous and its caller needs a lease to write.
   */
  private final Optional<LeaseCheckedWrite> leaseCheck = LeaseCheckedWrite.current();

  /** The transfer to notify of completion, or null if the request is synchronous. */
  private final Transfer transfer;

  /** The device name to include in the error if an asynchronous transfer fails. */
  private final String device;

  // State of the attempt on the current connection.
  private boolean flushing;
  private long flushMark;
  private ReadReplyChunkTracker coverage;
  private List<Extent> extents;
  private boolean extentsTruncated;
  private Failure serverFailure;

  // State that persists across connections.
  private boolean sent;
  private long lostAtNanos;
  private boolean connectionLost;

  // Completion state.
  private Failure failure;
  private volatile boolean done;

  private NbdRequest(
      int command, int flags, long offset, int length, ByteBuffer data, boolean flushAfter) {
    this(command, flags, offset, length, data, flushAfter, null, "");
  }

  private NbdRequest(
      int command,
      int flags,
      long offset,
      int length,
      ByteBuffer data,
      boolean flushAfter,
      Transfer transfer,
      String device) {
    this.command = command;
    this.flags = flags;
    this.offset = offset;
    this.length = length;
    this.data = data;
    this.flushAfter = flushAfter;
    this.transfer = transfer;
    this.device = device;
  }

  /**
   * Creates the request for an asynchronous transfer. The request notifies the transfer on
   * completion.
   */
  static NbdRequest of(
      Transfer transfer, long offset, ByteBuffer buffer, NegotiatedExport export, String device) {
    boolean fua = transfer.isDurable() && export.has(NbdProtocolConstants.FLAG_SEND_FUA);
    return new NbdRequest(
        transfer.isWrite() ? NbdProtocolConstants.CMD_WRITE : NbdProtocolConstants.CMD_READ,
        fua ? NbdProtocolConstants.CMD_FLAG_FUA : 0,
        offset,
        buffer.remaining(),
        buffer.slice(),
        transfer.isDurable() && !fua,
        transfer,
        device);
  }

  static NbdRequest read(long offset, ByteBuffer into) {
    return new NbdRequest(
        NbdProtocolConstants.CMD_READ, 0, offset, into.remaining(), into.slice(), false);
  }

  static NbdRequest write(long offset, ByteBuffer from, boolean durable, NegotiatedExport export) {
    return modifyingRequest(
        NbdProtocolConstants.CMD_WRITE, 0, offset, from.remaining(), from.slice(), durable, export);
  }

  static NbdRequest trim(long offset, int length, boolean durable, NegotiatedExport export) {
    return modifyingRequest(
        NbdProtocolConstants.CMD_TRIM, 0, offset, length, null, durable, export);
  }

  /**
   * Creates a request that writes zeroes.
   *
   * @param flags any combination of NO_HOLE and FAST_ZERO
   */
  static NbdRequest writeZeroes(
      long offset, int length, int flags, boolean durable, NegotiatedExport export) {
    return modifyingRequest(
        NbdProtocolConstants.CMD_WRITE_ZEROES, flags, offset, length, null, durable, export);
  }

  private static NbdRequest modifyingRequest(
      int command,
      int flags,
      long offset,
      int length,
      ByteBuffer data,
      boolean durable,
      NegotiatedExport export) {
    boolean fua = durable && export.has(NbdProtocolConstants.FLAG_SEND_FUA);
    int allFlags = flags | (fua ? NbdProtocolConstants.CMD_FLAG_FUA : 0);
    return new NbdRequest(command, allFlags, offset, length, data, durable && !fua);
  }

  static NbdRequest flush() {
    return new NbdRequest(NbdProtocolConstants.CMD_FLUSH, 0, 0, 0, null, false);
  }

  /** Creates a request without any effect, which asks the server to cache an empty range. */
  static NbdRequest ping() {
    return new NbdRequest(NbdProtocolConstants.CMD_CACHE, 0, 0, 0, null, false);
  }

  static NbdRequest blockStatus(long offset, int length) {
    return new NbdRequest(NbdProtocolConstants.CMD_BLOCK_STATUS, 0, offset, length, null, false);
  }

  // ---- sending -----------------------------------------------------------------------------

  /**
   * Discards any partial reply from an earlier connection, because the request will be sent again.
   */
  void startAttempt() {
    flushing = false;
    coverage = null;
    extents = null;
    extentsTruncated = false;
    serverFailure = null;
  }

  /**
   * Returns whether the request is allowed to be sent now. The result is always true if a server
   * might already have received the request.
   */
  boolean mayBeSent() {
    return sent
        || (transfer != null
            ? transfer.mayBegin()
            : leaseCheck.isEmpty() || leaseCheck.get().mayContinue());
  }

  /**
   * Records that the request is about to be sent with {@link #putHeader}.
   *
   * @param mark the number of writes acknowledged so far, which the caller has just obtained from
   *     {@link UnflushedWrites#beforeFlush}
   */
  void markSent(long mark) {
    sent = true;
    flushMark = mark;
  }

  /** Writes the request header to the buffer. */
  void putHeader(ByteBuffer out, long cookie) {
    out.putInt(NbdProtocolConstants.REQUEST_MAGIC);
    out.putShort((short) (flushing ? 0 : flags));
    out.putShort((short) wireCommand());
    out.putLong(cookie);
    out.putLong(flushing ? 0 : offset);
    out.putInt(flushing ? 0 : length);
  }

  /** Returns the payload that follows the header, or null if there is none. */
  ByteBuffer payload() {
    return wireCommand() == NbdProtocolConstants.CMD_WRITE ? data.duplicate() : null;
  }

  /** Returns the command that is currently on the wire. */
  int wireCommand() {
    return flushing ? NbdProtocolConstants.CMD_FLUSH : command;
  }

  /** Returns the number of bytes that the current command transfers in either direction. */
  int payloadBytes() {
    return wireCommand() == NbdProtocolConstants.CMD_WRITE
            || wireCommand() == NbdProtocolConstants.CMD_READ
        ? length
        : 0;
  }

  // ---- receiving the reply -----------------------------------------------------------------

  /** Returns a slice of the caller's buffer that receives data from the reply. */
  ByteBuffer sink(int start, int size) {
    return data.slice(start, size);
  }

  /** Records a chunk of a read reply; see {@link ReadReplyChunkTracker#add}. */
  void recordChunk(long absoluteOffset, long size) throws ProtocolViolation {
    if (coverage == null) {
      coverage = new ReadReplyChunkTracker(length);
    }
    coverage.add(absoluteOffset - offset, size);
  }

  /** Returns whether the reply to a read is complete. */
  boolean isReadComplete() {
    return coverage != null && coverage.isComplete();
  }

  /** Starts collecting the extents of a block status reply. */
  void startExtents() throws ProtocolViolation {
    if (extents != null) {
      throw new ProtocolViolation("received two replies to one block status request");
    }
    extents = new ArrayList<>();
  }

  /**
   * Adds an extent to the block status result, unless the result already has the maximum number of
   * extents. Dropping later extents is harmless, because the result need not cover the whole
   * requested range.
   */
  void addExtent(Extent extent) {
    int last = extents.size() - 1;
    if (extentsTruncated) {
      return;
    }
    if (last >= 0
        && extents.get(last).hole() == extent.hole()
        && extents.get(last).zero() == extent.zero()) {
      long merged = extents.get(last).length() + extent.length();
      extents.set(last, new Extent(merged, extent.hole(), extent.zero()));
    } else if (extents.size() < MAX_EXTENTS) {
      extents.add(extent);
    } else {
      extentsTruncated = true;
    }
  }

  /** Returns the extents in the reply, or null if there were none. */
  List<Extent> extents() {
    return extents;
  }

  /** Records that the server reported an error for this request. */
  void recordServerError(Failure reason) {
    if (serverFailure == null) {
      serverFailure = reason;
    }
  }

  /** Returns the error in the server's reply, or null if there was none. */
  @Nullable DeviceException serverError() {
    return serverFailure == null
        ? null
        : new DeviceException(serverFailure.kind(), this + ": " + serverFailure.text());
  }

  /** Returns whether the server has reported an error. */
  boolean hasServerError() {
    return serverFailure != null;
  }

  /**
   * Processes the end of a reply.
   *
   * @return true if the request is complete, or false if the request still needs a flush and must
   *     be sent again as a flush command
   */
  boolean onReplyComplete(UnflushedWrites unflushed) {
    if (hasServerError()) {
      return true;
    }
    if (wireCommand() == NbdProtocolConstants.CMD_FLUSH) {
      unflushed.onFlushed(flushMark);
    } else if (flushAfter) {
      flushing = true;
      return false;
    } else if (modifiesData() && (flags & NbdProtocolConstants.CMD_FLAG_FUA) == 0) {
      unflushed.onWriteAcknowledged();
    }
    return true;
  }

  private boolean modifiesData() {
    return command == NbdProtocolConstants.CMD_WRITE
        || command == NbdProtocolConstants.CMD_TRIM
        || command == NbdProtocolConstants.CMD_WRITE_ZEROES;
  }

  // ---- between connections -----------------------------------------------------------------

  /**
   * Records that a connection broke while this request was pending. Only the first call has an
   * effect.
   */
  void onConnectionLost(long nowNanos) {
    if (!connectionLost) {
      connectionLost = true;
      lostAtNanos = nowNanos;
    }
  }

  long lostAtNanos() {
    return lostAtNanos;
  }

  /** Returns whether the request modifies data and might have reached a server. */
  boolean mayHaveModifiedData() {
    return sent && modifiesData();
  }

  /** Returns whether any part of this request might have reached a server. */
  boolean mayHaveBeenSent() {
    return sent;
  }

  // ---- completion --------------------------------------------------------------------------

  /**
   * Completes a queued request without sending it. Called when the request is no longer allowed to
   * start, for example because the node's lease has expired.
   */
  void completeUnsent() {
    if (transfer != null) {
      notifyTransfer(Transfer.Outcome.UNFINISHED);
    } else {
      end(
          new Failure(
              IoFailure.CLOSED,
              "the node's lease was not valid when the request was about to be sent"));
    }
  }

  /** Completes the request after its whole reply has arrived, and wakes the caller. */
  void complete() {
    end(serverFailure);
  }

  /** Fails the request because no reply will arrive, and wakes the caller. */
  void fail(Failure reason) {
    end(reason);
  }

  private void end(Failure reason) {
    if (transfer != null) {
      notifyTransfer(
          reason == null ? Transfer.Outcome.DONE : new Transfer.Failed(exception(reason, device)));
      return;
    }
    failure = reason;
    done = true;
    LockSupport.unpark(caller);
  }

  private void notifyTransfer(Transfer.Outcome outcome) {
    try {
      transfer.ended(outcome);
    } catch (RuntimeException | Error e) {
      // Do not rethrow, because other requests are waiting too.
      LOG.log(
          System.Logger.Level.ERROR, device + ": the completion callback failed for a " + this, e);
    }
  }

  private DeviceException exception(Failure reason, String name) {
    return new DeviceException(
        reason.kind(), "%s: %s: %s".formatted(name, this, reason.text()), reason.cause());
  }

  /**
   * Waits for completion even if the thread is interrupted, and preserves the interrupt status.
   *
   * @param withdraw a callback that tries to withdraw the request when the thread is interrupted.
   *     The callback returns true on success, which is possible only if the request has not been
   *     sent to any server
   * @param name the device name, for messages
   */
  void await(Predicate<NbdRequest> withdraw, String name)
      throws DeviceException, InterruptedIOException {
    boolean interrupted = false;
    try {
      while (!done) {
        LockSupport.park(this);
        if (Thread.interrupted()) {
          interrupted = true;
          if (!done && withdraw.test(this)) {
            throw new InterruptedIOException(
                name + ": interrupted before the " + this + " was sent");
          }
        }
      }
    } finally {
      if (interrupted) {
        Thread.currentThread().interrupt();
      }
    }
    if (failure != null) {
      throw exception(failure, name);
    }
  }

  /** Returns a human-readable description of the request. */
  @Override
  public String toString() {
    String what =
        switch (command) {
          case NbdProtocolConstants.CMD_READ -> "read";
          case NbdProtocolConstants.CMD_WRITE -> "write";
          case NbdProtocolConstants.CMD_TRIM -> "discard";
          case NbdProtocolConstants.CMD_WRITE_ZEROES -> "write of zeroes";
          case NbdProtocolConstants.CMD_BLOCK_STATUS -> "request for extents";
          default -> "flush";
        };
    return command == NbdProtocolConstants.CMD_FLUSH
        ? what
        : "%s of %d bytes at %d".formatted(what, length, offset);
  }
}

package io.mirrorctl.attach.worker;

import java.util.ArrayList;
import java.util.List;

/** An I/O request from the kernel. Each request occupies one slot of the {@link RequestLog}. */
final class KernelRequest {
  /** The type of a request. The ordinal is stored in the request log. */
  enum Kind {
    READ,
    WRITE,
    FLUSH,
    ZERO,
    DISCARD
  }

  /**
   * The state of a slot in the request log. The state determines what a new worker must do with the
   * slot. The ordinal is stored in the request log.
   */
  enum State {
    /** The slot is unused. */
    FREE,
    /**
     * The slot is receiving a message from the kernel. The slot might still be empty, or might hold
     * part or all of the message.
     */
    RECEIVING,
    /** The request is waiting to be executed and to receive a reply. */
    PENDING,
    /** The write has succeeded but is not yet durable. Its reply might not have been sent yet. */
    ACKNOWLEDGING,
    /** The write has been answered but is not durable. */
    ACKNOWLEDGED,
    /** The request is finished, but its reply might not have been sent yet. */
    REPLYING
  }

  /** The progress of a request on the current connection. */
  enum Progress {
    QUEUED,
    IN_FLIGHT,
    APPLIED,
    /**
     * The array has rejected the replay of this acknowledged write. Each flush retries the write.
     */
    REFUSED
  }

  static final long NEVER = Long.MAX_VALUE;

  // These fields are stored in the log.
  final int slot;
  State state = State.FREE;
  Kind kind = Kind.READ;
  long sequence;
  long offset;
  long length;
  int page;
  int errno;

  /** On a shared attachment, the earliest time at which the kernel may have queued the request. */
  long queuedMillis;

  // The remaining fields are not stored, and are lost when the worker exits.
  Progress progress = Progress.QUEUED;
  long completedBytes;
  long sentMillis;

  /** The overlapping writes, discards and zeroing requests that are waiting for this request. */
  final List<KernelRequest> waiters = new ArrayList<>();

  /**
   * Whether this acknowledged write has been queued for replay. The data of such a write might have
   * been absent from the array before the replay.
   */
  boolean replayed;

  /** Whether a flush is expected to follow this write, and the write has not been sent yet. */
  boolean flushExpected;

  /** Whether the current attempt to execute this change uses FUA. */
  boolean durable;

  long firstRefusalMillis = NEVER;

  /** The number of times that this request has outlasted its timeout; see {@link StallPolicy}. */
  int timeouts;

  /** The number of connections on which this read alone has stalled; see {@link StallPolicy}. */
  int stalls;

  /** The value of {@link UnflushedWriteQueue#generation} when this read started. */
  long generation;

  /**
   * Whether this read has already failed once. The retry copies as much data as possible from the
   * request log, and reads only the remaining ranges from the node.
   */
  boolean gapsOnly;

  KernelRequest(int slot) {
    this.slot = slot;
  }

  long end() {
    return offset + length;
  }

  boolean modifiesData() {
    return kind != Kind.READ && kind != Kind.FLUSH;
  }

  boolean isAcknowledged() {
    return state == State.ACKNOWLEDGING || state == State.ACKNOWLEDGED;
  }

  int dataBytes() {
    return kind == Kind.READ || kind == Kind.WRITE ? (int) length : 0;
  }

  int pages() {
    return Math.ceilDiv(dataBytes(), RequestLog.PAGE_BYTES);
  }

  boolean overlaps(KernelRequest other) {
    return offset < other.end() && other.offset < end();
  }
}

package io.mirrorctl.core.block;

import com.google.errorprone.annotations.concurrent.GuardedBy;
import java.lang.System.Logger.Level;
import java.lang.foreign.Arena;
import java.lang.foreign.MemorySegment;
import java.lang.foreign.ValueLayout;
import java.nio.ByteBuffer;
import java.util.Optional;
import java.util.function.BooleanSupplier;

/**
 * A batch of disk requests that are submitted to the kernel with a single io_submit. Submitting a
 * request can block if its file system is frozen. Requests that might block are therefore submitted
 * after all others, in a separate call for each file system. If one file system blocks the caller,
 * another thread {@linkplain #moveUnsubmittedTo submits} the requests for the remaining file
 * systems.
 */
final class AioBatch implements Batch {
  static final int RWF_DSYNC = 0x2;

  /**
   * The flag that makes a request fail with EAGAIN if it would have to wait for a lock or an
   * allocation.
   */
  static final int RWF_NOWAIT = 0x8;

  private static final ValueLayout.OfInt INT = ValueLayout.JAVA_INT;
  private static final ValueLayout.OfLong LONG = ValueLayout.JAVA_LONG;
  private static final int MAX_REQUESTS = 128;

  /** The size of {@code struct iocb} in linux/aio_abi.h. */
  private static final int IOCB_BYTES = 64;

  static final int OP_READ = 0;
  static final int OP_WRITE = 1;
  private static final int OP_FDSYNC = 3;

  /** A placeholder buffer for flush requests, which carry no data. */
  private static final ByteBuffer EMPTY_BUFFER = ByteBuffer.allocateDirect(0);

  /**
   * The value that {@link #blockers} holds for a request that can be submitted without blocking.
   * These requests are submitted first.
   */
  static final long NON_BLOCKING = -1;

  /**
   * The value in {@link #blockers} for a request that has been submitted or is about to be
   * submitted.
   */
  private static final long SUBMITTED = Long.MAX_VALUE;

  private final AioEngine engine;
  private final boolean acceptsBlockingRequests;
  private final AioSystemCalls kernel = new AioSystemCalls();
  private final MemorySegment iocbs;
  private final MemorySegment iocbPointers;
  private final BooleanSupplier[] preconditions = new BooleanSupplier[MAX_REQUESTS];
  private final Batch nonAioBatch = new DefaultIoBatch();

  /**
   * For each request, the ID of the file system or disk that might block the submitting thread. An
   * entry can instead be {@link #NON_BLOCKING} or {@link #SUBMITTED}.
   */
  private final long[] blockers = new long[MAX_REQUESTS];

  private final int[] selected = new int[MAX_REQUESTS];
  private int count;
  private boolean awaited;

  /**
   * Whether the requests in this batch differ in what can block their submission; see {@link
   * #blockers}. If they do, one blocked file system or disk can delay the other requests.
   */
  private boolean hasMultipleBlockers;

  @GuardedBy("this")
  private boolean submitting;

  /**
   * The AIO context that this batch is using. If this batch's thread is blocked, another thread
   * delivers the completions from the context.
   */
  @GuardedBy("this")
  private AioContext context;

  /**
   * A counter that increases before each group of requests is submitted to the kernel. {@link
   * #isBlocked} uses this count to detect a lack of progress.
   */
  @GuardedBy("this")
  private int submitCalls;

  @GuardedBy("this")
  private int callsAtLastCheck;

  /**
   * The length of the polling backoff, in batches. After a poll times out, the submitting thread
   * does not poll for the completions of this many batches. Another thread delivers those
   * completions instead.
   */
  private static final int POLL_BACKOFF_BATCHES = 16;

  private int pollsToSkip;

  /**
   * The AIO context that the submitting thread is polling. Each poll delivers a few completions.
   * The field is null while the submitting thread is not polling any context.
   */
  private AioContext pollingContext;

  /**
   * Creates an empty batch.
   *
   * @param acceptsBlockingRequests whether the batch accepts writes to files, which may block the
   *     submitting thread
   */
  AioBatch(AioEngine engine, boolean acceptsBlockingRequests) {
    this.engine = engine;
    this.acceptsBlockingRequests = acceptsBlockingRequests;
    this.context = engine.sharedContext();
    Arena arena = Arena.ofAuto();
    iocbs = arena.allocate((long) IOCB_BYTES * MAX_REQUESTS, 64);
    iocbPointers = arena.allocate(8L * MAX_REQUESTS, 8);
  }

  @Override
  public boolean hasRoom() {
    return count < MAX_REQUESTS && engine.requestTable().hasFreeSlot();
  }

  /** Returns whether the batch accepts requests that may block the submitting thread. */
  boolean acceptsBlockingRequests() {
    return acceptsBlockingRequests;
  }

  /**
   * Adds an {@code fdatasync} request. A kernel thread executes the request.
   *
   * @return false if the batch is full
   */
  boolean addFlush(int descriptor, BooleanSupplier precondition, AioEngine.Completion completion) {
    return add(OP_FDSYNC, descriptor, 0, EMPTY_BUFFER, 0, NON_BLOCKING, precondition, completion);
  }

  /**
   * Adds a request for the remaining bytes of a buffer.
   *
   * @param blocker the file system or disk that may block the submitting thread indefinitely, or
   *     {@link #NON_BLOCKING}
   * @param precondition checked immediately before the request is submitted; if it returns false,
   *     the request fails with EAGAIN
   * @return false if the batch is full
   */
  boolean add(
      int operation,
      int descriptor,
      long offset,
      ByteBuffer buffer,
      int flags,
      long blocker,
      BooleanSupplier precondition,
      AioEngine.Completion completion) {
    int slot =
        count == MAX_REQUESTS
            ? -1
            : engine.requestTable().allocate(new AioRequestTable.Entry(completion, buffer));
    if (slot < 0) {
      return false;
    }
    long iocbOffset = (long) IOCB_BYTES * count;
    iocbs.set(LONG, iocbOffset, slot);
    iocbs.set(INT, iocbOffset + 8, 0);
    iocbs.set(INT, iocbOffset + 12, flags);
    iocbs.set(LONG, iocbOffset + 16, operation | (long) descriptor << 32);
    long address = buffer.hasRemaining() ? MemorySegment.ofBuffer(buffer).address() : 0;
    iocbs.set(LONG, iocbOffset + 24, address);
    iocbs.set(LONG, iocbOffset + 32, buffer.remaining());
    iocbs.set(LONG, iocbOffset + 40, offset);
    iocbs.set(LONG, iocbOffset + 48, 0);
    iocbs.set(LONG, iocbOffset + 56, 0);
    preconditions[count] = precondition;
    blockers[count] = blocker;
    hasMultipleBlockers |= blockers[count++] != blockers[0];
    return true;
  }

  @Override
  public void onSubmit(Runnable action) {
    nonAioBatch.onSubmit(action);
  }

  @Override
  public void setAwaited(boolean awaited) {
    this.awaited = awaited;
  }

  @Override
  public boolean isAwaited() {
    return awaited;
  }

  @Override
  public void submit() {
    submit(engine.sharedContext());
  }

  @Override
  public void submitAndDeliver() {
    Optional<AioContext> own =
        count == 0 || count > engine.waitingPool().maxRequests()
            ? Optional.empty()
            : engine.waitingPool().tryAcquire();
    if (own.isEmpty()) {
      submit();
      return;
    }
    try {
      submit(own.get());
    } finally {
      engine.deliverOwn(own.get(), engine.waitingPool());
    }
  }

  @Override
  public boolean submitAndDeliverSome(long nanos) {
    if (pollingContext == null && count > 0) {
      pollingContext = pollsToSkip > 0 ? null : engine.pollingPool().tryAcquire().orElse(null);
      pollsToSkip = Math.max(0, pollsToSkip - 1);
    }
    if (pollingContext == null) {
      submit();
      return false;
    }
    boolean submitted = false;
    try {
      boolean fits = pollingContext.inFlight() + count <= pollingContext.maxRequests();
      submit(fits ? pollingContext : engine.sharedContext());
      submitted = true;
    } finally {
      if (!submitted) {
        engine.deliverOnOtherThread(pollingContext, engine.pollingPool());
        pollingContext = null;
      }
    }
    return deliverSome(nanos);
  }

  private boolean deliverSome(long nanos) {
    AioEngine.Remaining rest = engine.deliverSome(pollingContext, nanos);
    if (rest != AioEngine.Remaining.MORE) {
      pollingContext = null;
    }
    if (rest == AioEngine.Remaining.HANDED_OFF) {
      pollsToSkip = POLL_BACKOFF_BATCHES;
    }
    return rest == AioEngine.Remaining.MORE;
  }

  private void submit(AioContext to) {
    // While this thread is blocked, it cannot deliver completions from its own context.
    boolean mayNeedAssist = hasMultipleBlockers || pollingContext != null;
    if (mayNeedAssist) {
      beginSubmit(pollingContext == null ? to : pollingContext);
    }
    try {
      nonAioBatch.submit();
      submitAllToKernel(to);
    } finally {
      if (mayNeedAssist) {
        endSubmit();
      }
    }
  }

  private void submitAllToKernel(AioContext to) {
    for (int next = selectNextGroup(); next > 0; next = selectNextGroup()) {
      submitToKernel(next, to);
    }
    count = 0;
    hasMultipleBlockers = false;
  }

  private synchronized void beginSubmit(AioContext to) {
    submitting = true;
    context = to;
    engine.submittingBatches().add(this);
  }

  private synchronized void endSubmit() {
    submitting = false;
    engine.submittingBatches().remove(this);
  }

  /**
   * Selects the next group of requests to submit, and returns the size of the group. The requests
   * that cannot block are submitted first. The remaining requests are grouped by the file system or
   * disk that they access.
   */
  private synchronized int selectNextGroup() {
    submitCalls++;
    long blocker = SUBMITTED;
    for (int i = 0; i < count; i++) {
      blocker = Math.min(blocker, blockers[i]);
    }
    int found = 0;
    for (int i = 0; i < count && blocker != SUBMITTED; i++) {
      if (blockers[i] == blocker) {
        blockers[i] = SUBMITTED;
        selected[found++] = i;
      }
    }
    return found;
  }

  private void submitToKernel(int requests, AioContext to) {
    TruncationDetector.beginGroup();
    int total = 0;
    for (int i = 0; i < requests; i++) {
      long iocbOffset = (long) IOCB_BYTES * selected[i];
      if (preconditions[selected[i]].getAsBoolean()) {
        iocbPointers.set(LONG, 8L * total++, iocbs.address() + iocbOffset);
      } else {
        engine.complete((int) iocbs.get(LONG, iocbOffset), Errno.EAGAIN.result());
      }
      preconditions[selected[i]] = null;
    }
    for (int submitted = 0; submitted < total; ) {
      long result = to.submit(kernel, total - submitted, iocbPointers.address() + 8L * submitted);
      if (result > 0) {
        submitted += (int) result;
      } else if (!Errno.EINTR.is(result)) {
        // The error applies only to the first request, which was not started.
        long iocbOffset = iocbPointers.get(LONG, 8L * submitted++) - iocbs.address();
        Errno errno = Errno.EOPNOTSUPP.is(result) ? Errno.EOPNOTSUPP : Errno.EAGAIN;
        engine.complete((int) iocbs.get(LONG, iocbOffset), errno.result());
      }
    }
  }

  /**
   * Returns whether the batch's thread has been stuck in one system call since the previous check.
   */
  synchronized boolean isBlocked() {
    boolean blocked = submitting && submitCalls == callsAtLastCheck;
    callsAtLastCheck = submitCalls;
    return blocked;
  }

  /** Delivers the available completions on behalf of the batch's thread, which might be blocked. */
  void deliverAvailable(AioContext.Listener listener) {
    AioContext last;
    synchronized (this) {
      last = context;
    }
    last.deliverAvailable(listener);
  }

  /** Moves the requests that have not been submitted yet into another, empty batch. */
  synchronized void moveUnsubmittedTo(AioBatch other) {
    for (int i = 0; i < count && submitting; i++) {
      if (blockers[i] != SUBMITTED) {
        long to = (long) IOCB_BYTES * other.count;
        MemorySegment.copy(iocbs, (long) IOCB_BYTES * i, other.iocbs, to, IOCB_BYTES);
        other.preconditions[other.count] = preconditions[i];
        other.blockers[other.count++] = blockers[i];
        blockers[i] = SUBMITTED;
        preconditions[i] = null;
      }
    }
    other.hasMultipleBlockers = true;
  }

  /**
   * A policy that determines whether submitting a request to a file or disk might block the
   * submitting thread. With RWF_NOWAIT, the kernel rejects a request instead of blocking.
   * RWF_NOWAIT is not used for writes to regular files, because the kernel would reject too many of
   * them. Some drivers, such as the device mapper's thin and encrypted volumes, do not support
   * RWF_NOWAIT. If a disk reports that it does not support RWF_NOWAIT, the policy remembers that
   * result.
   *
   * <p>Threading: thread-safe.
   */
  static final class BlockingPolicy {
    private static final System.Logger LOG = System.getLogger(BlockingPolicy.class.getName());

    private final String name;
    private final FileStatus file;
    private volatile boolean noWaitUnsupported;

    BlockingPolicy(String name, FileStatus file) {
      this.name = name;
      this.file = file;
    }

    /**
     * Returns the ID of the file system or disk that might block the submitting thread, or {@link
     * AioBatch#NON_BLOCKING} if the submission cannot block.
     */
    long blockerOf(Transfer transfer) {
      if (file.isBlockDevice()) {
        return noWaitUnsupported ? file.device() : AioBatch.NON_BLOCKING;
      }
      return noWaitUnsupported || transfer.isWrite() ? file.fileSystem() : AioBatch.NON_BLOCKING;
    }

    /**
     * Checks the result of a non-blocking request to learn whether the disk supports RWF_NOWAIT.
     * The outcome of this check affects later calls of {@link #blockerOf}.
     */
    void recordNonBlockingResult(Transfer transfer, int result) {
      // For a durable write, the unsupported flag may be RWF_DSYNC instead.
      if (Errno.EOPNOTSUPP.is(result) && !transfer.isDurable()) {
        noWaitUnsupported = true;
        LOG.log(Level.DEBUG, "{0} does not support non-blocking requests", name);
      }
    }
  }
}

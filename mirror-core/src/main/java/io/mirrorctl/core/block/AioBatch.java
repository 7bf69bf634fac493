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
 * another thread {@linkplain #moveRest submits} the requests for the remaining file systems.
 */
final class AioBatch implements Batch {
  static final int RWF_DSYNC = 0x2;

  /** Makes a request fail with EAGAIN if it would have to wait for a lock or an allocation. */
  static final int RWF_NOWAIT = 0x8;

  private static final ValueLayout.OfInt INT = ValueLayout.JAVA_INT;
  private static final ValueLayout.OfLong LONG = ValueLayout.JAVA_LONG;
  private static final int MAX_REQUESTS = 128;

  /** The size of {@code struct iocb} in linux/aio_abi.h. */
  private static final int BLOCK_BYTES = 64;

  static final int OP_READ = 0;
  static final int OP_WRITE = 1;
  private static final int OP_FDSYNC = 3;

  /** The empty buffer of a flush. */
  private static final ByteBuffer EMPTY_BUFFER = ByteBuffer.allocateDirect(0);

  /**
   * The value that {@link #blockers} holds for a request that can be submitted without blocking.
   * These requests are submitted first.
   */
  static final long NON_BLOCKING = -1;

  /** The value in {@link #blockers} for a request that has been submitted or is about to be. */
  private static final long SUBMITTED = Long.MAX_VALUE;

  private final AioEngine submissions;
  private final boolean acceptsBlockingRequests;
  private final AioSystemCalls kernel = new AioSystemCalls();
  private final MemorySegment blocks;
  private final MemorySegment pointers;
  private final BooleanSupplier[] permissions = new BooleanSupplier[MAX_REQUESTS];
  private final Batch others = new DefaultIoBatch();

  /**
   * For each request, the ID of the file system or disk that may block the caller, or {@link
   * #NON_BLOCKING} or {@link #SUBMITTED}.
   */
  private final long[] blockers = new long[MAX_REQUESTS];

  private final int[] chosen = new int[MAX_REQUESTS];
  private int count;

  /**
   * Whether the requests go to more than one file system or disk on which they could block. If a
   * batch spans several file systems, one blocked file system can delay the requests to the others.
   */
  private boolean severalBlockers;

  @GuardedBy("this")
  private boolean submitting;

  /**
   * The AIO context that this batch is using. If this batch's thread is blocked, another thread
   * delivers the completions from the context.
   */
  @GuardedBy("this")
  private AioContext context;

  /**
   * The number of calls to the kernel, which {@link #isBlocked} uses to detect a lack of progress.
   */
  @GuardedBy("this")
  private int calls;

  @GuardedBy("this")
  private int callsSeen;

  /**
   * After a wait for completions times out, the submitting thread skips polling for this many batches. Another thread delivers the completions of those batches.
   */
  private static final int PAUSE = 16;

  private int pause;

  /**
   * The AIO context that the submitting thread is polling for completions, a few at a time. The
   * field is null while the submitting thread is not polling any context.
   */
  private AioContext kept;

  /**
   * Creates an empty batch.
   *
   * @param takesHolders whether the batch accepts writes to files, which may block the submitting
   *     thread
   */
  AioBatch(AioEngine submissions, boolean takesHolders) {
    this.submissions = submissions;
    this.acceptsBlockingRequests = takesHolders;
    this.context = submissions.common();
    Arena arena = Arena.ofAuto();
    blocks = arena.allocate((long) BLOCK_BYTES * MAX_REQUESTS, 64);
    pointers = arena.allocate(8L * MAX_REQUESTS, 8);
  }

  @Override
  public boolean hasRoom() {
    return count < MAX_REQUESTS && submissions.places().isAnyFree();
  }

  /** Returns whether the batch accepts requests that may block the submitting thread. */
  boolean acceptsBlockingRequests() {
    return acceptsBlockingRequests;
  }

  /**
   * Adds an fdatasync, which a kernel thread executes.
   *
   * @return false if the batch is full
   */
  boolean addFlush(int descriptor, BooleanSupplier mayBegin, AioEngine.Completion ended) {
    return add(OP_FDSYNC, descriptor, 0, EMPTY_BUFFER, 0, NON_BLOCKING, mayBegin, ended);
  }

  /**
   * Adds a request for the remaining bytes of a buffer.
   *
   * @param holder the file system or disk that may block the submitting thread indefinitely, or
   *     {@link #NON_BLOCKING}
   * @param mayBegin checked immediately before the request is submitted; if it returns false, the
   *     request fails with EAGAIN
   * @return false if the batch is full
   */
  boolean add(
      int operation,
      int descriptor,
      long offset,
      ByteBuffer buffer,
      int flags,
      long holder,
      BooleanSupplier mayBegin,
      AioEngine.Completion ended) {
    int place =
        count == MAX_REQUESTS
            ? -1
            : submissions.places().take(new AioRequestTable.Entry(ended, buffer));
    if (place < 0) {
      return false;
    }
    long block = (long) BLOCK_BYTES * count;
    blocks.set(LONG, block, place);
    blocks.set(INT, block + 8, 0);
    blocks.set(INT, block + 12, flags);
    blocks.set(LONG, block + 16, operation | (long) descriptor << 32);
    long address = buffer.hasRemaining() ? MemorySegment.ofBuffer(buffer).address() : 0;
    blocks.set(LONG, block + 24, address);
    blocks.set(LONG, block + 32, buffer.remaining());
    blocks.set(LONG, block + 40, offset);
    blocks.set(LONG, block + 48, 0);
    blocks.set(LONG, block + 56, 0);
    permissions[count] = mayBegin;
    blockers[count] = holder;
    severalBlockers |= blockers[count++] != blockers[0];
    return true;
  }

  @Override
  public void onSubmit(Runnable begin) {
    others.onSubmit(begin);
  }

  @Override
  public void submit() {
    submit(submissions.common());
  }

  @Override
  public void submitAndDeliver() {
    Optional<AioContext> own =
        count == 0 || count > submissions.own().requests()
            ? Optional.empty()
            : submissions.own().take();
    if (own.isEmpty()) {
      submit();
      return;
    }
    try {
      submit(own.get());
    } finally {
      submissions.deliverOwn(own.get(), submissions.own());
    }
  }

  @Override
  public boolean submitAndDeliverSome(long nanos) {
    if (kept == null && count > 0) {
      kept = pause > 0 ? null : submissions.busy().take().orElse(null);
      pause = Math.max(0, pause - 1);
    }
    if (kept == null) {
      submit();
      return false;
    }
    boolean submitted = false;
    try {
      boolean fits = kept.inFlight() + count <= kept.requests();
      submit(fits ? kept : submissions.common());
      submitted = true;
    } finally {
      if (!submitted) {
        submissions.deliverOnOtherThread(kept, submissions.busy());
        kept = null;
      }
    }
    return deliverSome(nanos);
  }

  private boolean deliverSome(long nanos) {
    AioEngine.Remaining rest = submissions.deliverSome(kept, nanos);
    if (rest != AioEngine.Remaining.MORE) {
      kept = null;
    }
    if (rest == AioEngine.Remaining.TOLD_ELSEWHERE) {
      pause = PAUSE;
    }
    return rest == AioEngine.Remaining.MORE;
  }

  private void submit(AioContext to) {
    // While this thread is blocked, it cannot deliver completions from its own context.
    boolean helped = severalBlockers || kept != null;
    if (helped) {
      begin(kept == null ? to : kept);
    }
    try {
      others.submit();
      submitAllToKernel(to);
    } finally {
      if (helped) {
        end();
      }
    }
  }

  private void submitAllToKernel(AioContext to) {
    for (int next = choose(); next > 0; next = choose()) {
      submitToKernel(next, to);
    }
    count = 0;
    severalBlockers = false;
  }

  private synchronized void begin(AioContext to) {
    submitting = true;
    context = to;
    submissions.submitting().add(this);
  }

  private synchronized void end() {
    submitting = false;
    submissions.submitting().remove(this);
  }

  /**
   * Selects the next group of requests to submit, and returns the size of the group. The requests
   * that cannot block are submitted first. The remaining requests are grouped by the file system or
   * disk that they access.
   */
  private synchronized int choose() {
    calls++;
    long holder = SUBMITTED;
    for (int i = 0; i < count; i++) {
      holder = Math.min(holder, blockers[i]);
    }
    int found = 0;
    for (int i = 0; i < count && holder != SUBMITTED; i++) {
      if (blockers[i] == holder) {
        blockers[i] = SUBMITTED;
        chosen[found++] = i;
      }
    }
    return found;
  }

  private void submitToKernel(int requests, AioContext to) {
    int all = 0;
    for (int i = 0; i < requests; i++) {
      long block = (long) BLOCK_BYTES * chosen[i];
      if (permissions[chosen[i]].getAsBoolean()) {
        pointers.set(LONG, 8L * all++, blocks.address() + block);
      } else {
        submissions.end((int) blocks.get(LONG, block), Errno.EAGAIN.result());
      }
      permissions[chosen[i]] = null;
    }
    for (int given = 0; given < all; ) {
      long result = to.submit(kernel, all - given, pointers.address() + 8L * given);
      if (result > 0) {
        given += (int) result;
      } else if (!Errno.EINTR.is(result)) {
        // The error applies only to the first request, which was not started.
        long block = pointers.get(LONG, 8L * given++) - blocks.address();
        Errno known = Errno.EOPNOTSUPP.is(result) ? Errno.EOPNOTSUPP : Errno.EAGAIN;
        submissions.end((int) blocks.get(LONG, block), known.result());
      }
    }
  }

  /**
   * Returns whether the batch's thread has been stuck in one system call since the previous check.
   */
  synchronized boolean isBlocked() {
    boolean held = submitting && calls == callsSeen;
    callsSeen = calls;
    return held;
  }

  /** Delivers the available completions on behalf of the batch's thread, which may be blocked. */
  void deliverAvailable(AioContext.Listener listener) {
    AioContext last;
    synchronized (this) {
      last = context;
    }
    last.deliverAvailable(listener);
  }

  /** Moves the requests that have not been submitted yet into another, empty batch. */
  synchronized void moveRest(AioBatch other) {
    for (int i = 0; i < count && submitting; i++) {
      if (blockers[i] != SUBMITTED) {
        long to = (long) BLOCK_BYTES * other.count;
        MemorySegment.copy(blocks, (long) BLOCK_BYTES * i, other.blocks, to, BLOCK_BYTES);
        other.permissions[other.count] = permissions[i];
        other.blockers[other.count++] = blockers[i];
        blockers[i] = SUBMITTED;
        permissions[i] = null;
      }
    }
    other.severalBlockers = true;
  }

  /**
   * A policy that determines whether submitting a request to a file or disk may block the
   * submitting thread. With RWF_NOWAIT, the kernel rejects a request instead of blocking.
   * RWF_NOWAIT is not used for writes to files, because the kernel rejects those writes too often.
   * Some drivers, such as the device mapper's thin and encrypted volumes, do not support
   * RWF_NOWAIT. If a disk reports that it does not support RWF_NOWAIT, the policy remembers that
   * result.
   *
   * <p>Threading: thread-safe.
   */
  static final class BlockingPolicy {
    private static final System.Logger LOG = System.getLogger(BlockingPolicy.class.getName());

    private final String name;
    private final FileStatus file;
    private volatile boolean unavoidable;

    BlockingPolicy(String name, FileStatus file) {
      this.name = name;
      this.file = file;
    }

    /**
     * Returns the ID of the file system or disk that may block the thread, or {@link
     * AioBatch#NON_BLOCKING}.
     */
    long blockerOf(Transfer transfer) {
      if (file.isBlockDevice()) {
        return unavoidable ? file.device() : AioBatch.NON_BLOCKING;
      }
      return unavoidable || transfer.isWrite() ? file.fileSystem() : AioBatch.NON_BLOCKING;
    }

    /**
     * Records the result of a request that was submitted as non-blocking, on the advice of {@link
     * #blockerOf}.
     */
    void recordNonBlockingResult(Transfer transfer, int result) {
      // For a durable write, the unsupported flag may be RWF_DSYNC instead.
      if (Errno.EOPNOTSUPP.is(result) && !transfer.isDurable()) {
        unavoidable = true;
        LOG.log(Level.DEBUG, "{0} does not support non-blocking requests", name);
      }
    }
  }
}

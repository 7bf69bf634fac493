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
 * A batch of disk requests that are submitted to the kernel with a single io_submit. Requests that
 * a frozen file system could block are submitted after the others, with one call per file system.
 * If the caller blocks, another thread {@linkplain #moveRest takes over} the remaining requests to
 * other file systems.
 */
final class AioBatch implements Batch {
  static final int RWF_DSYNC = 0x2;

  /** Makes a request fail with EAGAIN if it would have to wait for a lock or an allocation. */
  static final int RWF_NOWAIT = 0x8;

  private static final ValueLayout.OfInt INT = ValueLayout.JAVA_INT;
  private static final ValueLayout.OfLong LONG = ValueLayout.JAVA_LONG;
  private static final int MOST = 128;

  /** The size of {@code struct iocb} in linux/aio_abi.h. */
  private static final int BLOCK_BYTES = 64;

  static final int OP_READ = 0;
  static final int OP_WRITE = 1;
  private static final int OP_FDSYNC = 3;

  /** The empty buffer of a flush. */
  private static final ByteBuffer NOTHING = ByteBuffer.allocateDirect(0);

  /** The blocker ID of requests that cannot block the caller. They are submitted first. */
  static final long NOBODY = -1;

  /** Marks a request that has been submitted or is about to be. */
  private static final long GONE = Long.MAX_VALUE;

  private final Submissions submissions;
  private final boolean takesHolders;
  private final Syscall kernel = new Syscall();
  private final MemorySegment blocks;
  private final MemorySegment pointers;
  private final BooleanSupplier[] permissions = new BooleanSupplier[MOST];
  private final Batch others = new PlainBatch();

  /**
   * For each request, the ID of the file system or disk that may block the caller, or {@link
   * #NOBODY} or {@link #GONE}.
   */
  private final long[] holders = new long[MOST];

  private final int[] chosen = new int[MOST];
  private int count;

  /** Whether one file system may block the caller while there are requests to others. */
  private boolean severalHolders;

  @GuardedBy("this")
  private boolean submitting;

  /** The context whose completions another thread delivers if this batch's thread is blocked. */
  @GuardedBy("this")
  private AioContext context;

  /** Incremented for each call to the kernel. */
  @GuardedBy("this")
  private int calls;

  @GuardedBy("this")
  private int callsSeen;

  /**
   * After a wait for completions times out, another thread delivers the completions of this many
   * batches.
   */
  private static final int PAUSE = 16;

  private int pause;

  /**
   * The context whose completions the batch's user delivers incrementally, or null if there is
   * none.
   */
  private AioContext kept;

  /**
   * Creates an empty batch.
   *
   * @param takesHolders whether the batch accepts writes to files, which may block its user
   */
  AioBatch(Submissions submissions, boolean takesHolders) {
    this.submissions = submissions;
    this.takesHolders = takesHolders;
    this.context = submissions.common();
    Arena arena = Arena.ofAuto();
    blocks = arena.allocate((long) BLOCK_BYTES * MOST, 64);
    pointers = arena.allocate(8L * MOST, 8);
  }

  @Override
  public boolean hasRoom() {
    return count < MOST && submissions.places().isAnyFree();
  }

  /** Returns whether the batch accepts requests that may block the submitting thread. */
  boolean takesHolders() {
    return takesHolders;
  }

  /**
   * Adds an fdatasync, which a kernel thread executes.
   *
   * @return false if the batch is full
   */
  boolean addFlush(int descriptor, BooleanSupplier mayBegin, Submissions.Ended ended) {
    return add(OP_FDSYNC, descriptor, 0, NOTHING, 0, NOBODY, mayBegin, ended);
  }

  /**
   * Adds a request for the remaining bytes of a buffer.
   *
   * @param holder the file system or disk that may block the submitting thread indefinitely, or
   *     {@link #NOBODY}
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
      Submissions.Ended ended) {
    int place = count == MOST ? -1 : submissions.places().take(new Places.Place(ended, buffer));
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
    holders[count] = holder;
    severalHolders |= holders[count++] != holders[0];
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
  public void submitAndTell() {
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
      submissions.tellOwn(own.get(), submissions.own());
    }
  }

  @Override
  public boolean submitAndTellSome(long nanos) {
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
      boolean fits = kept.underWay() + count <= kept.requests();
      submit(fits ? kept : submissions.common());
      submitted = true;
    } finally {
      if (!submitted) {
        submissions.tellElsewhere(kept, submissions.busy());
        kept = null;
      }
    }
    return tellSome(nanos);
  }

  private boolean tellSome(long nanos) {
    Submissions.Rest rest = submissions.tellSome(kept, nanos);
    if (rest != Submissions.Rest.MORE) {
      kept = null;
    }
    if (rest == Submissions.Rest.TOLD_ELSEWHERE) {
      pause = PAUSE;
    }
    return rest == Submissions.Rest.MORE;
  }

  private void submit(AioContext to) {
    // While this thread is blocked, it cannot deliver completions from its own context.
    boolean helped = severalHolders || kept != null;
    if (helped) {
      begin(kept == null ? to : kept);
    }
    try {
      others.submit();
      handOverAll(to);
    } finally {
      if (helped) {
        end();
      }
    }
  }

  private void handOverAll(AioContext to) {
    for (int next = choose(); next > 0; next = choose()) {
      handOver(next, to);
    }
    count = 0;
    severalHolders = false;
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
   * Selects all requests that have the same blocker, starting with the non-blocking requests, and
   * returns their number.
   */
  private synchronized int choose() {
    calls++;
    long holder = GONE;
    for (int i = 0; i < count; i++) {
      holder = Math.min(holder, holders[i]);
    }
    int found = 0;
    for (int i = 0; i < count && holder != GONE; i++) {
      if (holders[i] == holder) {
        holders[i] = GONE;
        chosen[found++] = i;
      }
    }
    return found;
  }

  private void handOver(int requests, AioContext to) {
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
      } else if (!Errno.EINTR.is(
          result)) { // The error applies only to the first request, which was not started.
        long block = pointers.get(LONG, 8L * given++) - blocks.address();
        Errno known = Errno.EOPNOTSUPP.is(result) ? Errno.EOPNOTSUPP : Errno.EAGAIN;
        submissions.end((int) blocks.get(LONG, block), known.result());
      }
    }
  }

  /**
   * Returns whether the batch's thread has stayed in a single kernel call since this method was
   * last called.
   */
  synchronized boolean isHeld() {
    boolean held = submitting && calls == callsSeen;
    callsSeen = calls;
    return held;
  }

  /** Delivers the available completions on behalf of the batch's thread, which may be blocked. */
  void tellEnded(AioContext.Listener listener) {
    AioContext last;
    synchronized (this) {
      last = context;
    }
    last.tellEnded(listener);
  }

  /** Moves the requests that have not been submitted yet into another, empty batch. */
  synchronized void moveRest(AioBatch other) {
    for (int i = 0; i < count && submitting; i++) {
      if (holders[i] != GONE) {
        long to = (long) BLOCK_BYTES * other.count;
        MemorySegment.copy(blocks, (long) BLOCK_BYTES * i, other.blocks, to, BLOCK_BYTES);
        other.permissions[other.count] = permissions[i];
        other.holders[other.count++] = holders[i];
        holders[i] = GONE;
        permissions[i] = null;
      }
    }
    other.severalHolders = true;
  }

  /**
   * Determines whether submitting a request to a file or disk may block the submitting thread. The
   * kernel can be asked to reject a request instead of blocking. That does not work for writes to
   * files, which it rejects too often, or with every driver; the device mapper's thin and encrypted
   * volumes do not support it. Once a disk reports that it lacks support, the result is remembered.
   *
   * <p>Threading: thread-safe.
   */
  static final class CallerWait {
    private static final System.Logger LOG = System.getLogger(CallerWait.class.getName());

    private final String name;
    private final FileStatus file;
    private volatile boolean unavoidable;

    CallerWait(String name, FileStatus file) {
      this.name = name;
      this.file = file;
    }

    /**
     * Returns the ID of the file system or disk that may block the thread, or {@link
     * AioBatch#NOBODY}.
     */
    long holder(Transfer transfer) {
      if (file.isBlockDevice()) {
        return unavoidable ? file.device() : AioBatch.NOBODY;
      }
      return unavoidable || transfer.isWrite() ? file.fileSystem() : AioBatch.NOBODY;
    }

    /** Records the result of a request that {@link #holder} classified as non-blocking. */
    void refusedToWait(Transfer transfer, int result) {
      // For a durable write, the unsupported flag may be RWF_DSYNC instead.
      if (Errno.EOPNOTSUPP.is(result) && !transfer.isDurable()) {
        unavoidable = true;
        LOG.log(Level.DEBUG, "{0} does not support non-blocking requests", name);
      }
    }
  }
}

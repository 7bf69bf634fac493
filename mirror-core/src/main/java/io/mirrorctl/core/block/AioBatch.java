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
 * Requests to disks, handed to the kernel by one io_submit; those that a frozen file system could
 * hold by one call for each file system, after the others. If the caller is held, another thread
 * {@linkplain #moveRest takes on} what is left for other file systems.
 */
final class AioBatch implements Batch {
  static final int RWF_DSYNC = 0x2;

  /** Fails with EAGAIN what would have to wait for a lock or an allocation. */
  static final int RWF_NOWAIT = 0x8;

  private static final ValueLayout.OfInt INT = ValueLayout.JAVA_INT;
  private static final ValueLayout.OfLong LONG = ValueLayout.JAVA_LONG;
  private static final int MOST = 128;

  /** {@code struct iocb} of linux/aio_abi.h. */
  private static final int BLOCK_BYTES = 64;

  static final int OP_READ = 0;
  static final int OP_WRITE = 1;
  private static final int OP_FDSYNC = 3;

  /** Of a flush. */
  private static final ByteBuffer NOTHING = ByteBuffer.allocateDirect(0);

  /** The holder of what holds nobody: handed over first. */
  static final long NOBODY = -1;

  /** Handed over, or about to be. */
  private static final long GONE = Long.MAX_VALUE;

  private final Submissions submissions;
  private final boolean takesHolders;
  private final Syscall kernel = new Syscall();
  private final MemorySegment blocks;
  private final MemorySegment pointers;
  private final BooleanSupplier[] permissions = new BooleanSupplier[MOST];
  private final Batch others = new PlainBatch();

  /** What may hold the caller, or {@link #NOBODY}, or {@link #GONE}. */
  private final long[] holders = new long[MOST];

  private final int[] chosen = new int[MOST];
  private int count;

  /** Whether a file system may hold the caller while there are requests to others. */
  private boolean severalHolders;

  @GuardedBy("this")
  private boolean submitting;

  /** The context for those of its requests that can hold up later ones. */
  @GuardedBy("this")
  private AioContext context;

  /** Rises with each call to the kernel. */
  @GuardedBy("this")
  private int calls;

  @GuardedBy("this")
  private int callsSeen;

  /** After a wait in vain, another thread delivers the completions of this many batches. */
  private static final int PAUSE = 16;

  private int pause;

  /**
   * Has requests whose completions the batch's user delivers bit by bit; null if there are none.
   */
  private AioContext kept;

  /**
   * @param takesHolders whether it takes writes to files, by which its user may be held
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

  /** Whether it takes requests that may block the submitting thread. */
  boolean takesHolders() {
    return takesHolders;
  }

  /**
   * Adds an fdatasync, which a thread of the kernel's does.
   *
   * @return false if there is no room
   */
  boolean addFlush(int descriptor, BooleanSupplier mayBegin, Submissions.Ended ended) {
    return add(OP_FDSYNC, descriptor, 0, NOTHING, 0, NOBODY, mayBegin, ended);
  }

  /**
   * Adds a request of all that remains in a buffer.
   *
   * @param holder the file system or disk that may block the submitting thread indefinitely, or
   *     {@link #NOBODY}
   * @param mayBegin asked right before it is handed over; if not, it ends with EAGAIN
   * @return false if there is no room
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
    // while this thread is blocked, it delivers no completions from a context of its own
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

  /** Takes all requests of one holder, of nobody first; returns how many. */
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
      } else if (!Errno.EINTR.is(result)) { // that of the first alone, which was not begun
        long block = pointers.get(LONG, 8L * given++) - blocks.address();
        Errno known = Errno.EOPNOTSUPP.is(result) ? Errno.EOPNOTSUPP : Errno.EAGAIN;
        submissions.end((int) blocks.get(LONG, block), known.result());
      }
    }
  }

  /** Whether its thread has been in one call to the kernel since this was asked before. */
  synchronized boolean isHeld() {
    boolean held = submitting && calls == callsSeen;
    callsSeen = calls;
    return held;
  }

  /** Delivers available completions, as the batch's thread may be blocked before it can. */
  void tellEnded(AioContext.Listener listener) {
    AioContext last;
    synchronized (this) {
      last = context;
    }
    last.tellEnded(listener);
  }

  /** Moves what was not handed over yet into another, empty batch. */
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
   * Whether handing over a request to a file or disk may hold the thread that does it. The kernel
   * can be asked to refuse instead, but not for writes to files, which it refuses too often, and
   * not by every driver: of the device mapper's, thin and encrypted volumes cannot. What such a
   * disk answers once is remembered.
   *
   * <p>Threading: any thread.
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

    /** What may hold the thread, as a number, or {@link AioBatch#NOBODY}. */
    long holder(Transfer transfer) {
      if (file.isBlockDevice()) {
        return unavoidable ? file.device() : AioBatch.NOBODY;
      }
      return unavoidable || transfer.isWrite() ? file.fileSystem() : AioBatch.NOBODY;
    }

    /** Hears how a request ended for which {@link #holder} was nobody. */
    void refusedToWait(Transfer transfer, int result) {
      // of a durable write, the other flag may be what is not supported
      if (Errno.EOPNOTSUPP.is(result) && !transfer.isDurable()) {
        unavoidable = true;
        LOG.log(Level.DEBUG, "{0} does not support non-blocking requests", name);
      }
    }
  }
}

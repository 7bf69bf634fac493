package io.mirrorctl.core.array.internal.member;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.WritesOutException;
import io.mirrorctl.core.array.internal.member.DiskRequest.LateException;
import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.BlockSizes;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.DiskWrapper;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.LeasedDevice;
import io.mirrorctl.core.block.RemoteSessions;
import io.mirrorctl.core.block.ShutdownListener;
import io.mirrorctl.core.block.ShutdownListener.Vote;
import io.mirrorctl.core.block.Submissions;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.lang.System.Logger.Level;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicReference;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.IntSupplier;
import org.jspecify.annotations.Nullable;

/**
 * The disk of a member as its array uses it: nobody has to wait for its answers. Each call becomes
 * a {@link DiskRequest}. When the disk is {@linkplain #giveUp given up}, all callers get an error
 * at once, and their requests are abandoned: what they write may reach the disk at any later time.
 * So the disk is not {@linkplain #takeBack taken back} before they have returned.
 *
 * <p>Threading: any thread. A request that runs on a thread keeps it until the disk answers; as no
 * new ones are sent to a disk that was given up, those are no more than its users had under way.
 */
public final class MemberDevice extends DiskWrapper {
  /** The cause of failure of a disk whose server is shutting down. */
  public static final String SERVER_STOPPING = "its disk server announced a shutdown";

  private static final System.Logger LOG = System.getLogger(MemberDevice.class.getName());

  /** What was sent to a disk that works is answered in this time. */
  private static final long SOON_NANOS = TimeUnit.SECONDS.toNanos(1);

  /** What has waited for a disk that is back is answered in this time. */
  private static final long BACKLOG_NANOS = TimeUnit.SECONDS.toNanos(5);

  /** So long a disk that is about to be removed may still keep requests waiting. */
  private static final long DISMISSED_NANOS = TimeUnit.MILLISECONDS.toNanos(500);

  private final DiskWatch watch;
  private final Env env;
  private final HangDetector detector = new HangDetector();
  private final ReentrantLock lock = new ReentrantLock();
  private final Condition returned = lock.newCondition();

  /** How many threads wait for requests to return. */
  private final AtomicInteger waiting = new AtomicInteger();

  /** Why nothing is sent to it any more; null while it is in use. Changed under the lock. */
  private volatile String givenUp;

  private volatile String dismissal;
  private volatile boolean lagging;

  /** Whether the disk's server has announced its shutdown and is still serving. */
  private volatile boolean stopping;

  public MemberDevice(BlockDevice device, DiskWatch watch, Env env) {
    super(device);
    this.watch = watch;
    this.env = env;
  }

  // ---- requests

  /**
   * A read, to be submitted.
   *
   * @param inTime whether the caller can read another member: then the read ends with a {@link
   *     LateException} if it takes longer than usual
   */
  DiskRequest reading(long offset, ByteBuffer into, boolean inTime) {
    int length = into.remaining();
    long late = inTime ? watch.reads().late(length) : DiskRequest.NEVER_LATE;
    ByteBuffer copy = null;
    try {
      copy = AlignedBuffers.shared().acquire(length);
    } catch (OutOfMemoryError e) {
      noMemory(length, e);
    }
    return new DiskRequest.Read(this, offset, into, copy, late);
  }

  /**
   * A write, to be submitted.
   *
   * @param done called if it succeeds, before its caller hears of that
   */
  DiskRequest writing(long offset, SentBytes bytes, Set<WriteOption> options, Runnable done) {
    ByteBuffer copy = null;
    try {
      copy = bytes.take();
    } catch (OutOfMemoryError e) {
      noMemory(bytes.length(), e);
    }
    return new DiskRequest.Write(this, offset, bytes, copy, options, done);
  }

  /** That is not the disk's fault. */
  private void noMemory(int bytes, OutOfMemoryError e) {
    LOG.log(Level.WARNING, "{0}: no memory for a copy of {1} bytes: {2}", name(), bytes, e);
  }

  /** A flush, to be submitted. */
  DiskRequest flushing() {
    return new DiskRequest.Flush(this);
  }

  @Override
  public void read(long offset, ByteBuffer into) throws IOException {
    read(offset, into, false);
  }

  /** As {@link #reading}, and waits; nothing is read if it is late. */
  public void read(long offset, ByteBuffer into, boolean inTime) throws IOException {
    if (into.hasRemaining()) {
      reading(offset, into, inTime).carryOut(Submissions.ofThread().orElse(null));
      into.position(into.limit());
    }
  }

  @Override
  public void write(long offset, ByteBuffer from, Set<WriteOption> options) throws IOException {
    if (from.hasRemaining()) {
      var bytes = new SentBytes(from, AlignedBuffers.shared());
      writing(offset, bytes, options, () -> {}).carryOut(null);
      from.position(from.limit());
    }
  }

  @Override
  public void flush() throws IOException {
    flushing().carryOut(null);
  }

  @Override
  public void discard(long offset, long length, Set<WriteOption> options) throws IOException {
    call(true, () -> device.discard(offset, length, options));
  }

  @Override
  public void writeZeroes(long offset, long length, Set<WriteOption> options) throws IOException {
    call(true, () -> device.writeZeroes(offset, length, options));
  }

  @Override
  public List<Extent> extents(long offset, long length) throws IOException {
    var found = new AtomicReference<List<Extent>>();
    call(false, () -> found.set(device.extents(offset, length)));
    return found.get();
  }

  @Override
  public long remeasure() throws IOException {
    long[] size = new long[1];
    call(false, () -> size[0] = device.remeasure());
    return size[0];
  }

  private void call(boolean change, IoTask task) throws IOException {
    new DiskRequest.Other(this, change, task).carryOut(null);
  }

  /** None is longer than the pool's buffers. */
  @Override
  public BlockSizes blockSizes() {
    BlockSizes sizes = device.blockSizes();
    return sizes.maximum() <= AlignedBuffers.LARGEST
        ? sizes
        : new BlockSizes(sizes.minimum(), sizes.preferred(), AlignedBuffers.LARGEST);
  }

  // ---- for a request

  /** The one way to the disk: see {@link DiskRequest#submit}. */
  void submit(DiskRequest request, @Nullable Batch batch, boolean waits) {
    detector.sent(request); // first: giveUp sees the request, or this sees that it is given up
    String reason = givenUp;
    if (reason != null) {
      boolean awaited = detector.withdrawn(request);
      signalReturned();
      request.ended(awaited, gone(reason));
    } else if (!joins(request, batch, waits)) {
      if (waits) {
        runSoon(request, batch);
      } else {
        request.toThread();
      }
    }
  }

  /** Whether the request begins when the batch is submitted. */
  private boolean joins(DiskRequest request, @Nullable Batch batch, boolean waits) {
    try {
      watch.look(this); // first: what the batch has stays there if anything is thrown
      if (batch != null && request.start(batch)) {
        return true;
      }
      if (batch != null && !waits) {
        batch.onSubmit(request::toThread);
        return true;
      }
    } catch (RuntimeException | Error e) { // no memory, say; the try on a thread will show
      LOG.log(Level.WARNING, "{0}: a request was not started: {1}", name(), e);
    }
    return false;
  }

  /** All threads may be waiting for requests, so a caller that waits does without one. */
  private void runSoon(DiskRequest request, @Nullable Batch batch) {
    try {
      env.io().execute(request);
    } catch (RejectedExecutionException | OutOfMemoryError noThread) {
      if (batch != null) {
        batch.submit(); // other disks do not wait for this one
      }
      request.run();
    }
  }

  /** The disk itself, which may keep its caller for ever. */
  BlockDevice unguarded() {
    return device;
  }

  Env env() {
    return env;
  }

  /** As {@link DiskWatch#threads}. */
  AtomicInteger threads() {
    return watch.threads();
  }

  void readTook(long nanos) {
    watch.reads().took(nanos);
  }

  /** The disk has answered; returns whether somebody still waited for it. */
  boolean answered(DiskRequest request) {
    boolean awaited = detector.answered(request);
    if (lagging) {
      lagging = detector.isLagging();
    }
    signalReturned();
    return awaited;
  }

  /** Nobody is to wait for it any more; returns whether somebody did. */
  boolean left(DiskRequest request) {
    return detector.left(request);
  }

  private void signalReturned() {
    if (waiting.get() > 0) {
      lock.lock();
      try {
        returned.signalAll();
      } finally {
        lock.unlock();
      }
    }
  }

  private DeviceException gone(String reason) {
    return new DeviceException(IoFailure.TIMEOUT, name() + ": " + reason);
  }

  // ---- what the array does with the disk

  /** Passes the shutdown announcements of the disk's server to the array from now on. */
  public void followShutdowns() {
    onShutdown(
        new ShutdownListener() {
          @Override
          public Vote announced() {
            stopping = true;
            return watch.shutdownAnnounced(MemberDevice.this);
          }

          @Override
          public void ended() {
            stopping = false;
          }
        });
  }

  public boolean isStopping() {
    return stopping;
  }

  /** An announced shutdown counts, so that the disk is neither relied on nor re-added. */
  @Override
  public Optional<String> trouble() {
    return stopping ? Optional.of(SERVER_STOPPING) : super.trouble();
  }

  /** Returns whether the disk is in use and connected, and no failure or shutdown is known. */
  public boolean isAvailable() {
    return !isGivenUp() && isConnected() && trouble().isEmpty();
  }

  /**
   * The array is about to go on without it: as soon as it keeps a request waiting it is given up.
   *
   * @param cause for people; null if it stays after all
   */
  public void dismiss(@Nullable String cause) {
    dismissal = cause;
  }

  public boolean isDismissed() {
    return dismissal != null;
  }

  /** Requests that wait for the device, and all later ones, get an error at once. */
  public void giveUp(String reason) {
    lock.lock();
    try {
      if (givenUp == null) {
        givenUp = reason;
      }
      for (HangDetector.Sent request : detector.awaited()) {
        ((DiskRequest) request).leave(gone(reason));
      }
      returned.signalAll();
    } finally {
      lock.unlock();
    }
    leaveBehind();
  }

  /** A wait for this node's I/O to return need not include what was sent to this disk. */
  public void leaveBehind() {
    if (device instanceof LeasedDevice leased) {
      leased.leaveBehind();
    }
  }

  public boolean isGivenUp() {
    return givenUp != null;
  }

  /**
   * Requests are sent to it again.
   *
   * @throws ArrayException if something that was sent before may still reach the disk
   */
  public void takeBack() throws IOException {
    lock.lock();
    try {
      if (!returns(detector::changes, SOON_NANOS) || isInDoubt()) {
        throw writesOut();
      }
      givenUp = null;
      dismissal = null;
    } finally {
      lock.unlock();
    }
  }

  /** Lock held. Whether nothing is out, or so soon. */
  private boolean returns(IntSupplier out, long nanos) throws InterruptedIOException {
    long end = env.ticker().read() + nanos;
    waiting.incrementAndGet();
    try {
      while (out.getAsInt() > 0) {
        long left = end - env.ticker().read();
        if (left <= 0) {
          return false;
        }
        env.await(lock, returned, left);
      }
      return true;
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new InterruptedIOException(
          "interrupted while waiting for earlier requests to " + name() + " to complete");
    } finally {
      waiting.decrementAndGet();
    }
  }

  /** Why it cannot be taken back, if something that was sent to it may still change it. */
  public Optional<ArrayException> stillOut() {
    return detector.changes() > 0 || isInDoubt() ? Optional.of(writesOut()) : Optional.empty();
  }

  private ArrayException writesOut() {
    int changes = detector.changes();
    String what =
        changes == 0
            ? ("%s: the connection was lost with writes in flight, which its server"
                    + " may still execute; try again when the server has been responding for"
                    + " 10 s")
                .formatted(name())
            : "%s: %d writes that were sent to it before have not returned, and could still change it; try again when the disk has answered them"
                .formatted(name(), changes);
    return ArrayException.failed(what, new WritesOutException(name()));
  }

  /** Whether anything that was sent to it has had no answer, or may still change it. */
  public boolean owesAnswers() {
    return detector.out() > 0 || isInDoubt();
  }

  /** Whether it has answered everything, or does in some seconds, is connected, and is wanted. */
  public boolean hasAnswered() {
    return isConnected() && haveReturned() && !isDismissed();
  }

  /** Whether everything has returned from a disk that is in use, or does in some seconds. */
  private boolean haveReturned() {
    lock.lock();
    try {
      return givenUp == null && returns(detector::out, BACKLOG_NANOS) && !isInDoubt();
    } catch (InterruptedIOException e) {
      return false;
    } finally {
      lock.unlock();
    }
  }

  /** Whether nothing speaks against a request to it. */
  public boolean isAnswering() {
    return !isGivenUp() && !isSilent() && isConnected();
  }

  /** Whether somebody waits for it that has to, and it answers nothing. */
  public boolean isSilent() {
    return detector.isSilentFor(DISMISSED_NANOS);
  }

  /** Whether a read is out that took too long: until it returns, others are better asked. */
  public boolean isLagging() {
    return lagging;
  }

  /** Waits for changes unless the device is given up, and for nothing else that lasts. */
  @Override
  public void close() throws IOException {
    if (awaitChanges()) {
      device.close();
      return;
    }
    env.ioOrHere().execute(() -> IoTask.closeQuietly(device, name()));
  }

  /**
   * Waits for changes unless the device is given up, and for nothing else that lasts.
   *
   * @return whether all has returned
   */
  private boolean awaitChanges() throws InterruptedIOException {
    lock.lock();
    try {
      waiting.incrementAndGet();
      while (givenUp == null && detector.changes() > 0) {
        returned.awaitUninterruptibly();
      }
      waiting.decrementAndGet();
      return returns(detector::out, SOON_NANOS);
    } finally {
      lock.unlock();
    }
  }

  // ---- for the watch

  boolean isBusy() {
    return detector.isAwaited();
  }

  /** So much time has passed; not for what waits for a lease and has not been submitted. */
  void pass(long nanos) {
    if (device instanceof LeasedDevice leased && !leased.isUnderWay()) {
      return;
    }
    detector.pass(nanos);
    for (HangDetector.Sent request : detector.late()) {
      lagging = true;
      ((DiskRequest) request).leave(new LateException(name()));
    }
  }

  /**
   * Why the array should not wait for it any longer, if somebody has had no answer for so long.
   *
   * @param limit nanoseconds
   */
  Optional<String> overdue(long limit) {
    String dismissed = dismissal;
    if (!detector.isSilentFor(dismissed == null ? limit : DISMISSED_NANOS) || isGivenUp()) {
      return Optional.empty();
    }
    String cause =
        dismissed != null
            ? dismissed
            : "no answer for %d s".formatted(TimeUnit.NANOSECONDS.toSeconds(limit));
    return Optional.of(trouble().map(trouble -> cause + "; " + trouble).orElse(cause));
  }

  /** Whether somebody has waited for so long, and the session with its disk server is lost. */
  public boolean isUnreachableFor(long nanos) {
    return detector.isSilentFor(nanos) && sessions().flatMap(RemoteSessions::lost).isPresent();
  }

  /** Returns false while this node is out of contact with ZooKeeper. */
  public boolean hasLease() {
    return !(device instanceof LeasedDevice leased) || leased.hasLease();
  }

  /** It stays in use all the same. */
  void forgive() {
    detector.restart();
  }

  @Override
  public String toString() {
    return name();
  }
}

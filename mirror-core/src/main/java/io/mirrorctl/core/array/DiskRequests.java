package io.mirrorctl.core.array;

import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.Submissions;
import io.mirrorctl.core.block.Transfer;
import io.mirrorctl.core.block.VolatileDevice;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.lang.System.Logger.Level;
import java.util.Optional;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.IntSupplier;
import java.util.function.Predicate;

/**
 * What is sent to one disk, until it has returned. When the disk is {@linkplain #giveUp given up},
 * all waiters get an error at once, and the requests are abandoned: what they write may reach the
 * disk at any later time. So the disk is not {@linkplain #takeBack taken back} before they have
 * returned.
 *
 * <p>Threading: any thread. A request runs on a thread of {@link Env#io}, which it keeps until the
 * device answers; as no new ones are sent to a device that was given up, those are no more than its
 * users had under way.
 */
final class DiskRequests {
  private static final System.Logger LOG = System.getLogger(DiskRequests.class.getName());

  /** What was sent to a disk that works is answered in this time. */
  private static final long SOON_NANOS = TimeUnit.SECONDS.toNanos(1);

  /** What has waited for a disk that is back is answered in this time. */
  private static final long BACKLOG_NANOS = TimeUnit.SECONDS.toNanos(5);

  /** So long a disk that is about to be removed may still keep requests waiting. */
  private static final long DISMISSED_NANOS = TimeUnit.MILLISECONDS.toNanos(500);

  private static final Transfer READ = Transfer.read(_ -> {});

  private final BlockDevice device;
  private final ReadTimes reads;
  private final Runnable sent;
  private final Env env;
  private final ReentrantLock lock = new ReentrantLock();
  private final Condition returned = lock.newCondition();

  /** How many threads wait for requests to return. */
  private final AtomicInteger waiting = new AtomicInteger();

  private final HangDetector detector = new HangDetector();

  /** Why nothing is sent to it any more; null while it is in use. Changed under the lock. */
  private volatile String givenUp;

  private volatile String dismissal;

  private volatile boolean lagging;

  /**
   * @param reads gets the times that reads take
   * @param sent called when something is sent
   */
  DiskRequests(BlockDevice device, ReadTimes reads, Runnable sent, Env env) {
    this.device = device;
    this.reads = reads;
    this.sent = sent;
    this.env = env;
  }

  /** The disk's name. */
  String disk() {
    return device.name();
  }

  ReadTimes reads() {
    return reads;
  }

  Env env() {
    return env;
  }

  // ---- for a request

  /** The disk has answered; returns whether somebody still waited for it. */
  boolean answered(DiskRequest request) {
    boolean awaited = detector.answered(request);
    if (lagging) {
      lagging = detector.isLagging();
    }
    if (waiting.get() > 0) {
      tellReturned();
    }
    return awaited;
  }

  /** Nobody is to wait for it any more; returns whether somebody did. */
  boolean left(DiskRequest request) {
    return detector.left(request);
  }

  // ---- for senders of requests

  /** The request's buffer is released if it fails, in time. */
  void run(DiskRequest request) throws IOException {
    send(request);
    sent.run();
    Env.runOrHere(env.io(), request);
    request.await();
  }

  private void send(DiskRequest request) throws IOException {
    boolean registered = false;
    try {
      if (Thread.currentThread().isInterrupted()) {
        throw new InterruptedIOException("interrupted before a request to " + disk());
      }
      register(request);
      registered = true;
    } finally {
      if (!registered) {
        request.releaseBuffer();
      }
    }
  }

  /** In this order {@link #giveUp} sees the request, or this sees that the device is given up. */
  private void register(DiskRequest request) throws DeviceException {
    detector.sent(request);
    String reason = givenUp;
    if (reason != null) {
      boolean _ = withdraw(request);
      throw gone(reason);
    }
  }

  /** It was not sent after all; returns whether somebody still waited for it. */
  private boolean withdraw(DiskRequest request) {
    boolean awaited = detector.withdrawn(request);
    if (waiting.get() > 0) {
      tellReturned();
    }
    return awaited;
  }

  private void tellReturned() {
    lock.lock();
    try {
      returned.signalAll();
    } finally {
      lock.unlock();
    }
  }

  /**
   * Adds a request to a batch, if the device can begin it without waiting.
   *
   * @param kind a transfer that is like it
   * @param start begins the transfer that it is given
   */
  private boolean begin(DiskRequest request, Transfer kind, Predicate<Transfer> start) {
    try {
      sent.run(); // first: what the batch has stays there if anything is thrown
      return start.test(new Sending(kind, request));
    } catch (RuntimeException | Error e) { // no memory, say; a retry on a thread will show
      LOG.log(Level.WARNING, "{0}: a request was not started: {1}", disk(), e);
      return false;
    }
  }

  /** A request as the device sees it: not begun if nobody waits for it any more. */
  private static final class Sending extends Transfer.Passed {
    private final DiskRequest request;

    private Sending(Transfer kind, DiskRequest request) {
      super(kind);
      this.request = request;
    }

    @Override
    public boolean mayBegin() {
      return !request.isLeft();
    }

    @Override
    public void ended(Outcome outcome) {
      request.ended(outcome);
    }
  }

  /** As {@link #run}; together with what is in the thread's batch, if possible. */
  void run(DiskRequest request, long offset) throws IOException {
    Optional<Batch> batch = Submissions.ofThread();
    send(request);
    if (batch.isPresent()
        && begin(
            request, READ, read -> device.start(batch.get(), offset, request.buffer(), read))) {
      batch.get().submitAndTell();
    } else {
      sent.run();
      Env.runOrHere(env.io(), request);
    }
    request.await();
  }

  /**
   * Begins a request with the next {@link Batch#submit}.
   *
   * @param start begins the transfer that it is given
   * @return false if the device cannot; the request is forgotten then
   */
  boolean start(StartedDiskRequest request, Predicate<Transfer> start) {
    detector.sent(request); // before the question, as in register
    if (givenUp == null && begin(request, request.transfer(), start)) {
      return true;
    }
    boolean told = !withdraw(request); // by a thread that gave the device up meanwhile
    request.releaseBuffer();
    return told;
  }

  private DeviceException gone(String reason) {
    return new DeviceException(IoFailure.TIMEOUT, disk() + ": " + reason);
  }

  // ---- what the array does with the disk

  /**
   * The array is about to go on without it.
   *
   * @param cause for people; null if it stays
   */
  void dismiss(String cause) {
    dismissal = cause;
  }

  boolean isDismissed() {
    return dismissal != null;
  }

  /** Requests that wait for the device, and all later ones, get an error at once. */
  void giveUp(String reason) {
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
  }

  boolean isGivenUp() {
    return givenUp != null;
  }

  /**
   * Requests are sent to it again.
   *
   * @throws ArrayException if something that was sent before may still reach the disk
   */
  void takeBack() throws IOException {
    lock.lock();
    try {
      if (!returns(detector::changes, SOON_NANOS) || isInDoubt()) {
        throw stillOut();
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
      throw new InterruptedIOException("interrupted while old requests to " + disk() + " end");
    } finally {
      waiting.decrementAndGet();
    }
  }

  /** What keeps it from being taken back, for people. */
  ArrayException stillOut() {
    int changes = detector.changes();
    String what =
        changes == 0
            ? "%s: the connection was lost with writes under way, which its server may still carry out; try again when the server has answered for 10 s"
                .formatted(disk())
            : "%s: %d writes that were sent to it before have not returned, and could still change it; try again when the disk has answered them"
                .formatted(disk(), changes);
    return ArrayException.failed(what, new WritesOutException(disk()));
  }

  /** Whether something that was sent to it may still change it. */
  boolean isOut() {
    return detector.changes() > 0 || isInDoubt();
  }

  /** Whether anything that was sent to it has had no answer, or may still change it. */
  boolean owesAnswers() {
    return detector.out() > 0 || isInDoubt();
  }

  /** Whether a connection was lost with changes under way that may still be carried out. */
  boolean isInDoubt() {
    return device instanceof VolatileDevice disk && disk.isInDoubt();
  }

  /**
   * Waits for changes unless the device is given up, and for nothing else that lasts.
   *
   * @return whether all has returned
   */
  boolean awaitChanges() throws InterruptedIOException {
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

  /** Whether everything has returned from a disk that is in use, or does in some seconds. */
  boolean haveReturned() {
    lock.lock();
    try {
      return givenUp == null && returns(detector::out, BACKLOG_NANOS) && !isInDoubt();
    } catch (InterruptedIOException e) {
      return false;
    } finally {
      lock.unlock();
    }
  }

  // ---- for the watch

  boolean isBusy() {
    return detector.isAwaited();
  }

  /** So much time has passed. */
  void pass(long nanos) {
    detector.pass(nanos);
    for (HangDetector.Sent request : detector.late()) {
      lagging = true;
      ((DiskRequest) request).leave(new LateException(disk()));
    }
  }

  /**
   * Why the array should not wait for it any longer, if somebody has had no answer for so long.
   *
   * @param limit nanoseconds
   */
  Optional<String> overdue(long limit) {
    String dismissed = dismissal;
    boolean silent = detector.isSilentFor(dismissed == null ? limit : DISMISSED_NANOS);
    return givenUp != null || !silent
        ? Optional.empty()
        : Optional.of(
            dismissed != null
                ? dismissed
                : "no answer for %d s".formatted(TimeUnit.NANOSECONDS.toSeconds(limit)));
  }

  /** Whether somebody waits for it that has to, and it answers nothing. */
  boolean isSilent() {
    return detector.isSilentFor(DISMISSED_NANOS);
  }

  /** The same for so long. */
  boolean isSilentFor(long nanos) {
    return detector.isSilentFor(nanos);
  }

  /** It stays in use all the same. */
  void forgive() {
    detector.restart();
  }

  /** Whether a read is out that took too long: until it returns, others are better asked. */
  boolean isLagging() {
    return lagging;
  }
}

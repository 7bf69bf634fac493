package io.mirrorctl.cluster;

import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SharedRanges;
import io.mirrorctl.core.block.UnfinishedWriteException;
import io.mirrorctl.dlm.lock.LockMode;
import io.mirrorctl.dlm.lock.Lockspace;
import java.io.IOException;
import java.util.Optional;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentMap;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;
import java.util.function.LongSupplier;
import java.util.stream.LongStream;

/**
 * The range locks that serialize the requests of all nodes to one array ({@link
 * WriteCoherenceMode#RANGE_LOCKS}). A request holds the locks of all ranges that it touches, and
 * acquires those locks in ascending order.
 *
 * <p>Holding a range lock does not by itself permit I/O. The node's lease is checked separately for
 * each request to a member disk. Like all cluster locks, the range locks are released when the
 * node's incarnation ends.
 *
 * <p>Threading: may be called from any thread except the event loop.
 */
final class ClusterRangeLockManager implements SharedRanges {
  /**
   * The maximum number of ranges into which an array is divided, regardless of its size. The number
   * is limited because each range needs a persistent lock record.
   */
  private static final int MAX_RANGES = 1024;

  private static final long MIN_RANGE_BYTES = 1 << 20;

  private final Lockspace lockspace;
  private final LongSupplier arrayBytes;
  private final long rangeBytes;
  private final BooleanSupplier mayHaveTornWrite;
  private final Consumer<String> halt;
  private final ConcurrentMap<Long, ClusterRangeLock> ranges = new ConcurrentHashMap<>();
  private volatile Optional<String> closeReason = Optional.empty();

  /** An I/O request that runs under the range locks. */
  @FunctionalInterface
  interface Request {
    void run() throws IOException;
  }

  /**
   * Creates the range locks of an array.
   *
   * @param arrayBytes returns the array's size
   * @param mayHaveTornWrite returns whether a dead node may have left an atomic write unfinished
   * @param halt halts this node immediately
   */
  ClusterRangeLockManager(
      Lockspace lockspace,
      LongSupplier arrayBytes,
      long rangeBytes,
      BooleanSupplier mayHaveTornWrite,
      Consumer<String> halt) {
    this.lockspace = lockspace;
    this.arrayBytes = arrayBytes;
    this.rangeBytes = rangeBytes;
    this.mayHaveTornWrite = mayHaveTornWrite;
    this.halt = halt;
  }

  /**
   * Returns the range size in bytes for an array of the given size. The result is a power of two.
   */
  static long rangeBytes(long arrayBytes) {
    long bytes = MIN_RANGE_BYTES;
    while (bytes * MAX_RANGES < arrayBytes) {
      bytes *= 2;
    }
    return bytes;
  }

  /**
   * Runs a request under the cluster locks for its range, so that it does not overlap with
   * conflicting requests of other nodes.
   *
   * @param mode {@link LockMode#PR} if the request must see the writes of other nodes atomically,
   *     {@link LockMode#PW} if other nodes must see the request's effect atomically
   */
  void runLocked(LockMode mode, long offset, long length, Request request) throws IOException {
    boolean insideArray = offset >= 0 && length > 0 && length <= arrayBytes.getAsLong() - offset;
    if (!insideArray) {
      request.run(); // The array rejects the request, or the request has no effect.
      return;
    }
    long first = offset / rangeBytes;
    long last = (offset + length - 1) / rangeBytes;
    long next = first;
    boolean keepLocks = false;
    try {
      for (; next <= last; next++) {
        range(next).enter(mode, length);
      }
      request.run();
    } catch (UnfinishedWriteException e) {
      // Keep the locks until this node's incarnation ends. Another node then finishes the write.
      keepLocks = true;
      halt.accept(e.getMessage());
      throw e;
    } finally {
      if (!keepLocks) {
        exit(first, next);
      }
    }
  }

  /**
   * Acquires the locks for a request if that is possible without waiting.
   *
   * @return the action to run when the request has ended, or empty if the locks were not acquired
   */
  Optional<Runnable> tryEnter(LockMode mode, long offset, long length) {
    boolean insideArray = offset >= 0 && length > 0 && length <= arrayBytes.getAsLong() - offset;
    long first = offset / rangeBytes;
    long end = (offset + length - 1) / rangeBytes + 1;
    long next = first;
    while (insideArray && next < end && tryEnterRange(next, mode, length)) {
      next++;
    }
    if (insideArray && next == end) {
      return Optional.of(() -> exit(first, end));
    }
    exit(first, next);
    return Optional.empty();
  }

  private boolean tryEnterRange(long number, LockMode mode, long length) {
    ClusterRangeLock range = ranges.get(number);
    return range != null && range.tryEnter(mode, length);
  }

  private void exit(long first, long end) {
    for (long entered = first; entered < end; entered++) {
      ranges.get(entered).exit();
    }
  }

  @Override
  public boolean areElsewhere(long offset, long length) {
    return rangeIndexes(offset, length)
        .mapToObj(ranges::get)
        .allMatch(range -> range == null || range.isElsewhere());
  }

  @Override
  public Visit visit(long offset, long length, boolean writes) {
    LockMode mode = writes ? LockMode.PW : LockMode.PR;
    return rangeIndexes(offset, length)
        .mapToObj(ranges::get)
        .map(range -> range == null ? Visit.REFUSED : range.admitForwarded(mode, length))
        .reduce((one, other) -> one == Visit.SERVED || other == Visit.REFUSED ? other : one)
        .orElse(Visit.REFUSED);
  }

  @Override
  public void takeNext(long offset, long length) {
    rangeIndexes(offset, length).forEach(number -> getOrCreate(number).acquireOnNextRequest());
  }

  private LongStream rangeIndexes(long offset, long length) {
    return LongStream.rangeClosed(offset / rangeBytes, (offset + length - 1) / rangeBytes);
  }

  private ClusterRangeLock getOrCreate(long number) {
    return ranges.computeIfAbsent(
        number,
        _ ->
            new ClusterRangeLock(
                blocking -> lockspace.lock("range%04d".formatted(number), blocking),
                mayHaveTornWrite));
  }

  private ClusterRangeLock range(long number) throws DeviceException {
    ClusterRangeLock range = getOrCreate(number);
    Optional<String> reason = closeReason;
    if (reason.isPresent()) {
      range.close(reason.get());
    }
    return range;
  }

  /**
   * Called when a slot has been taken over, so that threads waiting for the takeover can continue.
   */
  void onSlotTakenOver() {
    ranges.values().forEach(ClusterRangeLock::onSlotTakenOver);
  }

  /** Fails all waiting and future requests with {@link IoFailure#CLOSED}. */
  void close(String reason) {
    closeReason = Optional.of(reason);
    ranges.values().forEach(range -> range.close(reason));
  }
}

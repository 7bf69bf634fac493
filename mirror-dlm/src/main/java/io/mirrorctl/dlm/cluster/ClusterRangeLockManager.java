package io.mirrorctl.dlm.cluster;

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
 * acquires them in ascending order.
 *
 * <p>The locks do not determine whether the node may perform I/O at all; the node's lease is
 * checked separately for each member request. Like all cluster locks, the range locks are released
 * when the node's incarnation ends.
 *
 * <p>Threading: may be called from any thread except the event loop.
 */
final class ClusterRangeLockManager implements SharedRanges {
  /**
   * The maximum number of ranges for any array size, because each range needs a persistent record.
   */
  private static final int MAX_RANGES = 1024;

  private static final long MIN_RANGE_BYTES = 1 << 20;

  private final Lockspace lockspace;
  private final LongSupplier arrayBytes;
  private final long rangeBytes;
  private final BooleanSupplier unfinished;
  private final Consumer<String> halt;
  private final ConcurrentMap<Long, ClusterRangeLock> ranges = new ConcurrentHashMap<>();
  private volatile Optional<String> ended = Optional.empty();

  /** An I/O request that runs under the range locks. */
  @FunctionalInterface
  interface Request {
    void run() throws IOException;
  }

  /**
   * Creates the range locks of an array.
   *
   * @param arrayBytes returns the array's size
   * @param unfinished returns whether a dead node may have left an atomic write unfinished
   * @param halt halts this node immediately
   */
  ClusterRangeLockManager(
      Lockspace lockspace,
      LongSupplier arrayBytes,
      long rangeBytes,
      BooleanSupplier unfinished,
      Consumer<String> halt) {
    this.lockspace = lockspace;
    this.arrayBytes = arrayBytes;
    this.rangeBytes = rangeBytes;
    this.unfinished = unfinished;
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
   *     {@link LockMode#PW} if other nodes must see its effect atomically
   */
  void ordered(LockMode mode, long offset, long length, Request request) throws IOException {
    boolean insideArray = offset >= 0 && length > 0 && length <= arrayBytes.getAsLong() - offset;
    if (!insideArray) {
      request.run(); // The array rejects the request, or the request has no effect.
      return;
    }
    long first = offset / rangeBytes;
    long last = (offset + length - 1) / rangeBytes;
    long next = first;
    boolean stays = false;
    try {
      for (; next <= last; next++) {
        range(next).enter(mode, length);
      }
      request.run();
    } catch (UnfinishedWriteException e) {
      // Keep the locks until this node's incarnation ends. Another node then finishes the write.
      stays = true;
      halt.accept(e.getMessage());
      throw e;
    } finally {
      if (!stays) {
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
    while (insideArray && next < end && isEntered(next, mode, length)) {
      next++;
    }
    if (insideArray && next == end) {
      return Optional.of(() -> exit(first, end));
    }
    exit(first, next);
    return Optional.empty();
  }

  private boolean isEntered(long number, LockMode mode, long length) {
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
    return numbers(offset, length)
        .mapToObj(ranges::get)
        .allMatch(range -> range == null || range.isElsewhere());
  }

  @Override
  public Visit visit(long offset, long length, boolean writes) {
    LockMode mode = writes ? LockMode.PW : LockMode.PR;
    return numbers(offset, length)
        .mapToObj(ranges::get)
        .map(range -> range == null ? Visit.REFUSED : range.visit(mode, length))
        .reduce((one, other) -> one == Visit.SERVED || other == Visit.REFUSED ? other : one)
        .orElse(Visit.REFUSED);
  }

  @Override
  public void takeNext(long offset, long length) {
    numbers(offset, length).forEach(number -> known(number).takeNext());
  }

  private LongStream numbers(long offset, long length) {
    return LongStream.rangeClosed(offset / rangeBytes, (offset + length - 1) / rangeBytes);
  }

  private ClusterRangeLock known(long number) {
    return ranges.computeIfAbsent(
        number,
        _ ->
            new ClusterRangeLock(
                blocking -> lockspace.lock("range%04d".formatted(number), blocking), unfinished));
  }

  private ClusterRangeLock range(long number) throws DeviceException {
    ClusterRangeLock range = known(number);
    Optional<String> reason = ended;
    if (reason.isPresent()) {
      range.end(reason.get());
    }
    return range;
  }

  /**
   * Called when a slot has been taken over, so that threads waiting for the takeover can continue.
   */
  void takenOver() {
    ranges.values().forEach(ClusterRangeLock::takenOver);
  }

  /** Fails all waiting and future requests with {@link IoFailure#CLOSED}. */
  void end(String reason) {
    ended = Optional.of(reason);
    ranges.values().forEach(range -> range.end(reason));
  }
}

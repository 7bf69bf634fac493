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
 * Orders the requests of all nodes to one array, range by range ({@link Coherence#RANGE_LOCKS}): a
 * request holds the locks of all ranges that it touches, taken in rising order.
 *
 * <p>The locks say nothing about whether the node may do I/O at all: that is asked at its members,
 * by its lease. They end with the incarnation, as all its locks do.
 *
 * <p>Threading: any thread but the loop's.
 */
final class CoherentRanges implements SharedRanges {
  /** So many at most, whatever the array's size: each is a record that stays. */
  private static final int MOST = 1024;

  private static final long LEAST_BYTES = 1 << 20;

  private final Lockspace lockspace;
  private final LongSupplier arrayBytes;
  private final long rangeBytes;
  private final BooleanSupplier unfinished;
  private final Consumer<String> halt;
  private final ConcurrentMap<Long, CoherentRange> ranges = new ConcurrentHashMap<>();
  private volatile Optional<String> ended = Optional.empty();

  /** A request. */
  @FunctionalInterface
  interface Request {
    void run() throws IOException;
  }

  /**
   * @param arrayBytes returns the array's size
   * @param unfinished whether a dead node may have left an atomic write that is still to be
   *     finished
   * @param halt ends this node's part in the cluster at once
   */
  CoherentRanges(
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

  /** The bytes of a range of an array of this size: a power of two. */
  static long rangeBytes(long arrayBytes) {
    long bytes = LEAST_BYTES;
    while (bytes * MOST < arrayBytes) {
      bytes *= 2;
    }
    return bytes;
  }

  /**
   * Runs a request between those of other nodes.
   *
   * @param mode {@link LockMode#PR} if it sees whole what others have written, {@link LockMode#PW}
   *     if others see its effect whole
   */
  void ordered(LockMode mode, long offset, long length, Request request) throws IOException {
    boolean insideArray = offset >= 0 && length > 0 && length <= arrayBytes.getAsLong() - offset;
    if (!insideArray) {
      request.run(); // it is refused there, or does nothing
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
      stays = true; // until the locks end with this node, and another one has finished the write
      halt.accept(e.getMessage());
      throw e;
    } finally {
      if (!stays) {
        exit(first, next);
      }
    }
  }

  /**
   * Lets a request in between those of other nodes, if nothing has to be waited for.
   *
   * @return to be run when the request has ended; empty if it was not let in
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
    CoherentRange range = ranges.get(number);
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

  private CoherentRange known(long number) {
    return ranges.computeIfAbsent(
        number,
        _ ->
            new CoherentRange(
                blocking -> lockspace.lock("range%04d".formatted(number), blocking), unfinished));
  }

  private CoherentRange range(long number) throws DeviceException {
    CoherentRange range = known(number);
    Optional<String> reason = ended;
    if (reason.isPresent()) {
      range.end(reason.get());
    }
    return range;
  }

  /** A slot has been taken over: threads that wait for the takeover may continue. */
  void takenOver() {
    ranges.values().forEach(CoherentRange::takenOver);
  }

  /** Requests that wait, and all to come, fail with {@link IoFailure#CLOSED}. */
  void end(String reason) {
    ended = Optional.of(reason);
    ranges.values().forEach(range -> range.end(reason));
  }
}

package io.mirrorctl.core.array.internal.member;

import com.google.common.util.concurrent.Uninterruptibles;
import io.mirrorctl.core.block.AioEngine;
import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Executor;
import java.util.function.Consumer;
import org.jspecify.annotations.Nullable;

/**
 * Runs one operation on several members in parallel and reports the members on which it failed. An
 * interrupt of the calling thread does not count as a member failure; the interrupt status is
 * preserved.
 */
public final class ParallelMemberIo {
  private static final System.Logger LOG = System.getLogger(ParallelMemberIo.class.getName());

  private ParallelMemberIo() {}

  /**
   * An operation on one member. The operation may be invoked again if it was interrupted before it
   * started.
   */
  @FunctionalInterface
  public interface LegOperation {
    /** Performs the operation on the calling thread, using as many disk requests as it needs. */
    void apply(MirrorLeg leg) throws IOException;

    /**
     * Returns the operation as a single asynchronous request, or null if it needs several steps.
     */
    default @Nullable DiskRequest asSingleRequest(Member member) {
      return null;
    }
  }

  /** An operation that writes the same data to each member. */
  public record Write(long offset, SharedWriteBuffer bytes, Set<WriteOption> options)
      implements LegOperation {
    /**
     * Creates a write from a buffer.
     *
     * @param offset the offset in the array, in bytes
     * @param from the data; its position is not changed
     */
    public Write(long offset, ByteBuffer from, boolean durable) {
      this(
          offset,
          new SharedWriteBuffer(from, AlignedBuffers.shared()),
          durable ? WriteOption.ONLY_DURABLE : WriteOption.NONE);
    }

    @Override
    public void apply(MirrorLeg leg) throws IOException {
      leg.member().write(offset, bytes.source(), options);
    }

    @Override
    public @Nullable DiskRequest asSingleRequest(Member member) {
      return member.logsBadBlocks() || !member.fitsOneRequest(offset, bytes.length())
          ? null
          : member.newWriteRequest(offset, bytes, options);
    }
  }

  /** An operation that makes the completed writes of each member durable. */
  public record Flush() implements LegOperation {
    @Override
    public void apply(MirrorLeg leg) throws IOException {
      leg.member().flush();
    }

    @Override
    public DiskRequest asSingleRequest(Member member) {
      return member.device().newFlushRequest();
    }
  }

  /** The failure of an operation on one member. */
  public record Failure(MirrorLeg leg, IOException cause) {
    /**
     * Creates a failure from any exception. Even an exception that is caused by a bug or a lack of
     * memory is treated as an error on the member.
     */
    public static Failure of(MirrorLeg leg, Throwable thrown) {
      return new Failure(
          leg,
          thrown instanceof IOException e
              ? e
              : new DeviceException(IoFailure.OTHER, leg.member() + ": " + thrown, thrown));
    }

    /**
     * Returns whether the member is still reachable but may have lost completed writes that were
     * not flushed.
     */
    public boolean isCacheLoss() {
      return DeviceException.kindOf(cause) == IoFailure.VOLATILE_LOSS;
    }

    /** Returns whether the error may be limited to the requested sectors. */
    public boolean isMediumError() {
      IoFailure kind = DeviceException.kindOf(cause);
      return kind == IoFailure.MEDIUM || kind == IoFailure.OTHER;
    }
  }

  /**
   * Submits the operation to all members and waits for it to complete. A member needs its own
   * thread if the operation takes several sequential requests on that member. One of the members
   * that need a thread is handled on the calling thread, and the rest are handled on the executor.
   * Once started, the operation runs to completion on every member.
   */
  public static List<Failure> run(List<MirrorLeg> legs, LegOperation operation, Executor io) {
    if (legs.isEmpty()) {
      return List.of();
    }
    var done = new CountDownLatch(1);
    var results = new ResultCollector(legs.size(), _ -> done.countDown());
    Batch batch = AioEngine.threadBatch().orElse(null);
    List<MirrorLeg> multiStepLegs = submit(legs, operation, batch, true, results);
    if (!multiStepLegs.isEmpty()) {
      if (batch != null) {
        batch.submit();
      }
      for (MirrorLeg leg : multiStepLegs.subList(1, multiStepLegs.size())) {
        Env.runOrHere(io, () -> results.addResult(attempt(leg, operation)));
      }
      results.addResult(attempt(multiStepLegs.getFirst(), operation));
    } else if (batch != null) {
      batch.submitAndDeliver();
    }
    Uninterruptibles.awaitUninterruptibly(done);
    return results.failures;
  }

  /**
   * Starts the operation like {@link #run}, but does not wait. The next call of {@link
   * Batch#submit} starts the operation on all members.
   *
   * @param legs the members; must not be empty
   * @param onComplete called with the failures, on a thread that must not block
   */
  public static void start(
      List<MirrorLeg> legs,
      LegOperation operation,
      Batch batch,
      Env env,
      Consumer<List<Failure>> onComplete) {
    var results = new ResultCollector(legs.size(), onComplete);
    for (MirrorLeg leg : submit(legs, operation, batch, false, results)) {
      batch.onSubmit(() -> env.ioWhenPossible(() -> results.addResult(attempt(leg, operation))));
    }
  }

  /**
   * Submits the operation to every member that can perform it with a single disk request. Returns
   * the remaining members, on which the operation has not been started.
   */
  private static List<MirrorLeg> submit(
      List<MirrorLeg> legs,
      LegOperation operation,
      @Nullable Batch batch,
      boolean waits,
      ResultCollector results) {
    List<MirrorLeg> multiStepLegs = new ArrayList<>(0);
    for (MirrorLeg leg : legs) {
      try {
        DiskRequest request = operation.asSingleRequest(leg.member());
        if (request != null) {
          request.submit(batch, waits, thrown -> results.addResult(failure(leg, thrown)));
          continue;
        }
      } catch (RuntimeException | Error e) {
        // Memory may have run out. Do not throw, because the requests for other members would stay
        // in the batch and be sent much later.
        LOG.log(
            Level.WARNING,
            "{0}: cannot submit the request asynchronously, so a worker thread executes it: {1}",
            leg.member(),
            e);
      }
      multiStepLegs.add(leg);
    }
    return multiStepLegs;
  }

  private static Optional<Failure> failure(MirrorLeg leg, @Nullable Throwable thrown) {
    return thrown == null ? Optional.empty() : Optional.of(Failure.of(leg, thrown));
  }

  /** Collects the results of an operation on several members. */
  private static final class ResultCollector {
    private final Consumer<List<Failure>> onComplete;
    private final List<Failure> failures = new ArrayList<>(0);
    private int remaining;

    private ResultCollector(int legs, Consumer<List<Failure>> onComplete) {
      this.remaining = legs;
      this.onComplete = onComplete;
    }

    void addResult(Optional<Failure> failure) {
      synchronized (this) {
        failure.ifPresent(failures::add);
        if (--remaining > 0) {
          return;
        }
      }
      onComplete.accept(failures);
    }
  }

  /**
   * Runs an operation on one member, using the calling thread. Returns the failure, or empty on
   * success.
   */
  public static Optional<Failure> attempt(MirrorLeg leg, LegOperation operation) {
    try {
      IoTask.uninterruptibly(() -> operation.apply(leg));
      return Optional.empty();
    } catch (IOException | RuntimeException | Error e) {
      return Optional.of(Failure.of(leg, e));
    }
  }

  /**
   * Returns whether a member reports that the whole range contains zeroes. This method does not
   * read the data. If the member cannot report its zeroed ranges, it is assumed to hold data.
   */
  public static boolean isHole(MirrorLeg leg, SectorRange range) {
    return holes(leg, range).contains(range);
  }

  /**
   * Returns the parts of a range that a member reports as zeroes, in ascending order. This method
   * makes one query, so it may omit holes of a fragmented range.
   */
  public static List<SectorRange> holes(MirrorLeg leg, SectorRange range) {
    List<BlockDevice.Extent> extents = new ArrayList<>();
    var _ =
        attempt(
            leg, l -> extents.addAll(l.member().extents(range.startBytes(), range.lengthBytes())));
    List<SectorRange> holes = new ArrayList<>();
    long at = range.startBytes();
    for (BlockDevice.Extent extent : extents) {
      long start = Math.ceilDiv(at, SectorRange.SECTOR_BYTES);
      at += extent.length();
      long end = Math.min(range.end(), at / SectorRange.SECTOR_BYTES);
      if (extent.zero() && start < end) {
        boolean adjoins = !holes.isEmpty() && holes.getLast().end() == start;
        holes.add(new SectorRange(adjoins ? holes.removeLast().start() : start, end));
      }
    }
    return holes;
  }
}

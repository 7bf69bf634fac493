package io.mirrorctl.core.array;

import com.google.common.util.concurrent.Uninterruptibles;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.block.Submissions;
import io.mirrorctl.core.block.Transfer;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.lang.System.Logger.Level;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Executor;
import java.util.function.Consumer;

/**
 * Runs one operation on several members in parallel and reports which failed. An interrupt of the
 * calling thread says nothing about a member: it is kept for later.
 */
final class Legs {
  private static final System.Logger LOG = System.getLogger(Legs.class.getName());

  private Legs() {}

  /** An operation on one member; may be asked again if it was interrupted before it began. */
  @FunctionalInterface
  interface LegOperation {
    void on(Leg leg) throws IOException;

    /**
     * Begins it with the next {@link Batch#submit}, if nothing has to be waited for. If it throws,
     * nothing of it is in the batch.
     *
     * @param end called with {@link Transfer.Outcome#DONE} or a failure
     * @return whether it will begin
     */
    default boolean start(Leg leg, Batch batch, Consumer<Transfer.Outcome> end) {
      return false;
    }
  }

  /** A member that could not do it. */
  record Failure(Leg leg, IOException cause) {

    /** Whether the member is there, and may have lost what it answered before it was flushed. */
    boolean isLossOnly() {
      return DeviceException.kindOf(cause) == IoFailure.VOLATILE_LOSS;
    }
  }

  /**
   * Members that can begin without a thread do so together; of the others the calling thread serves
   * the first itself. Once begun, the operation runs to its end on every member.
   */
  static List<Failure> run(List<Leg> legs, LegOperation operation, Executor io) {
    if (legs.isEmpty()) {
      return List.of();
    }
    var over = new CountDownLatch(1);
    var ends = new Ends(legs.size(), _ -> over.countDown());
    Optional<Batch> batch = Submissions.ofThread();
    List<Leg> others = legs;
    if (batch.isPresent()) {
      others = begin(legs, operation, batch.get(), ends);
      if (others.isEmpty()) {
        batch.get().submitAndTell();
      } else {
        batch.get().submit();
      }
    }
    if (!others.isEmpty()) {
      for (Leg leg : others.subList(1, others.size())) {
        Env.runOrHere(io, () -> ends.ended(attempt(leg, operation)));
      }
      ends.ended(attempt(others.getFirst(), operation));
    }
    Uninterruptibles.awaitUninterruptibly(over);
    return ends.failures;
  }

  /**
   * The same without waiting: members begin with the next {@link Batch#submit}, or by a thread if
   * they cannot.
   *
   * @param ended called with the failures, on a thread that must not block
   * @return false if no member can begin without a thread; nothing has happened then
   */
  static boolean start(
      List<Leg> legs, LegOperation operation, Batch batch, Env env, Consumer<List<Failure>> ended) {
    var ends = new Ends(legs.size(), ended);
    List<Leg> others = begin(legs, operation, batch, ends);
    if (others.size() == legs.size()) {
      return false;
    }
    for (Leg leg : others) {
      env.ioWhenPossible(() -> ends.ended(attempt(leg, operation)));
    }
    return true;
  }

  /** Returns those that have not begun. */
  private static List<Leg> begin(List<Leg> legs, LegOperation operation, Batch batch, Ends ends) {
    List<Leg> others = new ArrayList<>(0);
    for (Leg leg : legs) {
      boolean begun = false;
      try {
        begun = operation.start(leg, batch, outcome -> ends.ended(failure(leg, outcome)));
      } catch (RuntimeException | Error e) {
        // no memory, say; what others have begun must not stay in the batch, to go out much later
        LOG.log(Level.WARNING, "{0} is served by a thread: {1}", leg.member(), e);
      }
      if (!begun) {
        others.add(leg);
      }
    }
    return others;
  }

  private static Optional<Failure> failure(Leg leg, Transfer.Outcome outcome) {
    if (outcome.equals(Transfer.Outcome.DONE)) {
      return Optional.empty();
    }
    DeviceException cause =
        outcome instanceof Transfer.Failed(DeviceException why)
            ? why
            : new DeviceException(IoFailure.OTHER, leg.member() + ": no result");
    return Optional.of(new Failure(leg, cause));
  }

  /** Gathers how an operation ends on several members. */
  private static final class Ends {
    private final Consumer<List<Failure>> over;
    private final List<Failure> failures = new ArrayList<>(0);
    private int left;

    private Ends(int legs, Consumer<List<Failure>> over) {
      this.left = legs;
      this.over = over;
    }

    void ended(Optional<Failure> failure) {
      synchronized (this) {
        failure.ifPresent(failures::add);
        if (--left > 0) {
          return;
        }
      }
      over.accept(failures);
    }
  }

  /** Runs an operation on one member, on the calling thread; empty if it was done. */
  static Optional<Failure> attempt(Leg leg, LegOperation operation) {
    boolean interrupted = Thread.interrupted();
    try {
      while (true) {
        try {
          operation.on(leg);
          return Optional.empty();
        } catch (InterruptedIOException e) {
          if (!Thread.interrupted()) {
            return Optional.of(new Failure(leg, e));
          }
          interrupted = true;
        }
      }
    } catch (IOException e) {
      return Optional.of(new Failure(leg, e));
    } catch (RuntimeException | Error e) {
      return Optional.of(
          new Failure(leg, new DeviceException(IoFailure.OTHER, leg.member() + ": " + e, e)));
    } finally {
      if (interrupted) {
        Thread.currentThread().interrupt();
      }
    }
  }

  /**
   * Whether a member says, without reading it, that all of the range is zeroes. A member that
   * cannot report that is assumed to hold data.
   */
  static boolean isHole(Leg leg, SectorRange range) {
    List<BlockDevice.Extent> extents = new ArrayList<>();
    boolean told =
        attempt(
                leg,
                l -> extents.addAll(l.member().extents(range.startBytes(), range.lengthBytes())))
            .isEmpty();
    return told
        && extents.stream().allMatch(BlockDevice.Extent::zero)
        && extents.stream().mapToLong(BlockDevice.Extent::length).sum() >= range.lengthBytes();
  }
}

package io.mirrorctl.core.array.internal.io;

import com.google.errorprone.annotations.CanIgnoreReturnValue;
import io.mirrorctl.core.array.ArrayEvent;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.array.internal.io.MirroredWriteOperation.Durable;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.Member.FailedFlush;
import io.mirrorctl.core.array.internal.member.ParallelMemberIo;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.util.OptionalLong;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.Consumer;

/**
 * The dispatcher that sends an operation to every member that receives writes, and handles the
 * members that fail (decision 2). If an in-sync member has completed the operation, each member on
 * which it failed is marked faulty. If no in-sync member could complete the operation, all members
 * stay in the array and the caller receives the error.
 */
public final class MemberWriteDispatcher {
  /** The range of an operation that no resync window can block. */
  private static final SectorRange EMPTY_RANGE = new SectorRange(0, 0);

  private static final long OUT_OF_SPACE_MILLIS = 10_000;

  private final MirroredWriteOperation.Context way;
  private final MemberSetManager members;
  private final Consumer<ArrayEvent> events;
  private volatile Runnable afterLoss = () -> {};

  /**
   * The number of times that the last in-sync member may have lost acknowledged writes. {@code
   * lastLoss} holds the most recent reason.
   */
  private final AtomicLong losses = new AtomicLong();

  private volatile String lastLoss = "";

  /** The value of {@code losses} that a failed flush last reported to a client. */
  private volatile long reportedLosses;

  /**
   * The number of storage restarts that have lost writes. {@code restartsKnown} holds the count at
   * the start of the last successful flush.
   */
  private final AtomicLong restarts = new AtomicLong();

  private volatile long restartsKnown;

  private volatile boolean doubtful;

  /** When all in-sync members last refused a write for lack of space. */
  private volatile OptionalLong outOfSpaceAt = OptionalLong.empty();

  public MemberWriteDispatcher(MirroredWriteOperation.Context way, Consumer<ArrayEvent> events) {
    this.way = way;
    this.members = way.members();
    this.events = events;
  }

  /**
   * Sets the listener that is called when the last in-sync member may have lost unflushed writes.
   * The listener runs before that member can be flushed again.
   */
  public void afterLoss(Runnable listener) {
    afterLoss = listener;
  }

  /**
   * Executes a client's flush, and returns when all previously acknowledged writes are durable on
   * every receiving member. If the last in-sync member has lost unflushed writes, the flush fails,
   * unless the data loss had been reported before the flush began.
   */
  void flush() throws IOException {
    long restarted = restarts.get();
    long known = reportedLosses;
    try {
      write(EMPTY_RANGE, Durable.EVERYTHING, () -> {}, new ParallelMemberIo.Flush())
          .runUntilAcknowledgeable();
    } catch (InterruptedIOException e) {
      throw e;
    } catch (IOException e) {
      if (DeviceException.kindOf(e) == IoFailure.CLOSED) {
        throw e; // For example, the node is halting. A later flush reports any lost writes.
      }
      long now = losses.get();
      reportedLosses = now;
      throw now > known ? asLoss(e) : e;
    }
    long now = losses.get();
    if (now > known) {
      reportedLosses = now;
      throw new DeviceException(
          IoFailure.OTHER, lastLoss + ": writes since the previous flush may be lost");
    }
    restartsKnown = restarted;
  }

  /**
   * Returns how often the last in-sync member may have lost acknowledged writes, whether or not
   * that has been reported.
   */
  public long losses() {
    return losses.get();
  }

  /**
   * Returns whether the storage has lost writes and no flush has succeeded since. In that state, a
   * client that flushed may not have been notified of the lost writes. A flush that failed before
   * it reached the disks does not count as lost writes.
   */
  public boolean hasLost() {
    return restarts.get() > restartsKnown;
  }

  /**
   * Converts a flush error into a kind that callers do not retry. A retried flush would succeed
   * even though writes were lost.
   */
  private static IOException asLoss(IOException e) {
    return switch (DeviceException.kindOf(e)) {
      case MEDIUM, OTHER -> e;
      default -> new DeviceException(IoFailure.VOLATILE_LOSS, e.getMessage(), e);
    };
  }

  /**
   * Returns whether the members recently ran out of space; see {@link MirrorArray#isOutOfSpace}.
   */
  public boolean isOutOfSpace() {
    return outOfSpaceAt.stream().anyMatch(time -> way.env().millis() - time < OUT_OF_SPACE_MILLIS);
  }

  private void recordLoss(String loss) {
    lastLoss = loss;
    losses.incrementAndGet();
  }

  /** Flushes every receiving member on behalf of the array itself. */
  public void flushReceivers() throws IOException {
    toReceivers(Durable.EVERYTHING, new ParallelMemberIo.Flush());
  }

  /**
   * Returns whether a flush has failed on a member that had to remain in the array. Earlier writes
   * may then be lost in a power failure even if later flushes succeed, so no bitmap bit may be
   * cleared any more.
   */
  public boolean isDoubtful() {
    return doubtful;
  }

  /**
   * Records an I/O failure on a member that has to remain in the array. After a failed flush,
   * earlier acknowledged writes on that member may never become durable. A failed durable write may
   * instead have a cause that affects only that write, whose caller receives the error.
   */
  public void doubt(ParallelMemberIo.Failure failure, Durable asked) {
    if (DeviceException.kindOf(failure.cause()) == IoFailure.NO_SPACE) {
      outOfSpaceAt = OptionalLong.of(way.env().millis());
    }
    Durable durable = failure.cause() instanceof FailedFlush ? Durable.EVERYTHING : asked;
    boolean refused =
        switch (DeviceException.kindOf(failure.cause())) {
          case NO_SPACE, INVALID, NOT_SUPPORTED -> true;
          default -> false;
        };
    if (durable == Durable.NOTHING || (durable == Durable.ITSELF && refused)) {
      return;
    }
    doubtful = true;
    if (durable == Durable.ITSELF) {
      return;
    }
    recordLoss(
        "%s: a flush failed (%s)".formatted(failure.leg().member(), failure.cause().getMessage()));
  }

  /**
   * Creates an operation that has not started.
   *
   * @param range the range that the operation writes
   * @param failed called if no in-sync member could complete the operation, before any change that
   *     was waiting for the operation to end
   */
  public MirroredWriteOperation write(
      SectorRange range,
      Durable durable,
      Runnable failed,
      ParallelMemberIo.LegOperation operation) {
    return new MirroredWriteOperation(this, way, range, durable, failed, operation);
  }

  /** Sends an internal operation of the array to every receiving member. */
  public void toReceivers(ParallelMemberIo.LegOperation operation) throws IOException {
    toReceivers(Durable.NOTHING, operation);
  }

  private void toReceivers(Durable durable, ParallelMemberIo.LegOperation operation)
      throws IOException {
    write(EMPTY_RANGE, durable, () -> {}, operation).runOnReceivers();
  }

  /**
   * Stops using a member that has failed. The last in-sync member stays in use instead, and any
   * loss of its cached writes is acknowledged to its device.
   *
   * @return false if the member is the last in-sync member, which remains in use
   */
  @CanIgnoreReturnValue
  public boolean lose(ParallelMemberIo.Failure failure) {
    Member member = failure.leg().member();
    boolean restarted = failure.isCacheLoss();
    if (restarted) {
      events.accept(new ArrayEvent.UnflushedWritesLost(member.disk()));
    }
    boolean hadAlone = restarted && members.current().isOnlyHolder(failure.leg());
    boolean condemned = members.condemn(failure);
    if (hadAlone && condemned) {
      recordLoss(
          "the storage of %s was restarted, and it held the only copy of sectors where other members have bad blocks"
              .formatted(member));
    }
    if (restarted && !condemned) {
      recordLoss("the storage of the last in-sync member was restarted");
      afterLoss.run();
      member.device().acknowledgeLoss();
    }
    if (restarted && (hadAlone || !condemned)) {
      restarts.incrementAndGet();
    }
    return condemned;
  }
}

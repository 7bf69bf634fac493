package io.mirrorctl.core.array.internal.io;

import com.google.errorprone.annotations.CanIgnoreReturnValue;
import io.mirrorctl.core.array.ArrayEvent;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.array.internal.io.MirroredWriteOperation.Durability;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.Member.FlushFailedException;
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
 * The dispatcher that sends an operation to all writable members and handles member failures
 * (docs/decisions.md, decision 2). If at least one in-sync member completes the operation, the
 * members that failed are marked faulty. If no in-sync member completes the operation, all members
 * stay in the array and the caller receives the error.
 */
public final class MemberWriteDispatcher {
  /** An empty range, used for operations that must not be blocked by a resync window. */
  private static final SectorRange EMPTY_RANGE = new SectorRange(0, 0);

  private static final long OUT_OF_SPACE_MILLIS = 10_000;

  private final MirroredWriteOperation.Context context;
  private final MemberSetManager members;
  private final Consumer<ArrayEvent> events;
  private volatile Runnable lossListener = () -> {};

  /**
   * The number of times that the last in-sync member may have lost acknowledged writes. The field
   * {@code lastLossReason} holds the reason for the most recent loss.
   */
  private final AtomicLong losses = new AtomicLong();

  private volatile String lastLossReason = "";

  /**
   * The number of write losses (see {@code losses}) that a failed flush has already reported to
   * clients.
   */
  private volatile long reportedLosses;

  /**
   * The number of times that the underlying storage has restarted and lost writes. The {@code
   * restartsAtLastFlush} field holds the value that this counter had at the start of the last
   * successful flush.
   */
  private final AtomicLong restarts = new AtomicLong();

  private volatile long restartsAtLastFlush;

  private volatile boolean durabilityInDoubt;

  /** The last time at which all in-sync members refused a write for lack of space. */
  private volatile OptionalLong outOfSpaceAt = OptionalLong.empty();

  public MemberWriteDispatcher(
      MirroredWriteOperation.Context context, Consumer<ArrayEvent> events) {
    this.context = context;
    this.members = context.members();
    this.events = events;
  }

  /**
   * Sets the listener to call if the last in-sync member may have lost unflushed writes. The
   * listener runs before the member can be flushed again.
   */
  public void setLossListener(Runnable listener) {
    lossListener = listener;
  }

  /**
   * Executes a client's flush. This method blocks until all previously acknowledged writes are
   * durable on every member that receives writes. The flush fails if the last in-sync member has
   * lost unflushed writes. A loss that was reported to a client before this flush began does not
   * cause it to fail.
   */
  void flush() throws IOException {
    long restarted = restarts.get();
    long alreadyReported = reportedLosses;
    try {
      newWrite(EMPTY_RANGE, Durability.ALL_WRITES, () -> {}, new ParallelMemberIo.Flush())
          .runUntilAcknowledgeable();
    } catch (InterruptedIOException e) {
      throw e;
    } catch (IOException e) {
      if (DeviceException.kindOf(e) == IoFailure.CLOSED) {
        throw e; // For example, the node is halting. A later flush reports any lost writes.
      }
      long now = losses.get();
      reportedLosses = now;
      throw now > alreadyReported ? toLossError(e) : e;
    }
    long now = losses.get();
    if (now > alreadyReported) {
      reportedLosses = now;
      String message = lastLossReason + ": writes since the previous flush may be lost";
      // The cause shows that the disks work again, so that a client can repeat its writes.
      throw new DeviceException(
          IoFailure.OTHER, message, new DeviceException(IoFailure.VOLATILE_LOSS, message));
    }
    restartsAtLastFlush = restarted;
  }

  /**
   * Returns how many times the last in-sync member may have lost acknowledged writes. The count
   * includes both reported and unreported losses.
   */
  public long losses() {
    return losses.get();
  }

  /**
   * Returns whether the storage has lost writes and no flush has succeeded since the loss. Merely
   * issuing a flush does not reset this state, because a client might be unaware of the lost writes
   * until a flush succeeds. A flush that fails before it reaches the disks is not treated as a loss
   * of writes.
   */
  public boolean hasLostWrites() {
    return restarts.get() > restartsAtLastFlush;
  }

  /**
   * Converts a flush error into an error that callers do not retry. A retried flush would succeed
   * even though writes were lost.
   */
  private static IOException toLossError(IOException e) {
    return switch (DeviceException.kindOf(e)) {
      case MEDIUM, OTHER -> e;
      default -> new DeviceException(IoFailure.VOLATILE_LOSS, e.getMessage(), e);
    };
  }

  /**
   * Returns whether the members recently ran out of space; see {@link MirrorArray#isOutOfSpace}.
   */
  public boolean isOutOfSpace() {
    return outOfSpaceAt.stream()
        .anyMatch(time -> context.env().millis() - time < OUT_OF_SPACE_MILLIS);
  }

  private void recordLoss(String loss) {
    lastLossReason = loss;
    losses.incrementAndGet();
  }

  /**
   * Flushes every member that receives writes. The array requests this flush for its own purposes,
   * not for a client.
   */
  public void flushWritableMembers() throws IOException {
    runOnWritableMembers(Durability.ALL_WRITES, new ParallelMemberIo.Flush());
  }

  /**
   * Returns whether a flush has failed on a member that had to remain in the array. Once a flush
   * has failed, the writes that preceded it may be lost in a power failure, even if later flushes
   * succeed. Bitmap bits must not be cleared once this method returns true.
   */
  public boolean isDurabilityInDoubt() {
    return durabilityInDoubt;
  }

  /**
   * Records an I/O failure on a member that has to remain in the array. After a failed flush,
   * earlier acknowledged writes on the member may never become durable. A failed durable (FUA)
   * write puts only its own data at risk, and its caller receives the error.
   */
  public void recordDurabilityFailure(ParallelMemberIo.Failure failure, Durability requested) {
    if (DeviceException.kindOf(failure.cause()) == IoFailure.NO_SPACE) {
      outOfSpaceAt = OptionalLong.of(context.env().millis());
    }
    Durability durable =
        failure.cause() instanceof FlushFailedException ? Durability.ALL_WRITES : requested;
    boolean refused =
        switch (DeviceException.kindOf(failure.cause())) {
          case NO_SPACE, INVALID, NOT_SUPPORTED -> true;
          default -> false;
        };
    if (durable == Durability.NONE || (durable == Durability.THIS_WRITE && refused)) {
      return;
    }
    durabilityInDoubt = true;
    if (durable == Durability.THIS_WRITE) {
      return;
    }
    recordLoss(
        "%s: a flush failed (%s)".formatted(failure.leg().member(), failure.cause().getMessage()));
  }

  /**
   * Creates an operation without starting it.
   *
   * @param range the range that the operation writes
   * @param onFailure called if no in-sync member could complete the operation; any membership
   *     change that is waiting for the operation runs after this call
   */
  public MirroredWriteOperation newWrite(
      SectorRange range,
      Durability durable,
      Runnable onFailure,
      ParallelMemberIo.LegOperation operation) {
    return new MirroredWriteOperation(this, context, range, durable, onFailure, operation);
  }

  /** Returns whether a write to the range would now have to wait for another node's resync. */
  boolean isSuspended(SectorRange range) {
    return context.suspended().isBeingCopied(range);
  }

  /** Sends an internal operation of the array to every writable member. */
  public void runOnWritableMembers(ParallelMemberIo.LegOperation operation) throws IOException {
    runOnWritableMembers(Durability.NONE, operation);
  }

  private void runOnWritableMembers(Durability durable, ParallelMemberIo.LegOperation operation)
      throws IOException {
    newWrite(EMPTY_RANGE, durable, () -> {}, operation).runOnWritableMembers();
  }

  /**
   * Stops using a member that has failed, unless it is the last in-sync member. If the last in-sync
   * member has lost cached writes, this method calls {@code acknowledgeLoss} on the member's
   * device.
   *
   * @return false if the member is the last in-sync member, which remains in use
   */
  @CanIgnoreReturnValue
  public boolean failMember(ParallelMemberIo.Failure failure) {
    Member member = failure.leg().member();
    boolean restarted = failure.isCacheLoss();
    if (restarted) {
      events.accept(new ArrayEvent.UnflushedWritesLost(member.disk()));
    }
    boolean heldOnlyCopy = restarted && members.current().holdsOnlyCopy(failure.leg());
    boolean markedFailing = members.markFailing(failure);
    if (heldOnlyCopy && markedFailing) {
      recordLoss(
          "the storage of %s was restarted, and it held the only copy of sectors where other members have bad blocks"
              .formatted(member));
    }
    if (restarted && !markedFailing) {
      recordLoss("the storage of the last in-sync member was restarted");
      lossListener.run();
      member.device().acknowledgeLoss();
    }
    if (restarted && (heldOnlyCopy || !markedFailing)) {
      restarts.incrementAndGet();
    }
    return markedFailing;
  }
}

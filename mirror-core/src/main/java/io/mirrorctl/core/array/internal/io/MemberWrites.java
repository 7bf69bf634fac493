package io.mirrorctl.core.array.internal.io;

import com.google.errorprone.annotations.CanIgnoreReturnValue;
import io.mirrorctl.core.array.ArrayEvent;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.array.internal.io.MemberWrite.Durable;
import io.mirrorctl.core.array.internal.member.Legs;
import io.mirrorctl.core.array.internal.member.Member;
import io.mirrorctl.core.array.internal.member.Member.FailedFlush;
import io.mirrorctl.core.array.internal.membership.MemberChanges;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.util.OptionalLong;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.Consumer;

/**
 * Brings an operation to every member that receives writes, and deals with those that fail
 * (decision 2): a member that failed what an in-sync member could do is condemned; where no in-sync
 * member could do it, nobody is failed and the caller gets the error.
 */
public final class MemberWrites {
  /** Of an operation that no window is in the way of. */
  private static final SectorRange NOWHERE = new SectorRange(0, 0);

  private static final long OUT_OF_SPACE_MILLIS = 10_000;

  private final MemberWrite.Way way;
  private final MemberChanges members;
  private final Consumer<ArrayEvent> events;
  private volatile Runnable afterLoss = () -> {};

  /** How often the last in-sync member may have lost answered writes, and why it last did. */
  private final AtomicLong losses = new AtomicLong();

  private volatile String lastLoss = "";

  /** How many of the losses a flush has reported. */
  private volatile long told;

  /** How often the storage has lost writes, and how often when the last good flush began. */
  private final AtomicLong restarts = new AtomicLong();

  private volatile long restartsKnown;

  private volatile boolean doubtful;

  /** When all in-sync members last refused a write for lack of space. */
  private volatile OptionalLong outOfSpaceAt = OptionalLong.empty();

  public MemberWrites(MemberWrite.Way way, Consumer<ArrayEvent> events) {
    this.way = way;
    this.members = way.members();
    this.events = events;
  }

  /**
   * The listener is called when the last in-sync member may have lost writes since its last flush,
   * before it can be flushed again.
   */
  public void afterLoss(Runnable listener) {
    afterLoss = listener;
  }

  /**
   * For a client's flush: returns when everything that was acknowledged before is durable on every
   * receiving member. After the last in-sync member lost what was not yet flushed, each flush fails
   * that began before one had said so.
   */
  void flush() throws IOException {
    long restarted = restarts.get();
    long known = told;
    try {
      write(NOWHERE, Durable.EVERYTHING, () -> {}, new Legs.Flush()).toAcknowledge();
    } catch (InterruptedIOException e) {
      throw e;
    } catch (IOException e) {
      if (DeviceException.kindOf(e) == IoFailure.CLOSED) {
        throw e; // the node halts, say: a later flush reports losses
      }
      long now = losses.get();
      told = now;
      throw now > known ? asLoss(e) : e;
    }
    long now = losses.get();
    if (now > known) {
      told = now;
      throw new DeviceException(
          IoFailure.OTHER, lastLoss + ": writes since the previous flush may be lost");
    }
    restartsKnown = restarted;
  }

  /** How often the last in-sync member may have lost answered writes, reported or not. */
  public long losses() {
    return losses.get();
  }

  /**
   * Whether the storage has lost writes and no flush has succeeded since: a caller that flushed may
   * not have been notified. A flush that failed on the way to the disks has lost nothing there.
   */
  public boolean hasLost() {
    return restarts.get() > restartsKnown;
  }

  /** Nobody is to take it for a reason to flush again: that would be good, whatever was lost. */
  private static IOException asLoss(IOException e) {
    return switch (DeviceException.kindOf(e)) {
      case MEDIUM, OTHER -> e;
      default -> new DeviceException(IoFailure.VOLATILE_LOSS, e.getMessage(), e);
    };
  }

  /** See {@link MirrorArray#isOutOfSpace}. */
  public boolean isOutOfSpace() {
    return outOfSpaceAt.stream().anyMatch(time -> way.env().millis() - time < OUT_OF_SPACE_MILLIS);
  }

  private void toTell(String loss) {
    lastLoss = loss;
    losses.incrementAndGet();
  }

  /** For the array itself: flushes every receiving member. */
  public void flushReceivers() throws IOException {
    toReceivers(Durable.EVERYTHING, new Legs.Flush());
  }

  /**
   * Whether a flush failed of a member that had to stay. What was written before it may be lost at
   * a power cut even if later flushes succeed, so no bit may be cleared any more.
   */
  public boolean isDoubtful() {
    return doubtful;
  }

  /**
   * A member that stays could not do it, so what it answered before may not become durable. A write
   * that was to be durable may have failed for its own sake: its caller gets that error.
   */
  public void doubt(Legs.Failure failure, Durable asked) {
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
    toTell(
        "%s: a flush failed (%s)".formatted(failure.leg().member(), failure.cause().getMessage()));
  }

  /**
   * An operation that has not begun.
   *
   * @param range where it writes
   * @param failed called if no in-sync member could do it, before anything changes that waited for
   *     the operation to end
   */
  public MemberWrite write(
      SectorRange range, Durable durable, Runnable failed, Legs.LegOperation operation) {
    return new MemberWrite(this, way, range, durable, failed, operation);
  }

  /** Brings an operation of the array itself to every receiving member. */
  public void toReceivers(Legs.LegOperation operation) throws IOException {
    toReceivers(Durable.NOTHING, operation);
  }

  private void toReceivers(Durable durable, Legs.LegOperation operation) throws IOException {
    write(NOWHERE, durable, () -> {}, operation).toReceivers();
  }

  /**
   * Stops using a member, or, if it is the last, notifies its device that the loss is known.
   *
   * @return false if it is the last in-sync member, which stays
   */
  @CanIgnoreReturnValue
  public boolean lose(Legs.Failure failure) {
    Member member = failure.leg().member();
    boolean restarted = failure.isLossOnly();
    if (restarted) {
      events.accept(new ArrayEvent.UnflushedWritesLost(member.disk()));
    }
    boolean hadAlone = restarted && members.current().isOnlyHolder(failure.leg());
    boolean condemned = members.condemn(failure);
    if (hadAlone && condemned) {
      toTell("the storage of %s was restarted, where others have bad blocks".formatted(member));
    }
    if (restarted && !condemned) {
      toTell("the storage of the last in-sync member was restarted");
      afterLoss.run();
      member.device().acknowledgeLoss();
    }
    if (restarted && (hadAlone || !condemned)) {
      restarts.incrementAndGet();
    }
    return condemned;
  }
}

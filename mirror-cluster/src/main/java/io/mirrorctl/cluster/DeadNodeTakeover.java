package io.mirrorctl.cluster;

import static java.util.Objects.requireNonNullElse;

import com.google.common.util.concurrent.MoreExecutors;
import io.mirrorctl.core.array.ArrayControl;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Backoff;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.lock.LeaveOutcome;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.lock.SlotState;
import io.mirrorctl.dlm.log.Slf4jLoggerBridge;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.Executor;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.locks.ReentrantLock;

/**
 * Recovers the state left behind by dead nodes (docs/protocols/array.md, Deaths). A dead node can
 * leave behind an incomplete change to the member disks, as well as dirty bits in its bitmap slot.
 * Every surviving node attempts the takeover. The first survivor to acquire the array's {@code
 * token} lock performs the takeover, and the others find it already done. The survivor holds the
 * {@code token} lock throughout the takeover, so that no other node can change the members or join
 * in the meantime.
 */
final class DeadNodeTakeover {
  private static final System.Logger LOG = Slf4jLoggerBridge.of(DeadNodeTakeover.class);

  /**
   * The delays between takeover attempts. The delays are short because clients wait for the
   * takeover. In addition, an attempt that failed because of a disk error can be retried quickly,
   * because the next attempt runs without that disk.
   */
  private static final Backoff BACKOFF = new Backoff(Duration.ofMillis(50), Duration.ofSeconds(1));

  private final Lockspace lockspace;
  private final BitmapSlotLocks slots;
  private final ArrayTokenLock token;
  private final MemberChangeCoordinator changes;
  private final ArrayMessageHandler messageHandler;
  private final DiskServerNodeFencer fencer;
  private final ClusterChecksumCoordinator checksums;
  private final Env env;
  private final Executor sequence;
  private final AtomicBoolean scheduled = new AtomicBoolean();
  private final ReentrantLock lock = new ReentrantLock();
  private volatile Optional<SoleWriterLocks> soleWriter = Optional.empty();
  private boolean stopped;
  private Duration retryDelay = BACKOFF.first();

  /** The reason why the last attempt failed. */
  private volatile Optional<String> lastFailure = Optional.empty();

  DeadNodeTakeover(
      Lockspace lockspace,
      BitmapSlotLocks slots,
      ArrayTokenLock token,
      MemberChangeCoordinator changes,
      ArrayMessageHandler messageHandler,
      DiskServerNodeFencer fencer,
      ClusterChecksumCoordinator checksums,
      Env env) {
    this.lockspace = lockspace;
    this.slots = slots;
    this.token = token;
    this.changes = changes;
    this.messageHandler = messageHandler;
    this.fencer = fencer;
    this.checksums = checksums;
    this.env = env;
    this.sequence = MoreExecutors.newSequentialExecutor(env::ioWhenPossible);
  }

  /** Sets the locks that end a sole writer's period. They exist once the array is assembled. */
  void setSoleWriter(SoleWriterLocks locks) {
    soleWriter = Optional.of(locks);
  }

  /** Starts a background task that performs any pending takeovers. Returns immediately. */
  void start() {
    if (scheduled.compareAndSet(false, true)) {
      sequence.execute(this::run);
    }
  }

  /**
   * Performs all pending takeovers. This method returns when the takeovers are complete, or when
   * they cannot be completed yet.
   */
  void runPending() {
    if (!slots.slotsAwaitingTakeover().isEmpty()) {
      run();
    }
  }

  /** Prevents further takeovers, and waits for a takeover in progress to end. */
  void stop() {
    lock.lock();
    try {
      stopped = true;
    } finally {
      lock.unlock();
    }
  }

  /** Returns why this node's last takeover attempt failed, if it did. */
  Optional<String> lastFailure() {
    return lastFailure;
  }

  private void run() {
    lock.lock();
    try {
      scheduled.set(false);
      if (stopped || messageHandler.control().isEmpty()) {
        return;
      }
      try (ArrayTokenLock.Handle held = token.acquire()) {
        Optional<ArrayControl> array = messageHandler.control();
        if (array.isPresent()) {
          changes.recoverInterruptedChange(held);
          adoptAll(array.get());
          lastFailure = Optional.empty();
          retryDelay = BACKOFF.first();
        }
      } catch (IOException e) {
        if (messageHandler.control().isPresent()) {
          scheduleRetry(requireNonNullElse(e.getMessage(), e.toString()));
        }
      } catch (RuntimeException | Error e) {
        scheduleRetry(e.toString());
        throw e;
      }
    } finally {
      lock.unlock();
    }
  }

  private void scheduleRetry(String reason) {
    if (!lastFailure.equals(Optional.of(reason))) {
      LOG.log(
          Level.WARNING,
          "{0}: a takeover failed and will be retried: {1}",
          lockspace.name(),
          reason);
    }
    lastFailure = Optional.of(reason);
    Future<?> _ = env.after(retryDelay, this::start);
    retryDelay = BACKOFF.after(retryDelay);
  }

  private void adoptAll(ArrayControl array) throws IOException {
    Map<Integer, SlotState.NeedsTakeover> waiting = slots.slotsAwaitingTakeover();
    // While this node joins, it has not yielded, and no node is the sole writer.
    if (!waiting.isEmpty() && soleWriter.isPresent()) {
      soleWriter.get().endAnyPeriod();
    }
    for (SlotState.NeedsTakeover departed : waiting.values()) {
      // The node may have been declared dead by another survivor, which may use other disks.
      fencer.fence(departed);
    }
    for (Map.Entry<Integer, SlotState.NeedsTakeover> departed : waiting.entrySet()) {
      array.adopt(departed.getKey());
      array.finishWrite(departed.getKey(), waiting.keySet());
      checksums.restoreSetting(array);
      free(departed.getKey(), departed.getValue().generation());
      LOG.log(
          Level.INFO,
          "{0}: this node has taken over bitmap slot {1}",
          lockspace.name(),
          departed.getKey());
    }
  }

  /**
   * Frees all bitmap slots that are waiting for a takeover. The dirty bits in those slots are not
   * lost, because this node copied them when it assembled the array.
   */
  void freeAll() throws IOException {
    for (Map.Entry<Integer, SlotState.NeedsTakeover> departed :
        slots.slotsAwaitingTakeover().entrySet()) {
      free(departed.getKey(), departed.getValue().generation());
    }
  }

  private void free(int slot, long generation) throws IOException {
    LeaveOutcome outcome =
        Await.uninterruptibly(
            lockspace.takenOver(slot, generation, Set.of(BitmapSlotLockValueBlock.lockName(slot))),
            "freeing slot " + slot);
    if (!(outcome instanceof LeaveOutcome.Done)) {
      throw new IOException("slot %d was not freed: %s".formatted(slot, outcome));
    }
  }
}

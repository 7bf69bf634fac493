package io.mirrorctl.dlm.cluster;

import static java.util.Objects.requireNonNullElse;
import com.google.common.util.concurrent.MoreExecutors;
import io.mirrorctl.core.array.ArrayControl;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Backoff;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.lock.LeaveOutcome;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.lock.SlotState;
import io.mirrorctl.dlm.log.DlmLogger;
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
 * Recovers the state left behind by dead nodes (docs/protocols/array.md,
 * Deaths). A dead node can leave an incomplete change of members, and dirty bits in its bitmap
 * slot. Every surviving node attempts the takeover. The first survivor to acquire the array's
 * {@code token} lock performs the takeover, and the others find it already done. The survivor holds
 * the {@code token} lock throughout the takeover, so that member changes and joining nodes cannot
 * interfere.
 */
final class DeadNodeTakeover {
  private static final System.Logger LOG = DlmLogger.of(DeadNodeTakeover.class);

  /**
   * The delays between takeover attempts. They are short because clients wait for the
   * takeover. A quick retry can also succeed, because a disk that failed during one attempt is out
   * of the array by the next.
   */
  private static final Backoff BACKOFF = new Backoff(Duration.ofMillis(50), Duration.ofSeconds(1));

  private final Lockspace lockspace;
  private final BitmapSlotLocks slots;
  private final ArrayTokenLock token;
  private final MemberChangeCoordinator changes;
  private final ArrayMessageHandler inbox;
  private final DiskServerNodeFencer fence;
  private final ClusterChecksumCoordinator checksums;
  private final Env env;
  private final Executor sequence;
  private final AtomicBoolean due = new AtomicBoolean();
  private final ReentrantLock lock = new ReentrantLock();
  private boolean stopped;
  private Duration pause = BACKOFF.first();

  /** The reason why the last attempt failed. */
  private volatile Optional<String> lastFailure = Optional.empty();

  DeadNodeTakeover(
      Lockspace lockspace,
      BitmapSlotLocks slots,
      ArrayTokenLock token,
      MemberChangeCoordinator changes,
      ArrayMessageHandler inbox,
      DiskServerNodeFencer fence,
      ClusterChecksumCoordinator checksums,
      Env env) {
    this.lockspace = lockspace;
    this.slots = slots;
    this.token = token;
    this.changes = changes;
    this.inbox = inbox;
    this.fence = fence;
    this.checksums = checksums;
    this.env = env;
    this.sequence = MoreExecutors.newSequentialExecutor(env::ioWhenPossible);
  }

  /**
   * Starts a takeover in the background, in case there is anything to recover. Returns immediately.
   */
  void start() {
    if (due.compareAndSet(false, true)) {
      sequence.execute(this::run);
    }
  }

  /**
   * Performs all pending takeovers. This method returns when the takeovers are complete, or when it
   * finds that they cannot be completed yet.
   */
  void finish() {
    if (!slots.waiting().isEmpty()) {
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
      due.set(false);
      if (stopped || inbox.control().isEmpty()) {
        return;
      }
      try (ArrayTokenLock.Held held = token.take()) {
        Optional<ArrayControl> array = inbox.control();
        if (array.isPresent()) {
          changes.settleIfInterrupted(held);
          adoptAll(array.get());
          lastFailure = Optional.empty();
          pause = BACKOFF.first();
        }
      } catch (IOException e) {
        if (inbox.control().isPresent()) {
          tryAgain(requireNonNullElse(e.getMessage(), e.toString()));
        }
      } catch (RuntimeException | Error e) {
        tryAgain(e.toString());
        throw e;
      }
    } finally {
      lock.unlock();
    }
  }

  private void tryAgain(String why) {
 if (!lastFailure.equals(Optional.of(why))) {
      LOG.log(
          Level.WARNING,
          "{0}: a takeover failed and will be retried: {1}",
          lockspace.name(),
          why);
    }
    lastFailure = Optional.of(why);
    Future<?> _ = env.after(pause, this::start);
    pause = BACKOFF.after(pause);
  }

  private void adoptAll(ArrayControl array) throws IOException {
    Map<Integer, SlotState.NeedsTakeover> waiting = slots.waiting();
    for (SlotState.NeedsTakeover gone : waiting.values()) {
      // The node may have been declared dead by another survivor, which may use other disks.
      fence.fence(gone);
    }
    for (Map.Entry<Integer, SlotState.NeedsTakeover> gone : waiting.entrySet()) {
      array.adopt(gone.getKey());
      array.finishWrite(gone.getKey(), waiting.keySet());
      checksums.restoreSetting(array);
      free(gone.getKey(), gone.getValue().generation());
      LOG.log(
          Level.INFO,
          "{0}: this node has taken over bitmap slot {1}",
          lockspace.name(),
          gone.getKey());
    }
  }

  /**
   * Frees all bitmap slots that are waiting for a takeover. No bits are lost, because this node
   * already copied them from those slots when it assembled the array.
   */
  void freeAll() throws IOException {
    for (Map.Entry<Integer, SlotState.NeedsTakeover> gone : slots.waiting().entrySet()) {
      free(gone.getKey(), gone.getValue().generation());
    }
  }

  private void free(int slot, long generation) throws IOException {
    LeaveOutcome outcome =
        Await.done(
            lockspace.takenOver(slot, generation, Set.of(BitmapSlotLockValueBlock.resource(slot))),
            "freeing slot " + slot);
    if (!(outcome instanceof LeaveOutcome.Done)) {
      throw new IOException("slot %d was not freed: %s".formatted(slot, outcome));
    }
  }
}

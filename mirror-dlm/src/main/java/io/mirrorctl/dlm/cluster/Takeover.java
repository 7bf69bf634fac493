package io.mirrorctl.dlm.cluster;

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
 * Puts right what dead nodes leave: a change of the members half done, and their slots' bits
 * (docs/protocols/array.md, Deaths). Every survivor tries; the one that gets the token first does
 * the work, the others find it done. Under the token, so that no change of the members and no
 * joiner comes in between.
 */
final class Takeover {
  private static final System.Logger LOG = DlmLogger.of(Takeover.class);

  /** A disk that fails just then is out of the array by the next attempt: clients wait for that. */
  private static final Backoff BACKOFF = new Backoff(Duration.ofMillis(50), Duration.ofSeconds(1));

  private final Lockspace lockspace;
  private final Slots slots;
  private final Token token;
  private final Changes changes;
  private final Inbox inbox;
  private final ArrayFence fence;
  private final ChecksumAgreement checksums;
  private final Env env;
  private final Executor sequence;
  private final AtomicBoolean due = new AtomicBoolean();
  private final ReentrantLock lock = new ReentrantLock();
  private boolean stopped;
  private Duration pause = BACKOFF.first();

  /** Why the last attempt did not succeed. */
  private volatile Optional<String> trouble = Optional.empty();

  Takeover(
      Lockspace lockspace,
      Slots slots,
      Token token,
      Changes changes,
      Inbox inbox,
      ArrayFence fence,
      ChecksumAgreement checksums,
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

  /** There may be something to put right. Returns at once. */
  void start() {
    if (due.compareAndSet(false, true)) {
      sequence.execute(this::run);
    }
  }

  /** Returns when everything is put right that nodes have left until now, or it cannot be yet. */
  void finish() {
    if (!slots.waiting().isEmpty()) {
      run();
    }
  }

  /** Nothing is taken over from now on; returns when nothing is being. */
  void stop() {
    lock.lock();
    try {
      stopped = true;
    } finally {
      lock.unlock();
    }
  }

  /** Why what is to be put right is not yet, as far as this node has tried. */
  Optional<String> trouble() {
    return trouble;
  }

  private void run() {
    lock.lock();
    try {
      due.set(false);
      if (stopped || inbox.control().isEmpty()) {
        return;
      }
      try (Token.Held held = token.take()) {
        Optional<ArrayControl> array = inbox.control();
        if (array.isPresent()) {
          changes.settleIfInterrupted(held);
          adoptAll(array.get());
          trouble = Optional.empty();
          pause = BACKOFF.first();
        }
      } catch (IOException e) {
        if (inbox.control().isPresent()) {
          tryAgain(Optional.ofNullable(e.getMessage()));
        }
      } catch (RuntimeException | Error e) {
        tryAgain(Optional.of(e.toString()));
        throw e;
      }
    } finally {
      lock.unlock();
    }
  }

  private void tryAgain(Optional<String> why) {
    if (!trouble.equals(why)) {
      LOG.log(
          Level.WARNING,
          "{0}: a takeover is tried again: {1}",
          lockspace.name(),
          why.orElse("it failed"));
    }
    trouble = why;
    Future<?> _ = env.after(pause, this::start);
    pause = BACKOFF.after(pause);
  }

  private void adoptAll(ArrayControl array) throws IOException {
    Map<Integer, SlotState.NeedsTakeover> waiting = slots.waiting();
    for (SlotState.NeedsTakeover gone : waiting.values()) {
      // another survivor, which may use other disks, may have said that the node is dead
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

  /** The bits of all slots that wait are this node's since it assembled the array. */
  void freeAll() throws IOException {
    for (Map.Entry<Integer, SlotState.NeedsTakeover> gone : slots.waiting().entrySet()) {
      free(gone.getKey(), gone.getValue().generation());
    }
  }

  private void free(int slot, long generation) throws IOException {
    LeaveOutcome outcome =
        Await.done(
            lockspace.takenOver(slot, generation, Set.of(SlotBlock.resource(slot))),
            "freeing slot " + slot);
    if (!(outcome instanceof LeaveOutcome.Done)) {
      throw new IOException("slot %d was not freed: %s".formatted(slot, outcome));
    }
  }
}

package io.mirrorctl.cluster;

import io.mirrorctl.core.array.SoleWriterControl;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.lock.Lock;
import io.mirrorctl.dlm.lock.LockMode;
import io.mirrorctl.dlm.lock.LockOutcome;
import io.mirrorctl.dlm.lock.LockRequest;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.lock.Step;
import io.mirrorctl.dlm.log.Slf4jLoggerBridge;
import io.mirrorctl.dlm.message.Delivery;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.locks.ReentrantLock;

/**
 * The protocol that proves that only one node writes to an array: the claim, the yield and the
 * release of docs/protocols/sole-writer.md, whose rule numbers the comments use. {@link
 * SoleWriterPolicy} decides when a node claims or yields.
 *
 * <p>Threading: any thread except the event loop.
 */
final class SoleWriterLocks {
  private static final System.Logger LOG = Slf4jLoggerBridge.of(SoleWriterLocks.class);

  static final String RESOURCE = "writer";

  private final Lockspace lockspace;
  private final BitmapSlotLocks slots;
  private final ArrayTokenLock token;
  private final NodeDeathCounter deaths;
  private final SoleWriterControl array;
  private final Env env;
  private final Lock writer;

  /**
   * Serializes this node's lock requests, and guards the fields that follow. Its holder waits only
   * for ZooKeeper and for a sole writer's release.
   */
  private final ReentrantLock mutex = new ReentrantLock();

  /** The locks that this node holds as the sole writer. */
  private List<Lock> claimed = List.of();

  private volatile boolean yielded;
  private volatile boolean stopped;
  private volatile Runnable releaseListener = () -> {};

  SoleWriterLocks(
      Lockspace lockspace,
      BitmapSlotLocks slots,
      ArrayTokenLock token,
      NodeDeathCounter deaths,
      SoleWriterControl array,
      Env env) {
    this.lockspace = lockspace;
    this.slots = slots;
    this.token = token;
    this.deaths = deaths;
    this.array = array;
    this.env = env;
    this.writer = lockspace.lock(RESOURCE, _ -> releaseSoon());
    slots.onFreeSlotWanted(this::releaseSoon);
  }

  /** Sets the listener that runs when a period of this node is about to end. It must not block. */
  void onRelease(Runnable listener) {
    releaseListener = listener;
  }

  /** Returns whether this node must call {@link #reclaim} before it writes. Does not block. */
  boolean hasYielded() {
    return yielded;
  }

  /** Tries to make this node the sole writer, and returns whether it has succeeded. */
  boolean claim() throws IOException {
    if (stopped) {
      return false;
    }
    try (ArrayTokenLock.Handle held = token.acquire()) {
      long deathsBefore = deaths.value();
      // Another thread may have held the token since before a takeover, so its list may be
      // outdated.
      Set<Integer> active = slots.peekActiveSlots();
      if (deathsBefore < 0 || held.hasInterruptedChange() || !active.equals(slots.peerSlots())) {
        return false; // W4
      }
      Optional<Delivery.Refused> refused = held.propose(ChecksumMessages.claim());
      return refused.isEmpty() && beginPeriod(active, deathsBefore);
    }
  }

  private boolean beginPeriod(Set<Integer> active, long deathsBefore) throws IOException {
    List<Step> steps = new ArrayList<>();
    steps.add(new Step(writer, LockRequest.to(LockMode.EX).orBusy()));
    for (Lock slot : slots.locksOfOtherSlots(active)) {
      steps.add(new Step(slot, LockRequest.to(LockMode.PR).orBusy())); // W2
    }
    mutex.lock();
    try {
      releaseClaim(); // Turning checksums off ends a period, but keeps its locks.
      claimed = steps.stream().map(Step::lock).toList();
      boolean granted =
          Await.uninterruptibly(lockspace.run(steps), "claiming the array").complete();
      if (!granted || stopped || deaths.value() != deathsBefore) {
        releaseClaim();
        return false;
      }
      endYield();
      array.beginPeriod();
      LOG.log(Level.DEBUG, "{0}: this node is the sole writer", lockspace.name());
      return true;
    } finally {
      mutex.unlock();
    }
  }

  /** Answers another node's claim, and returns whether this node accepts it (W1). */
  boolean tryYield() throws IOException {
    if (!mutex.tryLock()) {
      return false;
    }
    try {
      if (!array.tryYield(this::reclaim)) {
        return false;
      }
      yielded = true;
      releaseClaim();
      convertWriter(LockMode.NL);
      return !array.hasWritesInDoubt();
    } finally {
      mutex.unlock();
    }
  }

  /** Waits until this node may write, which ends the period of any other node (W1). */
  void reclaim() throws IOException {
    mutex.lock();
    try {
      if (yielded) {
        // The mode is kept, because a claim that this node has accepted may still be in progress.
        convertWriter(LockMode.CW);
        endYield();
      }
    } finally {
      mutex.unlock();
    }
  }

  private void endYield() {
    array.endYield();
    yielded = false;
  }

  private void convertWriter(LockMode mode) throws IOException {
    LockOutcome outcome =
        Await.uninterruptibly(writer.convert(mode), "waiting for the sole writer");
    if (!(outcome instanceof LockOutcome.Granted)) {
      throw new DeviceException(IoFailure.CLOSED, "the writer lock was not granted: " + outcome);
    }
  }

  /**
   * Ends the period of whichever node is the sole writer, before a slot becomes free (W3). The
   * caller must hold the token.
   */
  void endAnyPeriod() throws IOException {
    release();
    reclaim();
  }

  /** Prevents further claims, and releases the current one in the background. Does not block. */
  void stop() {
    stopped = true;
    if (array.isSupported()) {
      releaseSoon();
    }
  }

  private void releaseSoon() {
    env.ioWhenPossible(() -> {
      try {
        release();
      } catch (IOException e) {
        // This node has left the array, which has released its locks.
        LOG.log(Level.DEBUG, "{0}: {1}", lockspace.name(), e.getMessage());
      }
    });
  }

  private void release() throws IOException {
    mutex.lock();
    try {
      releaseClaim();
    } finally {
      mutex.unlock();
    }
  }

  private void releaseClaim() throws IOException {
    if (claimed.isEmpty()) {
      return;
    }
    if (array.isInPeriod()) {
      releaseListener.run();
      LOG.log(Level.DEBUG, "{0}: this node is no longer the sole writer", lockspace.name());
    }
    array.endPeriod(); // W5
    List<Step> steps = claimed.stream().map(lock -> Step.to(lock, LockMode.NL)).toList();
    claimed = List.of();
    var _ = Await.uninterruptibly(lockspace.run(steps), "releasing the array");
  }
}

package io.mirrorctl.cluster;

import io.mirrorctl.core.array.SoleWriterControl;
import io.mirrorctl.core.env.Backoff;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.log.Slf4jLoggerBridge;
import io.mirrorctl.dlm.message.Answer;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.ReentrantLock;

/**
 * The policy that decides, from the requests of this node's clients, when the node claims an array
 * as its sole writer and when it yields to another node. Safety does not depend on these decisions,
 * but on {@link SoleWriterLocks}.
 *
 * <p>Threading: any thread except the event loop.
 */
final class SoleWriterPolicy implements ClusterArrayDevice.Admission {
  private static final System.Logger LOG = Slf4jLoggerBridge.of(SoleWriterPolicy.class);

  /** The time after which a request no longer counts as recent. */
  private static final long IDLE_NANOS = TimeUnit.SECONDS.toNanos(1);

  /** The longest time that the first requests after an idle period wait for their claim. */
  private static final long MAX_WAIT_NANOS = TimeUnit.SECONDS.toNanos(1);

  /** The delays between a failed claim, or a release, and the next claim. */
  private static final Backoff BACKOFF = new Backoff(Duration.ofSeconds(1), Duration.ofSeconds(16));

  private final String name;
  private final SoleWriterLocks locks;
  private final SoleWriterControl array;
  private final Env env;

  private volatile ArrayClients clients = ArrayClients.NONE;
  private volatile long lastRequestAt;
  private volatile long lastWriteAt;

  /** Guards changes of the fields that follow. */
  private final ReentrantLock lock = new ReentrantLock();

  private final Condition claimEnded = lock.newCondition();
  private volatile boolean claiming;
  private volatile long waitUntil;
  private volatile long nextClaimAt;
  private Duration delay = Duration.ZERO;

  /** Whether the last claim has failed, and has taken longer than requests wait for it. */
  private boolean wasSlow;

  SoleWriterPolicy(String name, SoleWriterLocks locks, SoleWriterControl array, Env env) {
    this.name = name;
    this.locks = locks;
    this.array = array;
    this.env = env;
    this.nextClaimAt = env.ticker().read();
    this.lastRequestAt = nextClaimAt - IDLE_NANOS;
    this.lastWriteAt = lastRequestAt;
    locks.onRelease(this::postponeClaim);
  }

  void setClients(ArrayClients source) {
    clients = source;
  }

  @Override
  public boolean tryAdmit(boolean isWrite) {
    if (isWrite && locks.hasYielded()) {
      return false;
    }
    recordRequest(isWrite);
    return remainingWaitNanos() <= 0;
  }

  @Override
  public void admit(boolean isWrite) throws IOException {
    if (isWrite && locks.hasYielded()) {
      // The array would wait too, but only after it has checked that the client is still waiting.
      locks.reclaim();
    }
    recordRequest(isWrite);
    if (remainingWaitNanos() > 0) {
      awaitClaim();
    }
  }

  private void recordRequest(boolean isWrite) {
    if (!array.isSupported()) {
      return;
    }
    long now = env.ticker().read();
    if (!claiming && now - nextClaimAt >= 0 && !array.isInPeriod()) {
      startClaim(now);
    }
    lastRequestAt = now;
    if (isWrite) {
      lastWriteAt = now;
    }
  }

  private void startClaim(long now) {
    lock.lock();
    try {
      if (claiming || now - nextClaimAt < 0) {
        return;
      }
      // Waiting would interrupt a busy client, and is useless while claims are slow.
      boolean waits = now - lastRequestAt >= IDLE_NANOS && !wasSlow;
      waitUntil = waits ? now + MAX_WAIT_NANOS : now;
      claiming = true;
    } finally {
      lock.unlock();
    }
    env.ioWhenPossible(this::claim);
  }

  private void claim() {
    long startedAt = env.ticker().read();
    boolean claimed = false;
    try {
      claimed = array.isInPeriod() || locks.claim();
      array.readOtherSlots();
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "{0}: cannot become the sole writer: {1}", name, e.getMessage());
    } finally {
      lock.lock();
      try {
        wasSlow = !claimed && env.ticker().read() - startedAt >= MAX_WAIT_NANOS;
        if (!claimed) {
          postponeClaim();
        }
        claiming = false;
        claimEnded.signalAll();
      } finally {
        lock.unlock();
      }
    }
  }

  private void postponeClaim() {
    lock.lock();
    try {
      long now = env.ticker().read();
      boolean wasCalm = now - nextClaimAt > BACKOFF.max().toNanos();
      delay = wasCalm ? BACKOFF.first() : BACKOFF.after(delay);
      nextClaimAt = now + delay.toNanos();
    } finally {
      lock.unlock();
    }
  }

  private long remainingWaitNanos() {
    return claiming ? waitUntil - env.ticker().read() : 0;
  }

  private void awaitClaim() throws InterruptedIOException {
    lock.lock();
    try {
      for (long nanos = remainingWaitNanos(); nanos > 0; nanos = remainingWaitNanos()) {
        env.await(lock, claimEnded, nanos);
      }
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new InterruptedIOException("interrupted before sending a request to " + name);
    } finally {
      lock.unlock();
    }
  }

  /** Answers the claim of another node. */
  Answer answerClaim() {
    long now = env.ticker().read();
    boolean isInUse =
        now - lastWriteAt < IDLE_NANOS
            || (array.isInPeriod()
                && (now - lastRequestAt < IDLE_NANOS || array.hasNotes() || clients.count() > 0));
    try {
      return !isInUse && locks.tryYield()
          ? new Answer.Accepted()
          : Answer.refused("the node is using the array");
    } catch (IOException e) {
      return Answer.refused("the node is leaving the array");
    }
  }
}

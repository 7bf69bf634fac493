package io.mirrorctl.node.daemon.nbd;

import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import java.io.IOException;
import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.Future;
import java.util.function.Function;

/**
 * The attach lock of an export that exists for only one attachment. It expires when its client
 * detaches, or when no client has been connected for some time, and then refuses all clients.
 *
 * <p>Threading: any thread.
 */
final class ExpiringAttachLock implements ExclusiveClientAttachLock {
  private final ExclusiveClientAttachLock claims = ExclusiveClientAttachLock.processLocal();
  private final Duration gracePeriod;
  private final Runnable onExpired;
  private final Env env;

  @GuardedBy("this")
  private long admissions;

  @GuardedBy("this")
  private boolean expired;

  /**
   * Creates the lock.
   *
   * @param onExpired runs once, and may block
   */
  ExpiringAttachLock(Duration gracePeriod, Runnable onExpired, Env env) {
    this.gracePeriod = gracePeriod;
    this.onExpired = onExpired;
    this.env = env;
  }

  /** Makes the lock expire, unless it admits a client within the grace period. */
  synchronized void startGracePeriod() {
    long seen = admissions;
    Future<?> _ = env.after(gracePeriod, () -> expireIfUnchanged(seen));
  }

  private synchronized void expireIfUnchanged(long seenAdmissions) {
    if (!expired && admissions == seenAdmissions) {
      expired = true;
      env.ioWhenPossible(onExpired);
    }
  }

  @Override
  public synchronized Optional<String> acquire(
      Client client,
      boolean reconnecting,
      Duration timeout,
      Function<Claim, Optional<String>> exclusionReason,
      Runnable onContention)
      throws InterruptedException {
    if (expired) {
      return Optional.of("the node has closed the snapshot; " + PERMANENT_REFUSAL);
    }
    // Only the attachment's own host knows the export, so a disconnected client excludes no other.
    Optional<String> refusal =
        claims.acquire(client, reconnecting, timeout, _ -> Optional.empty(), onContention);
    if (refusal.isEmpty()) {
      admissions++;
    }
    return refusal;
  }

  @Override
  public synchronized void release(boolean detached) {
    claims.release(detached);
    if (detached) {
      expireIfUnchanged(admissions);
    } else {
      startGracePeriod();
    }
  }

  @Override
  public Claim lastClaim() throws IOException {
    return claims.lastClaim();
  }

  @Override
  public Optional<Claim> displacingClaim(Client client, Duration timeout)
      throws InterruptedException {
    return claims.displacingClaim(client, timeout);
  }
}

package io.mirrorctl.node.daemon.sharing;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.common.base.Throwables;
import com.google.common.hash.Hashing;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.lock.Lock;
import io.mirrorctl.dlm.lock.LockMode;
import io.mirrorctl.dlm.lock.LockOutcome;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.node.daemon.arrays.ClusterWideAttachmentLock;
import io.mirrorctl.node.daemon.arrays.TimedLockWait;
import java.io.IOException;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.regex.Pattern;

/**
 * The cluster lock {@code attached-HOST}. A node holds it in EX mode for as long as a write of that
 * host can be in flight on the node. Another node obtains it only after those writes have ended or
 * their node has been fenced.
 *
 * <p>Threading: one call at a time.
 */
final class HostLock {
  private static final String PREFIX = "attached-";
  private static final Pattern FITS = Pattern.compile("[A-Za-z0-9._-]{1,55}");

  private final Lock lock;
  private final Env env;
  private CompletableFuture<LockOutcome> lastRequest =
      CompletableFuture.completedFuture(new LockOutcome.Released());

  /**
   * Creates the lock.
   *
   * @param onContention runs on an I/O thread when another node waits, once for each grant
   */
  HostLock(Lockspace array, String host, Runnable onContention, Env env) {
    this.lock = array.lock(resource(host), _ -> env.ioWhenPossible(onContention));
    this.env = env;
  }

  static String resource(String host) {
    return FITS.matcher(host).matches()
        ? PREFIX + host
        : PREFIX + ":" + Hashing.sha256().hashString(host, UTF_8).toString().substring(0, 32);
  }

  /** Acquires the lock, or renews its grant. Returns false if the timeout expires first. */
  boolean acquire(Duration timeout) throws IOException, InterruptedException {
    try {
      var _ = lastRequest.get();
      lastRequest = lock.convert(LockMode.EX);
      return switch (TimedLockWait.outcome(lock, lastRequest, timeout, env)) {
        case LockOutcome.Granted _ -> true;
        case LockOutcome.Cancelled _, LockOutcome.Busy _, LockOutcome.Deadlock _ -> false;
        case LockOutcome.Left _, LockOutcome.Halted _, LockOutcome.Released _ ->
            throw new IOException(ClusterWideAttachmentLock.LEAVING);
      };
    } catch (ExecutionException e) {
      throw new IOException(
          "cannot query the cluster: " + Throwables.getRootCause(e).getMessage(), e);
    }
  }

  /** Releases the lock, if it is held, without blocking. */
  void release() {
    lastRequest = lastRequest.thenCompose(_ -> lock.convert(LockMode.NL));
  }
}

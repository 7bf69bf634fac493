package io.mirrorctl.attach.worker;

import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import io.mirrorctl.nbd.SharedAccess;
import java.util.Arrays;
import org.jspecify.annotations.Nullable;

/**
 * The I/O timeout of a shared attachment. The attachment revokes itself when no node has answered
 * for that long, or when a write has waited for that long.
 *
 * <p>The other hosts may have declared this host dead in the meantime, and may have written to the
 * same blocks. A write that was still sent then would destroy their data.
 *
 * <p>All times are kept in the {@link RequestLog}, so they keep running while no worker does. Each
 * time errs on the early side, because the process can be paused between any two instructions.
 *
 * <p>Threading: the I/O thread. No method blocks.
 */
final class IoDeadline {
  /**
   * The number of requests that can wait in the kernel. A device has 128 requests, each of which
   * FUSE may split in two.
   */
  private static final int KERNEL_QUEUE_DEPTH = 256;

  /** Reports that the attachment has just revoked itself. Its connection must be closed. */
  static final class ExpiredException extends DeviceException {
    private static final long serialVersionUID = 1L;

    private ExpiredException(String message) {
      super(IoFailure.GONE, message);
    }
  }

  private final RequestLog log;
  private final Env env;
  private final long timeoutMillis;

  /** The time without contact after which the node is pinged. */
  private final long pingMillis;

  /** A ring with the times at which the most recent requests were fetched from the kernel. */
  private final long[] fetchMillis = new long[KERNEL_QUEUE_DEPTH];

  private int nextFetch;
  private boolean pinging;

  IoDeadline(RequestLog log, Env env) {
    this.log = log;
    this.env = env;
    SharedAccess access = log.sharing().orElseThrow();
    this.timeoutMillis = access.ioTimeout().toMillis();
    this.pingMillis = access.pingInterval().toMillis() / 2;
    log.startClocks(env.millis());
    Arrays.fill(fetchMillis, log.queuedSinceMillis());
  }

  /** Returns the longest time for which the I/O thread may sleep. */
  long maxSleepMillis() {
    return pingMillis;
  }

  /** Records that the kernel had no request left at some point after the given time. */
  void onKernelEmpty(long millis) {
    log.setQueuedSince(millis);
  }

  /** Returns whether the kernel should be asked for requests although it has announced none. */
  boolean isKernelCheckDue() {
    return env.millis() - log.queuedSinceMillis() >= pingMillis;
  }

  /**
   * Dates a request that was fetched after the given time. The kernel does not report how long a
   * request has waited. However, it cannot have arrived before the kernel's queue was last empty,
   * or before the request that left that queue one full queue length earlier.
   */
  void onFetched(KernelRequest request, long millis) {
    log.setQueuedSince(Math.max(log.queuedSinceMillis(), fetchMillis[nextFetch]));
    fetchMillis[nextFetch] = millis;
    nextFetch = (nextFetch + 1) % KERNEL_QUEUE_DEPTH;
    request.queuedMillis = log.queuedSinceMillis();
  }

  /** Records that the node has answered a request that was sent after the given time. */
  void onAnswered(long sentMillis) {
    log.setContact(Math.max(log.contactMillis(), sentMillis));
  }

  /**
   * Revokes the attachment if its time is up. This must precede every transmission to a node.
   *
   * @param oldestChange the oldest unanswered write, discard or zeroing request
   */
  void check(@Nullable KernelRequest oldestChange) throws ExpiredException {
    long now = env.millis();
    if (now - log.contactMillis() >= timeoutMillis) {
      throw expire("it had no contact with a node");
    }
    if (oldestChange != null && now - oldestChange.queuedMillis >= timeoutMillis) {
      throw expire("a write has waited");
    }
  }

  private ExpiredException expire(String cause) {
    log.revoke();
    return new ExpiredException(
        "the shared attachment has been revoked, because %s for %d s (--io-timeout), and other hosts may have taken over its work. Stop the programs that use the device; then %s"
            .formatted(cause, timeoutMillis / 1000, ExclusiveClientAttachLock.PERMANENT_REFUSAL));
  }

  /** Pings the node if it has not answered anything recently. */
  void keepInContact(NodeConnection node) {
    long now = env.millis();
    if (!pinging && now - log.contactMillis() >= pingMillis) {
      pinging = true;
      node.ping(error -> {
        // After an error, this connection is not pinged again, because that would be a busy loop.
        if (error == null) {
          pinging = false;
          onAnswered(now);
        }
      });
    }
  }

  void onDisconnected() {
    pinging = false;
  }
}

package io.mirrorctl.node.daemon.sharing;

import com.google.common.base.Ticker;
import io.mirrorctl.nbd.ExclusiveClientAttachLock.Client;
import io.mirrorctl.node.daemon.sharing.SharerRecord.Cause;
import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicReference;
import org.jspecify.annotations.Nullable;

/**
 * The period for which one node serves one sharing client, and whether the client may still write.
 *
 * <p>Threading: thread-safe, and no method blocks.
 */
final class Tenure {
  private final Client client;
  private final long timeoutNanos;
  private final Ticker ticker;
  private final AtomicReference<@Nullable Cause> end = new AtomicReference<>();
  private final AtomicBoolean heardSinceRenewal = new AtomicBoolean();
  private volatile long lastHeardNanos;

  Tenure(Client client, Duration ioTimeout, Ticker ticker) {
    this.client = client;
    this.timeoutNanos = ioTimeout.toNanos();
    this.ticker = ticker;
    this.lastHeardNanos = ticker.read();
  }

  Client client() {
    return client;
  }

  /** Records contact with the client. Contact after too long a silence does not revive it. */
  void onContact() {
    if (end().isEmpty()) {
      lastHeardNanos = ticker.read();
      heardSinceRenewal.set(true);
    }
  }

  /** Returns whether the client has been heard since the previous call. */
  boolean takeRenewal() {
    return heardSinceRenewal.getAndSet(false) && end().isEmpty();
  }

  /** Returns why the client may no longer write. Once present, the result never changes. */
  Optional<Cause> end() {
    if (ticker.read() - lastHeardNanos >= timeoutNanos) {
      endWith(Cause.EXPIRED);
    }
    return Optional.ofNullable(end.get());
  }

  void endWith(Cause cause) {
    end.compareAndSet(null, cause);
  }
}

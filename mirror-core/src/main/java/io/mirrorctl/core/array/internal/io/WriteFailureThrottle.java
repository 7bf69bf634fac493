package io.mirrorctl.core.array.internal.io;

import io.mirrorctl.core.array.ArrayEvent;
import io.mirrorctl.core.env.Env;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.Consumer;

/**
 * Passes on only one failed write per minute while the members are full, because attachments keep
 * repeating such writes.
 *
 * <p>Threading: any thread.
 */
final class WriteFailureThrottle implements Consumer<ArrayEvent> {
  private static final long INTERVAL_MILLIS = 60_000;

  private final Consumer<ArrayEvent> events;
  private final Env env;
  private final MemberWriteDispatcher writes;
  private final AtomicLong nextMillis = new AtomicLong(Long.MIN_VALUE);

  WriteFailureThrottle(Consumer<ArrayEvent> events, MemberWriteDispatcher writes, Env env) {
    this.events = events;
    this.env = env;
    this.writes = writes;
  }

  @Override
  public void accept(ArrayEvent event) {
    if (!(event instanceof ArrayEvent.WriteFailed) || !writes.isOutOfSpace() || startInterval()) {
      events.accept(event);
    }
  }

  private boolean startInterval() {
    long now = env.millis();
    long next = nextMillis.get();
    return now >= next && nextMillis.compareAndSet(next, now + INTERVAL_MILLIS);
  }
}

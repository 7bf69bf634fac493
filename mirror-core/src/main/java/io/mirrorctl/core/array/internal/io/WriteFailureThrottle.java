package io.mirrorctl.core.array.internal.io;

import io.mirrorctl.core.array.ArrayEvent;
import io.mirrorctl.core.array.internal.membership.ArrayContext;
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

  private final ArrayContext context;
  private final MemberWriteDispatcher writes;
  private final AtomicLong nextMillis = new AtomicLong(Long.MIN_VALUE);

  WriteFailureThrottle(ArrayContext context, MemberWriteDispatcher writes) {
    this.context = context;
    this.writes = writes;
  }

  @Override
  public void accept(ArrayEvent event) {
    if (!(event instanceof ArrayEvent.WriteFailed) || !writes.isOutOfSpace() || startInterval()) {
      context.events().accept(event);
    }
  }

  private boolean startInterval() {
    long now = context.env().millis();
    long next = nextMillis.get();
    return now >= next && nextMillis.compareAndSet(next, now + INTERVAL_MILLIS);
  }
}

package io.mirrorctl.scsi;

import io.mirrorctl.core.env.Env;
import java.util.concurrent.TimeUnit;
import org.jspecify.annotations.Nullable;

/**
 * Which initiator was the last to choose the master of a unit. That holds for a while against
 * others: two hosts that each reach another head would else move the unit back and forth for ever.
 *
 * <p>Threading: safe from any thread.
 */
final class MasterWish {
  private static final long HOLDS = TimeUnit.SECONDS.toNanos(30);

  private final Env env;
  private volatile @Nullable Wish last;

  private record Wish(String initiator, long at) {}

  MasterWish(Env env) {
    this.env = env;
  }

  /** Takes note of a change; each head hears of all. */
  void heard(LunRecord.Change change) {
    if (change.cause() == LunRecord.Cause.ROLES && change.by().isPresent()) {
      String initiator = change.by().get().registrant().initiator().name();
      last = new Wish(initiator, env.ticker().read());
    }
  }

  /** Whether an initiator has to wait before it chooses another one. */
  boolean holdsAgainst(InitiatorPort initiator) {
    Wish wish = last;
    return wish != null
        && !wish.initiator.equals(initiator.name())
        && env.ticker().read() - wish.at < HOLDS;
  }
}

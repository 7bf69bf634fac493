package io.mirrorctl.node.targets;

import com.google.common.cache.Cache;
import com.google.common.cache.CacheBuilder;
import io.mirrorctl.core.env.Env;
import java.time.Duration;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.function.BiConsumer;

/**
 * Reports one kind of incident, but not each time: an initiator is named once a minute, and only so
 * many initiators are. The incidents of further ones are counted, and the count follows within a
 * minute. Threading: any thread.
 */
final class Incidents {
  private static final Duration QUIET = Duration.ofMinutes(1);
  private static final int MOST_AT_A_TIME = 32;

  private final BiConsumer<String, String> listener;
  private final String kind;
  private final Env env;
  private final Cache<String, Boolean> named;

  /** Counted, and not reported yet. */
  private long rest;

  /**
   * @param listener takes the two parts of a sentence, as {@link LoginReport} does
   * @param kind what follows "8 more", as in "logins were refused"
   */
  Incidents(BiConsumer<String, String> listener, String kind, Env env) {
    this.listener = listener;
    this.kind = kind;
    this.env = env;
    this.named = CacheBuilder.newBuilder().ticker(env.ticker()).expireAfterWrite(QUIET).build();
  }

  synchronized void report(String initiator, String message) {
    named.cleanUp();
    if (named.getIfPresent(initiator) != null) {
      return;
    }
    if (named.size() < MOST_AT_A_TIME) {
      named.put(initiator, true);
      listener.accept(initiator, message);
    } else if (rest++ == 0) {
      Future<?> _ =
          env.timer()
              .schedule(
                  () -> env.ioWhenPossible(this::reportRest), QUIET.toSeconds(), TimeUnit.SECONDS);
    }
  }

  /** Reports the count now, if there is one. */
  synchronized void reportRest() {
    if (rest > 0) {
      listener.accept(rest + " more", kind + " in the last minute, too many to name each");
      rest = 0;
    }
  }
}

package io.mirrorctl.core.array;

import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.time.Duration;

/**
 * The name of {@link SearchTime} in the first release.
 *
 * @deprecated Use {@link SearchTime}.
 */
@Deprecated
@FunctionalInterface
public interface Patience {
  /** See {@link SearchTime#LIMIT}. */
  Duration LIMIT = SearchTime.LIMIT;

  /** See {@link SearchTime#REST}. */
  Duration REST = SearchTime.REST;

  /** See {@link SearchTime#await(RefusedByPeerException)}. */
  void await(RefusedElsewhere refusal) throws IOException;

  /** See {@link SearchTime#limited}. */
  static Patience limited(Env env) {
    return SearchTime.limited(env);
  }

  /** See {@link SearchTime#rest}. */
  static void rest(Env env) throws InterruptedIOException {
    SearchTime.rest(env);
  }
}

package io.mirrorctl.net;

import io.mirrorctl.core.env.Env;
import java.time.Duration;
import java.util.Optional;

/**
 * What a server gives each of its connections.
 *
 * @param watch looks after all of them
 * @param reader reads for those that are quiet, if there is one
 * @param extraThreads that all of them may have together beyond the first one of each
 * @param requests of one connection that are under way at a time
 * @param stallLimit how long a peer may take for a message, see {@link Patience}
 */
public record ConnectionTerms(
    Env env,
    ConnectionWatch watch,
    Optional<SharedReader.Group> reader,
    Quota extraThreads,
    int requests,
    Duration stallLimit) {

  /** Without a shared reader. */
  public ConnectionTerms(
      Env env, ConnectionWatch watch, Quota extraThreads, int requests, Duration stallLimit) {
    this(env, watch, Optional.empty(), extraThreads, requests, stallLimit);
  }
}

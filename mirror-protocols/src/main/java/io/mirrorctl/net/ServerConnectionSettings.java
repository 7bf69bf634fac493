package io.mirrorctl.net;

import io.mirrorctl.core.env.Env;
import java.time.Duration;
import java.util.Optional;

/**
 * The resources and limits that a server gives each of its connections.
 *
 * @param watchdog the watchdog that monitors all connections
 * @param sharedReader the shared reader, if there is one, for connections that send one request at
 *     a time
 * @param extraThreads the limit on additional threads, which all connections share; the first
 *     thread of each connection does not count
 * @param maxRequests the maximum number of requests in flight on one connection
 * @param stallTimeout how long a peer may take to transfer a message; see {@link
 *     MessageTransferTimeout}
 */
public record ServerConnectionSettings(
    Env env,
    ConnectionWatchdog watchdog,
    Optional<MultiConnectionReader.Group> sharedReader,
    ResourceUsageLimiter extraThreads,
    int maxRequests,
    Duration stallTimeout) {

  /** Creates settings in which connections do not share a reader. */
  public ServerConnectionSettings(
      Env env,
      ConnectionWatchdog watchdog,
      ResourceUsageLimiter extraThreads,
      int maxRequests,
      Duration stallTimeout) {
    this(env, watchdog, Optional.empty(), extraThreads, maxRequests, stallTimeout);
  }
}

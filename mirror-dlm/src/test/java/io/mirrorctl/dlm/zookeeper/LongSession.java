package io.mirrorctl.dlm.zookeeper;

import io.mirrorctl.core.env.Loop;
import io.mirrorctl.core.env.StallTolerantClock;
import io.mirrorctl.dlm.lock.ForwardingStore;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;

/**
 * A session whose real timeout is longer than the one reported to its node. It is for nodes that
 * use {@link StallTolerantClock}: the servers use real time, and would otherwise expire their
 * sessions when the machine stalls for a while.
 */
public final class LongSession extends ForwardingStore {
  private static final Duration REAL_TIMEOUT = Duration.ofSeconds(20);

  private final ZooKeeperStore session;
  private final Duration reportedTimeout;

  private LongSession(ZooKeeperStore session, Duration reportedTimeout) {
    super(session);
    this.session = session;
    this.reportedTimeout = reportedTimeout;
  }

  /**
   * Opens a session.
   *
   * @param reportedTimeout the session timeout that is reported to the node
   */
  public static CompletableFuture<LongSession> connect(
      ZooKeeperOptions options, Duration reportedTimeout, Loop loop) {
    return ZooKeeperStore.connect(options.withSessionTimeout(REAL_TIMEOUT), loop)
        .thenApply(session -> new LongSession(session, reportedTimeout));
  }

  public ZooKeeperStore session() {
    return session;
  }

  @Override
  public Duration sessionTimeout() {
    return reportedTimeout;
  }
}

package io.mirrorctl.nbd.server;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.SharedAttachLock;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.concurrent.atomic.AtomicBoolean;

/** The session of a shared attachment, as the {@link SharedAttachLock} controls it. */
final class SharerConnection implements SharedAttachLock.Connection {
  private static final Duration POLL_INTERVAL = Duration.ofMillis(20);

  private final ExportSession session;
  private final Env env;
  private final AtomicBoolean probing = new AtomicBoolean();

  SharerConnection(ExportSession session, Env env) {
    this.session = session;
    this.env = env;
  }

  @Override
  public void close(String reason) {
    session.abort("closed because " + reason, Level.WARNING);
  }

  @Override
  public void probe() throws InterruptedException {
    if (probing.getAndSet(true)) {
      return;
    }
    long deadline = env.ticker().read() + AttachedClient.PROBE_DURATION_NANOS;
    try {
      session.socket().setUrgentKeepalive(true);
      while (!session.isEnding() && env.ticker().read() - deadline < 0) {
        if (session.socket().isUnresponsive()) {
          close("the client's host does not respond");
        }
        env.sleep(POLL_INTERVAL);
      }
    } finally {
      session.socket().setUrgentKeepalive(false);
      probing.set(false);
    }
  }
}

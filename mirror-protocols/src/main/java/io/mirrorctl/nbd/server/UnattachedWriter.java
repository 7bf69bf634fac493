package io.mirrorctl.nbd.server;

import com.google.errorprone.annotations.concurrent.GuardedBy;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import io.mirrorctl.nbd.ExclusiveClientAttachLock.UnattachedAccess;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.concurrent.locks.ReentrantLock;

/**
 * The right of a session that is no attachment, such as QEMU's, to change an export. The session
 * requests it with its first write, so that a client that only reads never keeps a host from
 * attaching the export. The decision lasts until the session ends.
 *
 * <p>Threading: thread-safe.
 */
final class UnattachedWriter {
  /** Explains why a client may only read. */
  static final String RESERVED =
      "the array is read-only for NBD clients, because it is attached or has failover hosts;"
          + " mirrorctl status shows where. Detach it there, or attach and detach it on another host if that one is gone";

  private static final System.Logger LOG = System.getLogger(UnattachedWriter.class.getName());

  /** The time after which a waiting write checks whether its session still exists. */
  private static final Duration ATTEMPT_TIMEOUT = Duration.ofSeconds(2);

  private final Export export;
  private final ExportSession session;
  private final ExclusiveClientAttachLock attachLock;
  private final ReentrantLock lock = new ReentrantLock();
  private volatile boolean admitted;

  @GuardedBy("lock")
  private boolean refused;

  UnattachedWriter(Export export, ExportSession session) {
    this.export = export;
    this.session = session;
    this.attachLock = export.attachedClient().attachLock();
  }

  /** Returns whether the session has the right to write. Does not block. */
  boolean isAdmitted() {
    return admitted;
  }

  /** Returns whether the session may write. Waits for as long as the cluster cannot decide. */
  boolean awaitAdmission() throws InterruptedException {
    lock.lockInterruptibly();
    try {
      while (!admitted && !refused) {
        UnattachedAccess access = attachLock.addUnattachedWriter(ATTEMPT_TIMEOUT);
        admitted = access == UnattachedAccess.GRANTED;
        refused = access == UnattachedAccess.RESERVED;
        if (refused) {
          LOG.log(
              Level.WARNING,
              "nbd {0} {1}: write refused: {2}",
              session.peer(),
              export.name(),
              RESERVED);
        } else if (session.isEnding()) {
          break;
        }
      }
      return admitted;
    } finally {
      lock.unlock();
    }
  }

  /** Returns whether an attachment has kept the session from writing. */
  boolean isRefused() {
    lock.lock();
    try {
      return refused;
    } finally {
      lock.unlock();
    }
  }

  /** Ends the right to write, once the session has no more requests in flight. */
  void end() {
    if (admitted) {
      attachLock.removeUnattachedWriter();
      admitted = false;
    }
  }
}

package io.mirrorctl.dlm;

import io.mirrorctl.dlm.lock.Grant;
import io.mirrorctl.dlm.lock.LockMode;
import java.time.Duration;
import org.jspecify.annotations.Nullable;

/**
 * A short-lived cache of one read (PR) grant, for a process that acquires a read lock in a tight
 * loop. Reusing the grant is safe for two reasons: the lock's value cannot change in PR mode, and
 * readers are allowed to share a fencing token. The lock manager has its own cache, but only for EX
 * grants.
 *
 * <p>The monitor of the owning {@link LocalLockQueue} guards this object.
 */
final class ReadLockCache {
  /**
   * The time for which a cached grant is reused. This is also the longest time by which the cache
   * can delay a writer.
   */
  static final Duration DURATION = Duration.ofMillis(10);

  private static final int MIN_STREAK = 8;
  private static final long MAX_GAP_MILLIS = 50;

  private int streak;
  private long lastActivityMillis;
  private @Nullable Grant grant;

  void onRequest(LockMode mode, long nowMillis) {
    if (mode == LockMode.PR && nowMillis - lastActivityMillis <= MAX_GAP_MILLIS) {
      streak = Math.min(streak + 1, MIN_STREAK);
    } else {
      streak = 0;
      drop();
    }
    lastActivityMillis = nowMillis;
  }

  /**
   * Records the time of a reply from ZooKeeper. The application's idle time is measured from this
   * reply to its next lock request, so time spent waiting for ZooKeeper does not count as idle
   * time.
   */
  void onReply(long nowMillis) {
    lastActivityMillis = nowMillis;
  }

  /**
   * Retains the grant if the read lock is being acquired in a tight loop. If this method returns
   * true, the caller must call {@link #drop} after {@link #DURATION}.
   */
  boolean retain(Grant latest) {
    grant = latest.mode() == LockMode.PR && streak == MIN_STREAK ? latest : null;
    return grant != null;
  }

  @Nullable Grant grant() {
    return grant;
  }

  void drop() {
    grant = null;
  }
}

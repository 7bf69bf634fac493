package io.mirrorctl.core.block;

import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicBoolean;

/**
 * A monitor that caches the latest result of {@link BlockDevice#checkPath} for one disk, so that
 * status reports never wait for a file system or a server.
 *
 * <p>Threading: thread-safe. If the disk hangs, its checks block at most one thread.
 */
public final class DiskPathCheckCache {
  /** The interval at which {@link #poll} should be called. */
  public static final Duration POLL_INTERVAL = Duration.ofSeconds(2);

  private static final System.Logger LOG = System.getLogger(DiskPathCheckCache.class.getName());

  private final BlockDevice disk;
  private final AtomicBoolean polling = new AtomicBoolean();
  private volatile Optional<String> previous = Optional.empty();
  private volatile Optional<String> fault = Optional.empty();

  public DiskPathCheckCache(BlockDevice disk) {
    this.disk = disk;
  }

  /**
   * Checks the disk, unless a check is in progress. A fault is reported only when two consecutive
   * checks find it, because udev can remove a device's symbolic links for a moment. If the check
   * itself cannot be completed, the cached result stays unchanged.
   *
   * @return whether {@link #fault} has changed
   */
  public boolean poll() {
    if (!polling.compareAndSet(false, true)) {
      return false;
    }
    try {
      Optional<String> found = disk.checkPath();
      boolean changed = !found.equals(fault) && (found.isEmpty() || found.equals(previous));
      previous = found;
      if (changed) {
        fault = found;
      }
      return changed;
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "cannot check the path of {0}: {1}", disk.name(), e);
      return false;
    } finally {
      polling.set(false);
    }
  }

  /**
   * Returns the reason why reopening the disk after a restart would fail, or empty if no problem is
   * known.
   */
  public Optional<String> fault() {
    return fault;
  }
}

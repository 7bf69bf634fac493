package io.mirrorctl.cli.setup;

import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.core.env.Backoff;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.daemon.inventory.VersionedJsonCodec;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.Future;
import java.util.stream.Stream;

/**
 * Mounts a pool's disk again after an error has shut its file system down. The mount replays the
 * log of XFS, as after a power failure; nothing is ever repaired. A pool that an operator has
 * unmounted or mounts without {@code setup} is left alone. The history of a pool is in {@code
 * /run}, so that its limits outlast a restart of the service.
 */
public final class PoolRemounter {
  private static final System.Logger LOG = System.getLogger(PoolRemounter.class.getName());
  private static final Duration INTERVAL = Duration.ofSeconds(2);
  private static final Backoff BACKOFF = new Backoff(INTERVAL, Duration.ofSeconds(20));
  private static final Duration MAX_OUTAGE = Duration.ofMinutes(30);
  private static final Duration WINDOW = Duration.ofDays(1);
  private static final int MAX_REMOUNTS = 3;

  /** The time after a shutdown in which the service closes its files, and reports the cause. */
  private static final Duration SETTLE_TIME = Duration.ofSeconds(10);

  /**
   * The recent failures of a pool.
   *
   * @param shutdowns when each shutdown of the file system was last seen, in seconds since the
   *     epoch
   * @param ongoing whether the pool has not returned since the last of them
   */
  record History(List<Long> shutdowns, boolean ongoing) {}

  private final HostSystem host;
  private final HostPools.Entry pool;
  private final PoolMounter mounter;
  private String lastWarning = "";

  PoolRemounter(HostSystem host, HostPools.Entry pool) {
    this.host = host;
    this.pool = pool;
    this.mounter = new PoolMounter(host, pool);
  }

  /** Watches a pool for as long as this process runs, if {@code setup} mounts its disk. */
  public static void watch(UUID pool, Path directory, Env env) {
    if (!directory.startsWith(HostPools.MOUNT_ROOT)) {
      return;
    }
    HostSystem host = HostSystem.local();
    try {
      SetupState.load(host).stream()
          .flatMap(state -> state.settings().pools().entries().stream())
          .filter(entry -> entry.uuid().equals(pool) && entry.disk().isPresent())
          .forEach(entry -> new PoolRemounter(host, entry).schedule(INTERVAL, env));
    } catch (IOException e) {
      LOG.log(
          Level.WARNING,
          "pool {0} will not return by itself after a disk error: {1}",
          directory,
          e.getMessage());
    }
  }

  /** Ends the attempts to mount a pool, and resets its limits. */
  static void forget(HostSystem host, HostPools.Entry pool) throws IOException {
    Files.deleteIfExists(host.path(historyFile(pool)));
  }

  private static String historyFile(HostPools.Entry pool) {
    return "/run/mirrorctl-pools/%s.json".formatted(pool.uuid());
  }

  private void schedule(Duration delay, Env env) {
    Runnable pass =
        () -> {
          Duration next = BACKOFF.after(delay);
          try {
            if (delay.equals(INTERVAL) && mounter.hasShutDown()) {
              next = SETTLE_TIME;
            } else {
              check(env.wallClock().instant());
              next = INTERVAL;
            }
          } catch (IOException e) {
            warn("cannot be mounted again yet: " + e.getMessage());
          } finally {
            schedule(next, env);
          }
        };
    Future<?> _ = env.after(delay, () -> env.ioWhenPossible(pass));
  }

  /**
   * Takes the next step, if the pool needs one. Calls must not overlap.
   *
   * @throws IOException if the file system is still in use, or its disk still fails
   */
  void check(Instant time) throws IOException {
    long now = time.getEpochSecond();
    if (mounter.hasShutDown()) {
      unmountAfterShutdown(time);
    }
    History history = load();
    if (!history.ongoing()) {
      return;
    }
    if (!mounter.isMounted()) {
      if (history.shutdowns().size() > MAX_REMOUNTS
          || now - history.shutdowns().getLast() > MAX_OUTAGE.toSeconds()) {
        warn(
            "stays unmounted, because its disk keeps failing; replace the disk with mirrorctl setup --replace-pool %s --with DISK, or try it again with mirrorctl setup"
                .formatted(pool.name()));
        return;
      }
      mounter.mount();
    }
    save(new History(history.shutdowns(), false));
    lastWarning = "";
    LOG.log(Level.INFO, "pool {0} is mounted again", pool.name());
  }

  /** Records a shutdown of the file system, and unmounts it. Later checks mount it again. */
  void unmountAfterShutdown(Instant time) throws IOException {
    long now = time.getEpochSecond();
    History history = load();
    if (!history.ongoing()) {
      Stream<Long> recent =
          history.shutdowns().stream().filter(then -> now - then < WINDOW.toSeconds());
      save(new History(Stream.concat(recent, Stream.of(now)).toList(), true));
      warn("has shut down after a disk error, and is being unmounted");
    } else {
      // The time for which a program keeps the mount busy says nothing about the disk.
      List<Long> shutdowns = new ArrayList<>(history.shutdowns());
      shutdowns.set(shutdowns.size() - 1, now);
      save(new History(shutdowns, true));
    }
    mounter.unmount();
  }

  private History load() throws IOException {
    Optional<String> text = host.read(historyFile(pool));
    return text.isPresent()
        ? VersionedJsonCodec.decode(text.get(), History.class)
        : new History(List.of(), false);
  }

  private void save(History history) throws IOException {
    host.write(historyFile(pool), VersionedJsonCodec.encode(history));
  }

  private void warn(String text) {
    if (!text.equals(lastWarning)) {
      LOG.log(Level.WARNING, "pool {0} {1}", pool.name(), text);
    }
    lastWarning = text;
  }
}

package io.mirrorctl.core.pool;

import static io.mirrorctl.core.format.ChecksumArea.BLOCK_BYTES;
import static io.mirrorctl.core.pool.DefragmentationRules.REGION_BYTES;

import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.DirectoryFile;
import io.mirrorctl.core.block.FileDevice;
import io.mirrorctl.core.block.OpenDirectory;
import io.mirrorctl.core.block.RangeRewrite;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.pool.PoolException.Reason;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.OptionalLong;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicBoolean;

/**
 * Rewrites the fragmented regions of a pool's open members in the background; see
 * docs/protocols/fragmentation.md. The members take turns, one region each. A thread exists only
 * while there is work.
 *
 * <p>Threading: thread-safe.
 */
final class Defragmenter {
  private static final System.Logger LOG = System.getLogger(Defragmenter.class.getName());

  private static final String SCRATCH = ".mirrorctl-scratch";
  private static final Duration MAX_STATUS_AGE = Duration.ofSeconds(2);

  /** Busy clients keep nine tenths of the time. */
  private static final int MAX_PAUSE_FACTOR = 9;

  private static final Duration MAX_PAUSE = Duration.ofSeconds(30);

  private final OpenMembers open;
  private final Map<PreservingDevice, FragmentSweep> sweeps = new ConcurrentHashMap<>();
  private final AtomicBoolean running = new AtomicBoolean();

  Defragmenter(OpenMembers open) {
    this.open = open;
  }

  /** Starts the work that is due in a pool with reflinks. This method does not block. */
  void resume(DirectoryPool pool, boolean rotating, Env env) {
    if (running.getAndSet(true)) {
      return;
    }
    if (due(env).isEmpty() || ReflinkDefect.ofRunningKernel().isPresent()) {
      running.set(false);
      return;
    }
    env.ioWhenPossible(() -> {
      try {
        new Run(pool, rotating, env).work();
      } catch (PoolException e) {
        LOG.log(Level.DEBUG, "cannot defragment: {0}", e.getMessage());
      } catch (InterruptedException _) {
        Thread.currentThread().interrupt();
      } finally {
        running.set(false);
      }
    });
  }

  /** Returns whether the thread is at work. */
  boolean isRunning() {
    return running.get();
  }

  private List<PreservingDevice> due(Env env) {
    sweeps.keySet().removeIf(PreservingDevice::isClosed);
    return open.finishedMembers().stream().filter(member -> sweepOf(member, env).isDue()).toList();
  }

  private FragmentSweep sweepOf(PreservingDevice member, Env env) {
    return sweeps.computeIfAbsent(member, _ -> new FragmentSweep((FileDevice) member.file(), env));
  }

  private static DefragmentationRules rulesOf(
      OpenMembers open, DirectoryPool pool, boolean rotating) throws PoolException {
    return DefragmentationRules.of(
        pool.status(), open.ledger(pool.uuid())::exclusiveBytes, rotating);
  }

  /** The work of one thread, until no member is due. */
  private final class Run {
    private final DirectoryPool pool;
    private final boolean rotating;
    private final Env env;
    private DefragmentationRules rules;
    private long rulesMillis;

    Run(DirectoryPool pool, boolean rotating, Env env) throws PoolException {
      this.pool = pool;
      this.rotating = rotating;
      this.env = env;
      this.rules = rulesOf(open, pool, rotating);
      this.rulesMillis = env.millis();
    }

    void work() throws PoolException, InterruptedException {
      for (var members = due(env); !members.isEmpty(); members = due(env)) {
        for (PreservingDevice member : members) {
          if (env.millis() - rulesMillis >= MAX_STATUS_AGE.toMillis()) {
            rules = rulesOf(open, pool, rotating);
            rulesMillis = env.millis();
          }
          long requests = open.slot().requests();
          long start = env.ticker().read();
          boolean besideSnapshot = isInSnapshot(member);
          step(member);
          if (besideSnapshot || isInSnapshot(member)) {
            // Every snapshot reads the same fragments for its checksums, so a pause spares nothing.
            continue;
          }
          // Each request that met this step earns the clients a pause as long as the step.
          long factor = Math.min(MAX_PAUSE_FACTOR, open.slot().requests() - requests);
          long pause = Math.min(MAX_PAUSE.toNanos(), factor * (env.ticker().read() - start));
          if (pause > 0) {
            env.sleep(Duration.ofNanos(pause));
          }
        }
      }
    }

    private boolean isInSnapshot(PreservingDevice member) {
      ImageBuilder snapshot = open.slot().running();
      return snapshot != null && snapshot.isChecksumming() && snapshot.isOf(member);
    }

    private void step(PreservingDevice member) {
      FragmentSweep sweep = sweepOf(member, env);
      try {
        OptionalLong region = sweep.nextRegion(rules);
        if (region.isPresent()) {
          rewrite(sweep, region.getAsLong());
        }
      } catch (IOException e) {
        sweep.onFailure();
        LOG.log(
            member.isClosed() ? Level.DEBUG : Level.WARNING,
            "the defragmentation of {0} has paused: {1}",
            member.name(),
            e.getMessage());
      }
    }

    private void rewrite(FragmentSweep sweep, long offset) throws IOException {
      int length = (int) Math.min(REGION_BYTES, sweep.file().sizeBytes() - offset);
      try (var rewrite = RangeRewrite.begin(sweep.file(), offset, length - length % BLOCK_BYTES)) {
        switch (rules.judge(rewrite.extents())) {
          case KEEP -> {}
          case POSTPONE -> sweep.onPostponed();
          case REWRITE -> {
            rules = rules.after(rewrite.extents());
            try (FileDevice scratch = pool.run(Reason.FAILED, (dir, _) -> createScratch(dir))) {
              if (!rewrite.moveThrough(scratch)) {
                sweep.onPostponed();
              }
            }
          }
        }
      }
    }
  }

  /** Returns a file without a name, so that the file system frees it even after a crash. */
  private static FileDevice createScratch(OpenDirectory directory) throws IOException {
    Files.deleteIfExists(directory.resolve(SCRATCH));
    Path path = DirectoryPool.createFile(directory, SCRATCH);
    try (DirectoryFile file = directory.openFile(SCRATCH)) {
      file.growTo(REGION_BYTES);
      return FileDevice.open(path, new DeviceAccess.Exclusive());
    } finally {
      Files.deleteIfExists(path);
    }
  }
}

package io.mirrorctl.core.array;

import com.google.common.base.Ticker;
import io.mirrorctl.core.array.internal.sync.SyncCopyPass;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.simulation.SimDisk;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.time.Instant;
import java.time.InstantSource;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.Random;
import java.util.concurrent.Executor;
import java.util.concurrent.ScheduledExecutorService;
import java.util.concurrent.ScheduledFuture;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.TimeUnit;

/**
 * A deterministic fixture: an array of two members and two chunks that a single thread drives.
 * Nothing happens unless it is requested, and the same steps produce the same disks.
 */
public final class CrashBench {
  public static final int CHUNK_SECTORS = 8;
  static final int SECTORS = 2 * CHUNK_SECTORS;
  public static final long DISK_BYTES = (1 << 20) + SECTORS * 512L;

  private static final ScheduledExecutorService NEVER =
      new ScheduledThreadPoolExecutor(0) {
        @Override
        public ScheduledFuture<?> scheduleWithFixedDelay(
            Runnable task, long initialDelay, long delay, TimeUnit unit) {
          return null;
        }
      };

  private CrashBench() {}

  public static Env env(Executor io) {
    return env(io, 2);
  }

  public static Env env(Executor io, long seed) {
    return new Env(
        Ticker.systemTicker(),
        InstantSource.fixed(Instant.ofEpochSecond(1_800_000_000)),
        new Random(seed),
        io,
        NEVER);
  }

  public static List<SimDisk> create(BitmapKind kind, int members) throws IOException {
    List<SimDisk> disks = new ArrayList<>();
    for (int i = 0; i < members; i++) {
      disks.add(new SimDisk("disk" + i, DISK_BYTES));
    }
    ArrayCreation.plan(
            new ArrayCreation.Request(
                "any:crash",
                disks,
                List.of(),
                List.of(),
                kind,
                InProcessTestCluster.SLOTS,
                kind == BitmapKind.CLUSTERED ? "c" : "",
                CHUNK_SECTORS * 512L,
                0,
                true,
                false,
                false),
            env(Runnable::run, 1))
        .write();
    return disks;
  }

  public static MirrorArray assemble(List<? extends BlockDevice> disks, boolean run, Executor io)
      throws IOException {
    return MirrorArray.assemble(
        "crash",
        disks,
        ArrayOptions.DEFAULT.withRun(run).withForce(true),
        ClusterPort.singleNode(),
        env(io));
  }

  /** Copies until nothing remains to be copied. */
  public static void copyAll(MirrorArray array) throws IOException {
    boolean done = false;
    while (!done) {
      Optional<SyncCopyPass> pass = array.sync().begin();
      done = pass.isEmpty();
      if (!done) {
        copyAll(pass.get());
      }
    }
  }

  private static void copyAll(SyncCopyPass pass) throws IOException {
    Optional<SectorRange> next = pass.next(0);
    while (next.isPresent()) {
      var _ = pass.copy(next.get());
      if (!pass.isAtEnd(next.get().end())) {
        pass.checkpoint(next.get().end());
      }
      next = pass.next(next.get().end());
    }
    while (pass.copyChecksums()) {
      // the next pages
    }
    var _ = pass.finish();
  }

  static byte[] read(MirrorArray array) throws IOException {
    byte[] data = new byte[SECTORS * 512];
    array.device().read(0, ByteBuffer.wrap(data));
    return data;
  }
}

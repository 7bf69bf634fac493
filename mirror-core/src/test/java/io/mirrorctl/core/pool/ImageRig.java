package io.mirrorctl.core.pool;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.base.Ticker;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.array.NewVolume;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.checksum.BlockChecksums;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.StallTolerantClock;
import io.mirrorctl.core.format.VolumeLayout;
import io.mirrorctl.core.simulation.SimDisk;
import java.io.Closeable;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Optional;
import java.util.Random;
import java.util.UUID;
import java.util.concurrent.Callable;
import java.util.concurrent.Executor;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.concurrent.ScheduledFuture;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.LockSupport;
import java.util.function.Predicate;
import org.awaitility.Awaitility;

/** Helpers for tests of a pool's snapshots. */
public final class ImageRig {
  public static final int MIB = 1 << 20;
  public static final UUID ARRAY = new UUID(1, 2);
  public static final MemberFileName MEMBER = new MemberFileName("db", ARRAY, 1, false);
  public static final SnapshotId MONDAY = new SnapshotId("db", "monday", new UUID(3, 4));
  public static final SnapshotId TUESDAY = new SnapshotId("db", "tuesday", new UUID(3, 5));
  public static final Instant TIME = Instant.parse("2026-01-02T03:04:05Z");

  /** A timer that ends every wait early, so that the waiting thread looks at its clock again. */
  private static final ScheduledThreadPoolExecutor HASTY =
      new ScheduledThreadPoolExecutor(1, Thread.ofPlatform().daemon().factory()) {
        @Override
        public ScheduledFuture<?> schedule(Runnable task, long delay, TimeUnit unit) {
          return super.schedule(task, Math.min(unit.toMillis(delay), 10), TimeUnit.MILLISECONDS);
        }
      };

  private ImageRig() {}

  /** Returns an environment in which time passes only when the test advances it. */
  static Env env(AtomicLong nanos, Executor io) {
    return new Env(
        new Ticker() {
          @Override
          public long read() {
            return nanos.get();
          }
        },
        () -> TIME,
        Env.system().random(),
        io,
        HASTY);
  }

  /** Returns bytes in which no two blocks are equal. */
  public static byte[] random(int seed, int length) {
    byte[] data = new byte[length];
    new Random(seed).nextBytes(data);
    return data;
  }

  public static void write(BlockDevice device, long offset, byte[] data) throws IOException {
    for (int at = 0; at < data.length; at += MIB) {
      device.write(offset + at, ByteBuffer.wrap(data, at, Math.min(MIB, data.length - at)));
    }
  }

  public static byte[] read(BlockDevice device, long offset, int length) throws IOException {
    byte[] data = new byte[length];
    for (int at = 0; at < length; at += MIB) {
      device.read(offset + at, ByteBuffer.wrap(data, at, Math.min(MIB, length - at)));
    }
    return data;
  }

  public static void assertHolds(BlockDevice image, byte[] expected) throws IOException {
    assertThat(Arrays.mismatch(read(image, 0, expected.length), expected))
        .as("the first wrong byte")
        .isEqualTo(-1);
  }

  /** Returns the blocks of an image that contradict its manifest. */
  public static List<Long> mismatches(BlockDevice image, BlockDevice manifest) throws IOException {
    int size = (int) image.sizeBytes();
    BlockChecksums expected = Manifest.read(manifest).checksums(0, size);
    return expected.mismatches(0, ByteBuffer.wrap(read(image, 0, size)));
  }

  /** Asserts that a finished snapshot has the given data, and the checksums of that data. */
  public static void assertSnapshot(Pool pool, SnapshotId id, byte[] expected) throws IOException {
    try (BlockDevice image = pool.images().openImage(id);
        BlockDevice manifest = pool.images().openManifest(id)) {
      assertThat(image.sizeBytes()).isEqualTo(expected.length);
      assertHolds(image, expected);
      assertThat(mismatches(image, manifest)).as("mismatching blocks").isEmpty();
    }
  }

  static void format(VolumeLayout layout, List<? extends BlockDevice> members) throws IOException {
    Optional<String> cluster = layout.slots() > 1 ? Optional.of("lab") : Optional.empty();
    new NewVolume("db", ARRAY, layout, 512, cluster).write(members, Env.system());
  }

  /** Creates and formats the members of a volume in one pool. */
  public static void create(Pool pool, int bytes, MemberFileName... files) throws IOException {
    var layout = new VolumeLayout(bytes, 1);
    List<BlockDevice> members = new ArrayList<>();
    for (MemberFileName file : files) {
      pool.create(
          file, new MemberFileSize(layout.fileBytes(), MIB, layout.fileBytes() - MIB - bytes));
      members.add(pool.open(file, new DeviceAccess.Exclusive()));
    }
    format(layout, members);
    for (BlockDevice member : members) {
      member.close();
    }
  }

  static MirrorArray assemble(List<? extends BlockDevice> members) throws IOException {
    return MirrorArray.assemble(
        "db", members, ArrayOptions.DEFAULT, ClusterPort.singleNode(), StallTolerantClock.env());
  }

  /** Polls the progress of an image until it is complete, and returns its digest. */
  public static String awaitDigest(Callable<ImageProgress> progress) {
    return await(() -> progress.call().digest(), Optional::isPresent).orElseThrow();
  }

  /** Takes a snapshot of {@link #MEMBER}, to which nothing is being written. */
  public static void snapshot(Pool pool, SnapshotId id, int bytes) throws IOException {
    pool.images().prepare(id, MEMBER, bytes, 512);
    pool.images().activate(id, TIME);
    var _ = awaitDigest(() -> pool.images().progress(id));
    pool.images().finish(id);
  }

  /**
   * Returns a resource whose closing waits until a pool takes no snapshot. The next file system can
   * get the same device number, and would then share the slot.
   */
  public static Closeable idleness(Path pool) throws IOException {
    ImageSlot slot = OpenMembers.of(pool).slot();
    return () -> {
      var _ = await(() -> slot.running() == null, idle -> idle);
    };
  }

  public static <T> T await(Callable<T> value, Predicate<T> condition) {
    return Awaitility.await()
        .atMost(TestTimeout.AFTER)
        .pollInSameThread()
        .pollDelay(Duration.ZERO)
        .pollInterval(Duration.ofMillis(2))
        .until(value, condition);
  }

  /** Changes a few bytes behind the back of a disk's users. */
  static void corrupt(SimDisk disk, long offset, byte... bytes) {
    byte[] sector = disk.peek(offset - offset % 512, 512);
    System.arraycopy(bytes, 0, sector, (int) (offset % 512), bytes.length);
    disk.corrupt(offset - offset % 512, sector);
  }

  /** Runs a request to a member on a new thread, until it has ended or waits for the snapshot. */
  static Future<Void> startRequest(Request request) {
    return start(request, thread -> LockSupport.getBlocker(thread) instanceof Condition);
  }

  /** Runs a request on a new thread, until it has ended or the thread meets a condition. */
  static Future<Void> start(Request request, Predicate<Thread> isWaiting) {
    var task =
        new FutureTask<Void>(() -> {
          request.run();
          return null;
        });
    Thread thread = Thread.ofPlatform().daemon().start(task);
    var _ = await(() -> task.isDone() || isWaiting.test(thread), reached -> reached);
    return task;
  }

  /** Something that a client does. */
  interface Request {
    void run() throws IOException;
  }
}

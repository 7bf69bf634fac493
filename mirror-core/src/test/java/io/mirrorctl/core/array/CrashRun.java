package io.mirrorctl.core.array;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.block.AsyncIoDevice;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockFeature;
import io.mirrorctl.core.simulation.SectorOracle;
import io.mirrorctl.core.simulation.SimDisk;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Optional;
import java.util.Random;
import java.util.Set;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.UnaryOperator;

/**
 * One seeded run of an array. Several clients and an operator work until everything crashes
 * simultaneously at some disk operation, and the remaining disk contents must satisfy the
 * guarantees.
 */
final class CrashRun {
  private static final long DISK_BYTES = (1 << 20) + (1 << 20) + (64 << 10);
  private static final int CHUNK = 4096;
  private static final int CLIENTS = 4;
  private static final long CHECKSUM_BYTES = 256 << 10;
  private static final int VALUES_PER_PAGE = 6;

  /**
   * The first of the sectors that all clients use, which surround a boundary between read units.
   */
  private static final int FIRST = 2048 - 48;

  private static final int COUNT = 96;

  /** The kind of crash that ends the run. */
  enum CrashKind {
    /** Only the process dies, and the disks keep all writes that they received. */
    PROGRAM,
    /** The power fails, and the disks may lose any unflushed writes. */
    POWER
  }

  private final long seed;
  private final CrashKind crashKind;
  private final BitmapKind kind;
  private final UnaryOperator<BlockDevice> wrapper;
  private final Random random;
  private final List<SimDisk> disks = new ArrayList<>();
  private final SectorOracle oracle;
  private final AtomicInteger operationsLeft = new AtomicInteger(Integer.MAX_VALUE);
  private final CountDownLatch dying = new CountDownLatch(1);
  private final CountDownLatch dead = new CountDownLatch(1);
  private final AtomicReference<Throwable> firstFailure = new AtomicReference<>();
  private final boolean rollsBack;

  /** An older state of one disk, available once a sweep has run since it was captured. */
  private volatile Optional<DiskRollback> older = Optional.empty();

  private volatile boolean stopping;
  private boolean hasChecksums;

  private record DiskRollback(int disk, SimDisk.Snapshot snapshot) {}

  /**
   * Creates a run.
   *
   * @param wrapper wraps each disk before the array receives it
   */
  CrashRun(long seed, CrashKind crashKind, BitmapKind kind, UnaryOperator<BlockDevice> wrapper) {
    this(seed, crashKind, kind, wrapper, false);
  }

  /**
   * Creates a run.
   *
   * @param rollsBack whether one disk is reverted to an older state of this run when the array is
   *     restarted
   */
  CrashRun(
      long seed,
      CrashKind crashKind,
      BitmapKind kind,
      UnaryOperator<BlockDevice> wrapper,
      boolean rollsBack) {
    this.seed = seed;
    this.rollsBack = rollsBack;
    this.crashKind = crashKind;
    this.kind = kind;
    this.wrapper = wrapper;
    this.random = new Random(seed);
    this.oracle = new SectorOracle((int) ((DISK_BYTES - (1 << 20)) / 512));
  }

  /**
   * Enables checksums when the array starts, and makes clients also write and read whole blocks.
   */
  CrashRun withChecksums() {
    hasChecksums = true;
    return this;
  }

  /** Executes the run, and throws an error that names the seed if a guarantee is violated. */
  void run() {
    try {
      runUntilCrash();
      if (kind != BitmapKind.NONE) {
        BitmapCoverage.check(disks);
      }
      ChecksumBench.assertStoredChecksumsValid(inSync());
      if (older.isPresent()) {
        rollBack(older.get());
      }
      checkTheArray();
    } catch (AssertionError | Exception e) {
      throw new AssertionError(
          "seed %d, %s, bitmap %s: %s".formatted(seed, crashKind, kind, e.getMessage()), e);
    }
  }

  private static ArrayOptions options() {
    return ArrayOptions.DEFAULT.withForce(true).withRun(true);
  }

  // ---- before the crash

  private void runUntilCrash() throws Exception {
    int members = 2 + random.nextInt(2);
    for (int i = 0; i < members; i++) {
      disks.add(new SimDisk("disk" + i, DISK_BYTES + (hasChecksums ? CHECKSUM_BYTES : 0)));
    }
    ArrayCreation.plan(
            new ArrayCreation.Request(
                "any:crash",
                disks,
                List.of(),
                List.of(),
                kind,
                2,
                kind == BitmapKind.CLUSTERED ? "c" : "",
                kind == BitmapKind.NONE ? 0 : CHUNK,
                hasChecksums ? oracle.sectors() : 0,
                true,
                false,
                false),
            Env.system())
        .write();
    disks.forEach(disk -> disk.setHook(_ -> countDown()));
    List<SimDisk> handles = List.copyOf(disks);
    Thread death = start(this::die);
    boolean early = random.nextInt(8) == 0; // Crash while the array is being assembled.
    if (early) {
      operationsLeft.set(1 + random.nextInt(60));
    }
    LocalMirror mirror;
    try {
      mirror =
          LocalMirror.assemble(
              "crash",
              handles.stream()
                  .map(disk -> new AsyncBatchDisk(wrapper.apply(disk), Env.system().io()))
                  .toList(),
              options(),
              Env.system());
    } catch (IOException e) {
      assertThat(dying.getCount()).as("assembly failed: " + e).isZero();
      death.join();
      return;
    }
    if (hasChecksums && !early) {
      mirror.array().checksums().turnOn(Checksums.Verify.ALL, VALUES_PER_PAGE);
      ArrayRig.awaitInSync(mirror);
    }
    if (!early) {
      operationsLeft.set(1 + random.nextInt(400));
    }
    List<Thread> threads = new ArrayList<>();
    for (int client = 0; client < CLIENTS; client++) {
      int number = client;
      threads.add(start(() -> client(mirror, number, new Random(seed * 31 + number))));
    }
    threads.add(start(() -> operator(mirror, new Random(seed * 31 + CLIENTS))));
    death.join();
    stopping = true;
    for (Thread thread : threads) {
      thread.join();
    }
    try {
      mirror.close();
    } catch (IOException e) {
      // The disks have crashed.
    }
    ChecksumBench.assertNoErrorsCounted(mirror.array());
    if (firstFailure.get() != null) {
      throw new AssertionError(firstFailure.get());
    }
  }

  private interface Work {
    void run() throws Exception;
  }

  private Thread start(Work work) {
    return Thread.ofPlatform()
        .start(() -> {
          try {
            work.run();
          } catch (IOException e) {
            if (dying.getCount() > 0) {
              firstFailure.compareAndSet(null, e);
              dying.countDown();
            }
          } catch (Throwable e) {
            firstFailure.compareAndSet(null, e);
            dying.countDown();
          }
        });
  }

  /**
   * Called before every disk operation. From the fatal operation on, none proceeds until all disks
   * have crashed.
   */
  private void countDown() {
    if (operationsLeft.getAndDecrement() <= 1) {
      dying.countDown();
      boolean interrupted = false;
      while (true) {
        try {
          dead.await();
          break;
        } catch (InterruptedException e) {
          interrupted = true;
        }
      }
      if (interrupted) {
        Thread.currentThread().interrupt();
      }
    }
  }

  private void client(LocalMirror mirror, int number, Random random) throws IOException {
    while (!stopping) {
      if (hasChecksums && random.nextBoolean()) {
        useBlock(mirror, number, random);
        continue;
      }
      // A stripe has one sector of each client, so neighbouring sectors in a chunk belong to other
      // clients.
      int first = FIRST + random.nextInt(COUNT / CLIENTS) * CLIENTS;
      switch (random.nextInt(12)) {
        case 0 -> {
          int[] before = oracle.versionsToFlush();
          mirror.flush();
          oracle.onFlushed(before);
        }
        case 1 -> change(mirror, first + number, true, random);
        case 2, 3, 4, 5 -> {
          int count = 1 + random.nextInt(8);
          int[] minVersions = oracle.minReadVersions(first, count);
          ByteBuffer data = ByteBuffer.allocate(count * 512);
          device(mirror, random).read(first * 512L, data);
          oracle.checkRead(first, data.array(), minVersions);
        }
        default -> change(mirror, first + number, false, random);
      }
    }
  }

  /**
   * Writes one of the client's own blocks at the start of the array, or reads any client's block.
   */
  private void useBlock(LocalMirror mirror, int client, Random random) throws IOException {
    boolean writes = random.nextBoolean();
    int first = 8 * (random.nextInt(3) * CLIENTS + (writes ? client : random.nextInt(CLIENTS)));
    if (writes) {
      device(mirror, random).write(first * 512L, oracle.issue(first, 8, false), WriteOption.NONE);
      oracle.acknowledge(first, 8, false);
    } else {
      int[] minVersions = oracle.minReadVersions(first, 8);
      ByteBuffer data = ByteBuffer.allocate(8 * 512);
      device(mirror, random).read(first * 512L, data);
      oracle.checkRead(first, data.array(), minVersions);
    }
  }

  /** Returns a device that randomly starts reads and writes with or without a thread. */
  private static BlockDevice device(LocalMirror mirror, Random random) {
    return random.nextBoolean() ? new AsyncIoDevice(mirror.device()) : mirror.device();
  }

  private void change(LocalMirror mirror, int sector, boolean zero, Random random)
      throws IOException {
    boolean durable = random.nextInt(6) == 0;
    Set<WriteOption> options = durable ? WriteOption.ONLY_DURABLE : WriteOption.NONE;
    ByteBuffer data = oracle.issue(sector, 1, zero);
    if (!zero) {
      device(mirror, random).write(sector * 512L, data, options);
    } else if (random.nextBoolean()) {
      mirror.device().writeZeroes(sector * 512L, 512, options);
    } else {
      mirror.device().discard(sector * 512L, 512, options);
    }
    oracle.acknowledge(sector, 1, durable);
  }

  private void operator(LocalMirror mirror, Random random) throws Exception {
    boolean calm = random.nextInt(3) == 0;
    while (!stopping) {
      Thread.sleep(random.nextInt(3));
      if (rollsBack && random.nextInt(4) == 0) {
        int disk = random.nextInt(disks.size());
        SimDisk.Snapshot snapshot = disks.get(disk).snapshot();
        mirror.array().clearIdleBits();
        older = Optional.of(new DiskRollback(disk, snapshot));
      }
      int what = random.nextInt(4);
      String disk = "disk" + random.nextInt(disks.size());
      if (what == 0 || calm) {
        mirror.array().clearIdleBits();
        if (hasChecksums) {
          ChecksumBench.store(mirror.array());
        }
      } else {
        failOrReadd(mirror, disk);
      }
    }
  }

  private void failOrReadd(LocalMirror mirror, String disk) throws IOException {
    MemberState state =
        mirror.array().status().members().stream()
            .filter(m -> m.disk().equals(disk))
            .findFirst()
            .orElseThrow()
            .state();
    try {
      if (state instanceof MemberState.Faulty) {
        mirror.array().members().reAdd(disk);
      } else {
        mirror.array().members().fail(disk);
      }
    } catch (ArrayException e) {
      assertThat(dying.getCount() == 0 || e.getMessage().contains("last in-sync"))
          .as(e.getMessage())
          .isTrue();
    }
  }

  // ---- the crash

  private void die() throws InterruptedException {
    dying.await();
    for (SimDisk disk : disks) {
      if (crashKind == CrashKind.POWER) {
        disk.powerCut(random);
      } else {
        disk.crashProcess(random);
      }
    }
    operationsLeft.set(Integer.MAX_VALUE);
    disks.forEach(disk -> disk.setHook(_ -> {}));
    dead.countDown();
    disks.replaceAll(SimDisk::reopen);
  }

  // ---- after the crash

  /**
   * Reverts a disk to an older state, but only if another disk is in sync. Otherwise the writes
   * could not be saved.
   */
  private void rollBack(DiskRollback older) throws IOException {
    SimDisk disk = disks.get(older.disk());
    List<SimDisk> inSync = inSync();
    List<SimDisk> others = inSync.stream().filter(other -> other != disk).toList();
    if (others.isEmpty()) {
      return;
    }
    if (crashKind == CrashKind.PROGRAM && inSync.contains(disk)) {
      byte[] lost = ArrayRig.data(disk);
      for (SimDisk other : others) {
        oracle.onMemberLost(lost, ArrayRig.data(other));
      }
    }
    disk.close();
    disk.restore(older.snapshot());
    disks.set(older.disk(), disk.reopen());
  }

  /** Returns the disks that are the most recent and complete. */
  private List<SimDisk> inSync() throws IOException {
    long newest = 0;
    for (SimDisk disk : disks) {
      newest = Math.max(newest, ArrayRig.superblock(disk).events());
    }
    List<SimDisk> inSync = new ArrayList<>();
    for (SimDisk disk : disks) {
      Superblock own = ArrayRig.superblock(disk);
      if (own.events() == newest && own.isActive() && !own.has(SuperblockFeature.RECOVERY_OFFSET)) {
        inSync.add(disk);
      }
    }
    return inSync;
  }

  private void checkTheArray() throws Exception {
    try (LocalMirror mirror = ArrayRig.assemble(options(), disks)) {
      int bytes = oracle.sectors() * 512;
      byte[] data = ArrayRig.read(mirror, 0, bytes);
      if (crashKind == CrashKind.POWER) {
        oracle.checkAfterPowerCut(data);
      } else {
        oracle.checkAfterCrash(data);
      }
      for (SimDisk disk : disks) {
        if (ArrayRig.state(mirror, disk) instanceof MemberState.Faulty) {
          mirror.array().members().reAdd(disk.name());
        }
      }
      ArrayRig.awaitInSync(mirror);
      byte[] later = ArrayRig.read(mirror, 0, bytes);
      assertThat(Arrays.mismatch(data, later))
          .as("byte that reads differently after resync, in sector of 512")
          .isEqualTo(-1);
      assertThat(mirror.array().status().degraded()).isFalse();
      if (hasChecksums) {
        assertThat(ChecksumRig.scrub(mirror, new Scrubbing.Correction.Off()).mismatches())
            .isEmpty();
        ChecksumBench.assertNoErrorsCounted(mirror.array());
      }
    }
    List<SimDisk> closed = ArrayRig.reopen(disks);
    ChecksumBench.assertStoredChecksumsValid(closed);
    byte[] first = ArrayRig.data(closed.getFirst());
    for (SimDisk disk : closed) {
      assertThat(Arrays.mismatch(first, ArrayRig.data(disk)))
          .as("byte in which %s differs from the others", disk)
          .isEqualTo(-1);
      assertThat(ArrayRig.superblock(disk).isClean()).isTrue();
    }
  }
}

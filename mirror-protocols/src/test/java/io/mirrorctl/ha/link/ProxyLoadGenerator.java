package io.mirrorctl.ha.link;

import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.array.NewArray;
import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.block.Batch;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.StallTolerantClock;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.ha.ScsiCommandForwarder;
import io.mirrorctl.scsi.LogicalUnit;
import io.mirrorctl.scsi.LogicalUnitProperties;
import io.mirrorctl.scsi.LunMasterCommandForwarder;
import io.mirrorctl.scsi.Nexus;
import io.mirrorctl.scsi.ScsiCommand;
import io.mirrorctl.scsi.ScsiTarget;
import io.mirrorctl.scsi.TwoHeads;
import io.mirrorctl.scsi.protocol.AccessState;
import io.mirrorctl.scsi.protocol.InitiatorPort;
import io.mirrorctl.scsi.protocol.ScsiResult;
import io.mirrorctl.scsi.protocol.ScsiStatus;
import io.mirrorctl.scsi.state.LunRecordAccessor;
import io.mirrorctl.scsi.state.NoOpLunStore;
import java.io.Closeable;
import java.io.IOException;
import java.io.RandomAccessFile;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Optional;
import java.util.Queue;
import java.util.Set;
import java.util.SplittableRandom;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.Executors;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.LockSupport;
import org.jspecify.annotations.Nullable;

/**
 * A group of initiators that read and write, with short pauses, through the second head of a unit.
 * The first head is the master and has the array. The group has its own threads and timer, so that
 * they can be counted. Each initiator owns a part of the unit and tracks its possible contents.
 */
final class ProxyLoadGenerator implements Closeable {
  private static final int BLOCK = 512;
  private static final int PART_BLOCKS = 256;
  private static final int INITIATORS = 8;
  private static final int DISK_BYTES = 8 << 20;
  private static final long PAUSE = TimeUnit.MILLISECONDS.toNanos(10);

  private final ThreadPoolExecutor threads = (ThreadPoolExecutor) Executors.newCachedThreadPool();
  private final ScheduledThreadPoolExecutor timer = new ScheduledThreadPoolExecutor(1);
  private final ScsiTarget master = new ScsiTarget(TestHead.TARGET, 1);
  private final ScsiTarget slave = new ScsiTarget(TestHead.TARGET, 2);
  private final List<CompletableFuture<Void>> initiators = new ArrayList<>();
  private final AtomicInteger succeeded = new AtomicInteger();
  private final AtomicInteger failed = new AtomicInteger();
  private final Queue<String> faults = new ConcurrentLinkedQueue<>();
  private final LocalMirror array;
  private volatile boolean stopped;

  /** The listeners of the first and the second head. */
  final ScsiCommandForwarder first;

  final ScsiCommandForwarder second;

  /**
   * Creates the heads and the initiators.
   *
   * @param directory the directory for the disks of the array
   */
  ProxyLoadGenerator(Path directory) throws IOException {
    array =
        LocalMirror.create(
            NewArray.of("data", disk(directory, "a"), disk(directory, "b")).withoutChecksums());
    Env steady = StallTolerantClock.env();
    var env = new Env(steady.ticker(), steady.wallClock(), steady.random(), threads, timer);
    first = new ScsiCommandForwarder(_ -> Optional.of(master), env);
    second = new ScsiCommandForwarder(_ -> Optional.of(slave), env);
    LunRecordAccessor state = LunRecordAccessor.open(new NoOpLunStore(), 1, env);
    master.map(0, unit(array.device(), state, 1, first, env));
    slave.map(0, unit(new SimDisk("nothing", DISK_BYTES), state, 2, second, env));
  }

  private static String disk(Path directory, String name) throws IOException {
    try (var file = new RandomAccessFile(directory.resolve(name).toFile(), "rw")) {
      file.setLength(DISK_BYTES);
    }
    return directory.resolve(name).toString();
  }

  private static LogicalUnit unit(
      BlockDevice disk,
      LunRecordAccessor state,
      int own,
      LunMasterCommandForwarder proxy,
      Env env) {
    var heads =
        new TwoHeads(AccessState.NON_OPTIMIZED, own) {
          @Override
          public LunMasterCommandForwarder masterForwarder() {
            return proxy;
          }
        };
    var properties =
        new LogicalUnitProperties(new UUID(1, 2), "data", BLOCK, 4096, true, false, false);
    return new LogicalUnit(disk, properties, state, heads, env);
  }

  /** A caller whose liveness lease always has 200 ms left. */
  private final class Caller implements ScsiCommand.Caller {
    private static final long NANOS = TimeUnit.MILLISECONDS.toNanos(200);

    private final CompletableFuture<@Nullable ScsiResult> end = new CompletableFuture<>();

    @Override
    public boolean mayBegin() {
      return true;
    }

    @Override
    public long remainingValidityNanos() {
      return NANOS;
    }

    @Override
    public long maxWaitNanos() {
      return Long.MAX_VALUE;
    }

    @Override
    public void onEnded(@Nullable ScsiResult result) {
      if (!end.complete(result)) {
        faults.add("a command has ended twice");
      }
    }
  }

  void start() {
    for (int i = 0; i < INITIATORS; i++) {
      int number = i;
      initiators.add(CompletableFuture.runAsync(() -> runInitiator(number), threads));
    }
  }

  private void runInitiator(int number) {
    var random = new SplittableRandom(number);
    var part = new Part(number);
    try (Nexus nexus = slave.connect(new InitiatorPort("iqn.2026-01.test:host", number), 2)) {
      while (!stopped) {
        int first = random.nextInt(PART_BLOCKS);
        int blocks = random.nextInt(1, PART_BLOCKS - first + 1);
        boolean isGood =
            random.nextBoolean()
                ? part.write(nexus, first, blocks)
                : part.read(nexus, first, blocks);
        (isGood ? succeeded : failed).incrementAndGet();
        LockSupport.parkNanos(PAUSE);
      }
    }
  }

  /**
   * The blocks of one initiator. Each block is filled with the number of the write that produced
   * it.
   */
  private final class Part {
    private final int begin;
    private long last;

    /** For each block, the last successful write and all writes attempted since then. */
    private final List<Set<Long>> possible = new ArrayList<>();

    Part(int number) {
      begin = number * PART_BLOCKS;
      for (int i = 0; i < PART_BLOCKS; i++) {
        possible.add(new HashSet<>(Set.of(0L)));
      }
    }

    boolean write(Nexus nexus, int first, int blocks) {
      last++;
      ByteBuffer data = AlignedBuffers.shared().acquire(blocks * BLOCK);
      while (data.hasRemaining()) {
        data.putLong(last);
      }
      ScsiResult result = run(nexus.accept(0, cdb(0x2a, first, blocks)), data.rewind());
      AlignedBuffers.shared().release(data);
      boolean isGood = result.status() == ScsiStatus.GOOD;
      for (Set<Long> block : possible.subList(first, first + blocks)) {
        if (isGood) {
          block.clear();
        }
        block.add(last);
      }
      return isGood;
    }

    boolean read(Nexus nexus, int first, int blocks) {
      ScsiResult result = run(nexus.accept(0, cdb(0x28, first, blocks)), null);
      boolean isGood = result.status() == ScsiStatus.GOOD;
      if (isGood) {
        check(result.data(), first, blocks);
      }
      if (result.pooled()) {
        AlignedBuffers.shared().release(result.data());
      }
      return isGood;
    }

    private void check(ByteBuffer data, int first, int blocks) {
      if (data.remaining() != blocks * BLOCK) {
        faults.add("%d bytes of %d blocks".formatted(data.remaining(), blocks));
        return;
      }
      int start = data.position();
      for (int at = 0; at < data.remaining(); at += Long.BYTES) {
        int block = first + at / BLOCK;
        long found = data.getLong(start + at);
        if (!possible.get(block).contains(found)) {
          faults.add(
              "block %d has write %d, not one of %s"
                  .formatted(begin + block, found, possible.get(block)));
          return;
        }
      }
    }

    private byte[] cdb(int opcode, int first, int blocks) {
      ByteBuffer cdb = ByteBuffer.allocate(16).put(0, (byte) opcode);
      return cdb.putInt(2, begin + first).putShort(7, (short) blocks).array();
    }
  }

  /**
   * Runs a command as a session does: immediately if possible, and otherwise on a thread that may
   * block.
   */
  private ScsiResult run(ScsiCommand command, @Nullable ByteBuffer data) {
    var caller = new Caller();
    Batch batch = Batch.withoutFiles();
    if (command.start(batch, data, caller)) {
      batch.submit();
      ScsiResult result = caller.end.join();
      if (result != null) {
        return result;
      }
    }
    ScsiResult result = command.execute(data == null ? null : data.position(0), caller);
    // The initiator relies on the command again once the heads have heard from each other.
    while (result == null) {
      LockSupport.parkNanos(PAUSE);
      result = command.execute(data == null ? null : data.position(0), caller);
    }
    return result;
  }

  /** Returns the number of commands that have succeeded. */
  int succeeded() {
    return succeeded.get();
  }

  /** Returns the number of commands that failed because the link was down. */
  int failed() {
    return failed.get();
  }

  /** Returns the errors found in the results of commands or in the data that they read. */
  Queue<String> faults() {
    return faults;
  }

  /** Waits until all commands, and all work that was started for them, have completed. */
  void end() {
    stopped = true;
    initiators.forEach(CompletableFuture::join);
    await().until(() -> threads.getActiveCount() == 0 && timer.getQueue().isEmpty());
  }

  @Override
  public void close() throws IOException {
    end();
    threads.shutdown();
    timer.shutdown();
    array.close();
  }
}

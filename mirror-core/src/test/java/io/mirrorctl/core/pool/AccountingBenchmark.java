package io.mirrorctl.core.pool;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.channels.FileChannel;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.time.Duration;
import java.util.ArrayList;
import java.util.DoubleSummaryStatistics;
import java.util.List;
import java.util.Locale;
import java.util.Random;
import java.util.UUID;
import java.util.concurrent.FutureTask;
import java.util.concurrent.atomic.AtomicBoolean;

/** Prints one row of the table of {@code it-tests/src/bench/accounting}. */
public final class AccountingBenchmark {
  private static final int BLOCK = 4096;
  private static final int ROUNDS = 3;
  private static final MemberFileName MEMBER = new MemberFileName("v", new UUID(1, 1), 1, false);

  private AccountingBenchmark() {}

  /** Takes an empty directory on XFS, and the number of extents. */
  public static void main(String[] args) throws Exception {
    Path directory = Path.of(args[0]);
    long extents = Long.parseLong(args[1]);
    Pool pool = RestartedPool.in(directory);
    pool.create(MEMBER, MemberFileSize.sparse(2 * extents * BLOCK));
    try (FileChannel file =
        FileChannel.open(Path.of(pool.location(MEMBER)), StandardOpenOption.WRITE)) {
      for (long extent = 0; extent < extents; extent++) {
        file.write(ByteBuffer.allocate(BLOCK), 2 * extent * BLOCK);
      }
      file.force(true);
    }
    try (BlockDevice member = pool.open(MEMBER, new DeviceAccess.Exclusive())) {
      List<String> peer = new ArrayList<>(List.of("filefrag", member.name()));
      for (int image = 0; image < 2; image++) {
        peer.add(
            directory
                .resolve(new SnapshotId("v", "s", new UUID(2, image)).imageFileName())
                .toString());
        run(List.of("cp", "--reflink", member.name(), peer.getLast()));
      }
      member.flush();
      measure(directory, member, extents, peer);
    }
  }

  private static void measure(Path directory, BlockDevice member, long extents, List<String> peer)
      throws Exception {
    var random = new Random(1);
    var status = new DoubleSummaryStatistics();
    var writes = new DoubleSummaryStatistics();
    double own = 0;
    double other = 0;
    for (int round = 0; round < ROUNDS; round++) {
      other += seconds(() -> run(peer));
      Pool pool = RestartedPool.in(directory);
      var accounting = new FutureTask<Double>(() -> seconds(() -> awaitCharges(pool, status)));
      Env.system().io().execute(accounting);
      while (!accounting.isDone()) {
        writes.accept(seconds(() -> write(member, random.nextLong(extents))));
        Env.system().sleep(Duration.ofMillis(5));
      }
      own += accounting.get();
    }
    System.out.printf(
        Locale.ROOT,
        "| %,d | %.2f | %.2f | %.2f | %.3f | %.3f |%n",
        extents,
        own / ROUNDS,
        other / ROUNDS,
        own / other,
        status.getMax(),
        writes.getMax());
  }

  private static void awaitCharges(Pool pool, DoubleSummaryStatistics times) throws Exception {
    var isKnown = new AtomicBoolean();
    while (!isKnown.get()) {
      Env.system().sleep(Duration.ofMillis(10));
      times.accept(
          seconds(() -> isKnown.set(pool.status().images().getLast().addedBytes().isPresent())));
    }
  }

  private static void write(BlockDevice member, long extent) throws IOException {
    member.write(2 * extent * BLOCK, ByteBuffer.allocate(BLOCK), WriteOption.NONE);
  }

  private static void run(List<String> command) throws IOException, InterruptedException {
    if (new ProcessBuilder(command)
            .inheritIO()
            .redirectOutput(ProcessBuilder.Redirect.DISCARD)
            .start()
            .waitFor()
        != 0) {
      throw new IOException(command + " has failed");
    }
  }

  private interface Work {
    void run() throws Exception;
  }

  private static double seconds(Work work) throws Exception {
    long start = System.nanoTime();
    work.run();
    return (System.nanoTime() - start) / 1e9;
  }
}

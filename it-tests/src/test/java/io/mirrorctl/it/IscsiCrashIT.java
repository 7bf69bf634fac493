package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.collect.ObjectArrays;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.tiers.Repetition;
import java.io.IOException;
import java.nio.file.Path;
import java.util.List;
import java.util.function.UnaryOperator;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/**
 * Kills a real node with SIGKILL while initiators write to a LUN. Acknowledged writes must survive,
 * and so must the LUN's reservation. With the write cache, a write needs FUA or SYNCHRONIZE CACHE.
 * {@code -Dcrash.seed=N} selects different random choices.
 */
@Tag("slow")
class IscsiCrashIT {
  private static final long MEMBER_BYTES = 32 << 20;
  private static final int CHUNK_BYTES = 65536;

  @TempDir Path directory;

  @Repetition(of = "initiatorsLoseNoDurableWriteOnDisksThatLoseTheirCaches")
  @Test
  void initiatorsLoseNoDurableWriteOnFiles() throws IOException, InterruptedException {
    onFiles(2);
  }

  @Test
  void initiatorsLoseNoDurableWriteOnDisksThatLoseTheirCaches()
      throws IOException, InterruptedException {
    onDisksWithCaches(3);
  }

  @Test
  void initiatorsLoseNoFlushedWriteWithTheWriteCache() throws IOException, InterruptedException {
    onDisksWithCaches(3, CrashRounds.WRITE_CACHE);
  }

  @Tag("nightly")
  @Test
  void initiatorsLoseNoDurableWriteOnFilesInManyRounds() throws IOException, InterruptedException {
    onFiles(50);
  }

  @Tag("nightly")
  @Test
  void initiatorsLoseNoDurableWriteOnDisksThatLoseTheirCachesInManyRounds()
      throws IOException, InterruptedException {
    onDisksWithCaches(100);
  }

  @Tag("nightly")
  @Test
  void initiatorsLoseNoFlushedWriteWithTheWriteCacheInManyRounds()
      throws IOException, InterruptedException {
    onDisksWithCaches(50, CrashRounds.WRITE_CACHE);
  }

  private void onFiles(int rounds) throws IOException, InterruptedException {
    List<Path> files =
        TestArrayCreator.create(directory, MEMBER_BYTES, 2, BitmapKind.INTERNAL, CHUNK_BYTES);
    run(CrashMembers.files(files), rounds);
  }

  private void onDisksWithCaches(int rounds, String... options)
      throws IOException, InterruptedException {
    List<SimDisk> disks = List.of(new SimDisk("m0", MEMBER_BYTES), new SimDisk("m1", MEMBER_BYTES));
    TestArrayCreator.create(disks, BitmapKind.INTERNAL, CHUNK_BYTES);
    Path socket = directory.resolve("members.sock");
    run(CrashMembers.losingPower(socket, disks, UnaryOperator.identity()), rounds, options);
  }

  private void run(CrashMembers members, int rounds, String... options)
      throws IOException, InterruptedException {
    long seed = Long.getLong("crash.seed", 1);
    try (members) {
      var crashes = new CrashRounds(directory, members, new IscsiClients(), seed);
      crashes.run(rounds, ObjectArrays.concat(options, "--iscsi=127.0.0.1:0"));
      System.out.printf(
          "IscsiCrashIT: %d kills with -Dcrash.seed=%d: %d durable writes were all there%n",
          rounds, seed, crashes.durableWrites());
      assertThat(crashes.durableWrites()).as("durable writes").isPositive();
    }
  }
}

package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import com.google.common.collect.ObjectArrays;
import io.mirrorctl.core.array.FlushDroppingDisk;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.tiers.Repetition;
import io.mirrorctl.tiers.RepetitionsAfter;
import io.mirrorctl.tiers.Shard;
import java.io.IOException;
import java.nio.file.Path;
import java.util.List;
import java.util.function.UnaryOperator;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/**
 * Kills a real node with SIGKILL while clients write. Durable writes must survive, the bitmap must
 * cover all differences, and a bitmap-based resync must make the members identical. {@code
 * -Dcrash.seed=N} repeats the random choices of a run, but not the machine's timing.
 */
@Tag("slow")
class CrashIT {
  private static final long MEMBER_BYTES = 32 << 20;
  private static final long SUPERBLOCK_OFFSET = 4096;

  @TempDir Path directory;

  @Repetition(of = "noDurableWriteIsLostOnDisksThatLoseTheirCaches")
  @Test
  void noDurableWriteIsLostOnFiles() throws IOException, InterruptedException {
    onFiles(2, BitmapKind.INTERNAL, 65536, 3);
  }

  @Repetition(of = "noDurableWriteIsLostOnDisksThatLoseTheirCaches")
  @Test
  void noDurableWriteIsLostOnThreeFiles() throws IOException, InterruptedException {
    onFiles(3, BitmapKind.CLUSTERED, 1048576, 2);
  }

  @RepetitionsAfter(1)
  @ParameterizedTest
  @CsvSource({"2, CLUSTERED, 65536, 3", "3, INTERNAL, 262144, 2"})
  void noDurableWriteIsLostOnDisksThatLoseTheirCaches(
      int members, BitmapKind kind, long chunkBytes, int rounds)
      throws IOException, InterruptedException {
    onDisksWithCaches(members, kind, chunkBytes, rounds);
  }

  @Test
  void noFlushedWriteIsLostWithTheWriteCache() throws IOException, InterruptedException {
    onDisksWithCaches(2, BitmapKind.INTERNAL, 65536, 3, CrashRounds.WRITE_CACHE);
  }

  @Tag("nightly")
  @Test
  void noFlushedWriteIsLostWithTheWriteCacheInManyRounds()
      throws IOException, InterruptedException {
    onDisksWithCaches(
        2, BitmapKind.INTERNAL, 65536, Shard.current().share(75), CrashRounds.WRITE_CACHE);
  }

  /**
   * Verifies that the test would detect a missing flush. Both disks acknowledge flushes without
   * performing them. They keep their superblocks, or the array could refuse to start before its
   * data is checked.
   */
  @Test
  void disksThatDoNotFlushAreDetected() throws IOException {
    List<SimDisk> disks = disks(2);
    TestArrayCreator.create(disks, BitmapKind.INTERNAL, 65536);
    Path socket = directory.resolve("members.sock");
    try (var members =
        CrashMembers.losingPower(
            socket,
            disks,
            disk -> new FlushDroppingDisk(disk, false, at -> at == SUPERBLOCK_OFFSET))) {
      var crashes = new CrashRounds(directory, members, CrashClients.NBD, System.nanoTime());

      assertThatThrownBy(() -> crashes.run(20))
          .isInstanceOf(AssertionError.class)
          .hasMessageMatching("(?s).*(broken promises|would not be resynced).*");
    }
  }

  @Tag("nightly")
  @ParameterizedTest
  @CsvSource({
    "2, INTERNAL, 65536, 75",
    "2, CLUSTERED, 1048576, 50",
    "3, INTERNAL, 4096, 50",
    "3, CLUSTERED, 262144, 50",
    "2, NONE, 0, 25"
  })
  void noDurableWriteIsLostOnFilesInManyRounds(
      int members, BitmapKind kind, long chunkBytes, int rounds)
      throws IOException, InterruptedException {
    onFiles(members, kind, chunkBytes, Shard.current().share(rounds));
  }

  @Tag("nightly")
  @ParameterizedTest
  @CsvSource({
    "2, INTERNAL, 65536, 75",
    "2, CLUSTERED, 1048576, 50",
    "3, INTERNAL, 4096, 50",
    "3, CLUSTERED, 262144, 50",
    "2, NONE, 0, 25"
  })
  void noDurableWriteIsLostOnDisksThatLoseTheirCachesInManyRounds(
      int members, BitmapKind kind, long chunkBytes, int rounds)
      throws IOException, InterruptedException {
    onDisksWithCaches(members, kind, chunkBytes, Shard.current().share(rounds));
  }

  private void onFiles(int members, BitmapKind kind, long chunkBytes, int rounds)
      throws IOException, InterruptedException {
    List<Path> files = TestArrayCreator.create(directory, MEMBER_BYTES, members, kind, chunkBytes);
    run(CrashMembers.files(files), kind, rounds);
  }

  private void onDisksWithCaches(
      int members, BitmapKind kind, long chunkBytes, int rounds, String... options)
      throws IOException, InterruptedException {
    List<SimDisk> disks = disks(members);
    TestArrayCreator.create(disks, kind, chunkBytes);
    Path socket = directory.resolve("members.sock");
    run(CrashMembers.losingPower(socket, disks, UnaryOperator.identity()), kind, rounds, options);
  }

  private static List<SimDisk> disks(int count) {
    return IntStream.range(0, count).mapToObj(i -> new SimDisk("m" + i, MEMBER_BYTES)).toList();
  }

  private void run(CrashMembers members, BitmapKind kind, int rounds, String... options)
      throws IOException, InterruptedException {
    long seed = Long.getLong("crash.seed", System.nanoTime());
    String what = "%d kills with -Dcrash.seed=%d".formatted(rounds, seed);
    System.out.println("CrashIT: " + what);
    try (members) {
      var crashes = new CrashRounds(directory, members, CrashClients.NBD, seed);
      crashes.run(
          rounds, kind == BitmapKind.CLUSTERED ? ObjectArrays.concat(options, "--force") : options);
      System.out.printf(
          "CrashIT: %s: %d durable writes were all there, %d chunks dirty, %d sectors had differed%n",
          what, crashes.durableWrites(), crashes.dirtyChunks(), crashes.differences());
      assertThat(crashes.durableWrites()).as("durable writes").isPositive();
      if (kind != BitmapKind.NONE) {
        assertThat(crashes.dirtyChunks()).as("chunks that were dirty after a kill").isPositive();
      }
    }
  }
}

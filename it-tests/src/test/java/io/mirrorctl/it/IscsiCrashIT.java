package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;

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
 * Kills a real node with SIGKILL while initiators write to a LUN. Data that was acknowledged by a
 * write with FUA or by SYNCHRONIZE CACHE must survive, and so must the LUN's reservation. {@code
 * -Dcrash.seed=N} selects different random choices.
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

  private void onFiles(int rounds) throws IOException, InterruptedException {
    List<Path> files =
        TestArrayCreator.create(directory, MEMBER_BYTES, 2, BitmapKind.INTERNAL, CHUNK_BYTES);
    run(CrashMembers.files(files), rounds);
  }

  private void onDisksWithCaches(int rounds) throws IOException, InterruptedException {
    List<SimDisk> disks = List.of(new SimDisk("m0", MEMBER_BYTES), new SimDisk("m1", MEMBER_BYTES));
    TestArrayCreator.create(disks, BitmapKind.INTERNAL, CHUNK_BYTES);
    Path socket = directory.resolve("members.sock");
    run(CrashMembers.losingPower(socket, disks, UnaryOperator.identity()), rounds);
  }

  private void run(CrashMembers members, int rounds) throws IOException, InterruptedException {
    long seed = Long.getLong("crash.seed", 1);
    try (members) {
      var crashes = new CrashRounds(directory, members, new IscsiClients(), seed);
      crashes.run(rounds, "--iscsi", "127.0.0.1:0");
      System.out.printf(
          "IscsiCrashIT: %d kills with -Dcrash.seed=%d: %d durable writes were all there%n",
          rounds, seed, crashes.durableWrites());
      assertThat(crashes.durableWrites()).as("durable writes").isPositive();
    }
  }
}

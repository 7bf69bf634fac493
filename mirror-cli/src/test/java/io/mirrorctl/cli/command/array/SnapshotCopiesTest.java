package io.mirrorctl.cli.command.array;

import static io.mirrorctl.cli.command.array.VolumeHosts.eventually;
import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.collect.MoreCollectors;
import com.google.common.hash.HashCode;
import com.google.common.hash.Hashing;
import com.google.common.io.MoreFiles;
import com.google.common.util.concurrent.Uninterruptibles;
import io.mirrorctl.cli.command.array.VolumeHosts.Host;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.client.NbdClientConfig;
import io.mirrorctl.nbd.client.NbdDevice;
import io.mirrorctl.node.daemon.PoolOverview;
import io.mirrorctl.node.daemon.ProblemCode;
import io.mirrorctl.node.daemon.SnapshotDetail;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.stream.Stream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests that the snapshots of a volume follow it to other pools, in a cluster on XFS. */
@Tag("slow")
class SnapshotCopiesTest {
  private static final int BLOCK = 4096;
  private static final int BLOCKS = 4096;
  private static final int SNAPSHOTS = 30;

  @TempDir Path directory;

  private final Random random = new Random(1);

  private void write(BlockDevice volume, int first, int blocks) throws IOException {
    byte[] data = new byte[blocks * BLOCK];
    random.nextBytes(data);
    volume.write((long) first * BLOCK, ByteBuffer.wrap(data));
  }

  private static HashCode hash(SnapshotDetail.Copy copy) throws IOException {
    return MoreFiles.asByteSource(Path.of(copy.path().orElseThrow())).hash(Hashing.murmur3_128());
  }

  /** Returns what the snapshots can retain in a pool. */
  private static long charges(PoolOverview overview, String pool) {
    return overview.snapshots().stream()
        .flatMap(snapshot -> snapshot.copies().stream())
        .filter(copy -> copy.pool().equals(pool))
        .mapToLong(copy -> copy.addedBytes().orElseThrow(AssertionError::new))
        .sum();
  }

  private static long finishedImages(Host host) throws IOException {
    try (Stream<Path> files = Files.list(host.pool("p"))) {
      return files.filter(file -> file.toString().endsWith(".img")).count();
    }
  }

  @Test
  void thirtySnapshotsSurviveTwoInterruptedReplacementsUnderAWriter() throws Exception {
    try (VolumeHosts hosts = VolumeHosts.cluster(directory).withReflinks()) {
      Host h1 = hosts.start("h1", "p");
      Host h2 = hosts.start("h2", "p");
      Host h3 = hosts.start("h3", "p");
      Host h4 = hosts.start("h4", "p");
      h1.run(0, "create", "db", "--size=16M", "h1:p", "h2:p");
      Map<String, HashCode> hashes = new HashMap<>();
      Path backups = Files.createDirectory(directory.resolve("backups"));
      try (var volume = NbdDevice.connect(h1.uri("db"), NbdClientConfig.DEFAULT, Env.system())) {
        write(volume, 0, BLOCKS * 3 / 4);
        for (int number = 1; number <= SNAPSHOTS; number++) {
          for (int change = 0; change < 10; change++) {
            write(volume, random.nextInt(BLOCKS - 4), 1 + random.nextInt(4));
          }
          h1.run(0, "snapshot", "db@s" + number);
          hashes.put("db@s" + number, hash(h1.snapshot("db", "s" + number).copies().getFirst()));
        }
        h1.run(0, "export", "db@s29", backups, "--qcow2");
        eventually(() -> assertThat(charges(h1.overview(), "h1:p")).isPositive());
        long original = charges(h1.overview(), "h1:p");
        var done = new AtomicBoolean();
        var writer =
            Await.start(
                Env.system().io(),
                () -> {
                  while (!done.get()) {
                    write(volume, random.nextInt(BLOCKS / 64), 1);
                    Uninterruptibles.sleepUninterruptibly(Duration.ofMillis(50));
                  }
                  return true;
                });

        for (List<Host> move : List.of(List.of(h1, h3), List.of(h2, h4))) {
          String old = move.getFirst() == h1 ? "h1:p" : "h2:p";
          h1.run(0, "replace", "db", old, "--with", move.getLast() == h3 ? "h3:p" : "h4:p");
          eventually(() -> assertThat(finishedImages(move.getLast())).isGreaterThan(2));
          move.getLast().stopServers();
          move.getLast().startServers();
          h1.run(0, "replace", "--pool", old, "--wait");
          assertThat(finishedImages(move.getFirst())).isZero();
        }
        done.set(true);
        boolean _ = Await.join(writer);

        eventually(() -> {
          for (SnapshotDetail snapshot : h1.overview().snapshots()) {
            assertThat(snapshot.copies())
                .extracting(SnapshotDetail.Copy::pool)
                .containsExactly("h3:p", "h4:p");
          }
          assertThat(charges(h1.overview(), "h4:p")).isLessThan(original * 11 / 10);
          assertThat(h1.problems()).noneMatch(ProblemCode.SNAPSHOT_DEGRADED::matches);
        });
      }
      assertThat(h1.overview().snapshots()).hasSize(SNAPSHOTS);
      for (SnapshotDetail snapshot : h1.overview().snapshots()) {
        for (SnapshotDetail.Copy copy : snapshot.copies()) {
          assertThat(hash(copy))
              .as("%s in %s", snapshot.name(), copy.pool())
              .isEqualTo(hashes.get(snapshot.name()));
        }
      }
      h1.run(0, "check", "db");
      h1.run(0, "export", "db@s30", backups, "--qcow2", "--since", "s29");
      try (Stream<Path> files = Files.list(backups)) {
        Path increment =
            files
                .filter(file -> file.toString().matches(".*s30.*qcow2"))
                .collect(MoreCollectors.onlyElement());
        assertThat(Files.size(increment)).isLessThan(2 << 20);
      }
    }
  }
}

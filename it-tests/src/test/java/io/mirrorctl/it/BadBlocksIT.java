package io.mirrorctl.it;

import static io.mirrorctl.it.ClusterNodes.connect;
import static io.mirrorctl.it.ClusterNodes.detail;
import static io.mirrorctl.it.ClusterNodes.states;
import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.hash.Hashing;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.nbd.client.NbdDevice;
import java.io.IOException;
import java.io.RandomAccessFile;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.SplittableRandom;
import java.util.stream.LongStream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests two nodes that share a disk with unwritable sectors. */
@Tag("slow")
class BadBlocksIT {
  private static final long DISK_BYTES = 16 << 20;
  private static final int UNIT = 1 << 20;
  private static final int UNITS = 8;

  @TempDir Path directory;

  @Test
  void sectorsThatOneNodeCannotWriteToADiskAreNotReadFromItByTheOther() throws Exception {
    List<Path> _ = writeWithBadSectors();
  }

  @Test
  @Tag("nightly")
  void linuxReadsAnArrayWithBadBlocks() throws Exception {
    List<Path> disks = writeWithBadSectors();
    int sectors = (int) MemberFiles.superblock(disks.getFirst()).size();
    byte[] all = Arrays.copyOf(written(), sectors * SectorRange.SECTOR_BYTES);

    var verdict =
        KernelCheck.of(disks.toArray(Path[]::new))
            .readOnly()
            .expectSha256(Hashing.sha256().hashBytes(all).toString())
            .run();

    assertThat(verdict).containsEntry("clustered", "yes").containsEntry("degraded", "0");
  }

  private static byte[] written() {
    byte[] data = new byte[UNITS * UNIT];
    new SplittableRandom(3).nextBytes(data);
    return data;
  }

  private List<Path> create() throws IOException {
    List<Path> disks = List.of(directory.resolve("a"), directory.resolve("b"));
    for (Path disk : disks) {
      try (var file = new RandomAccessFile(disk.toFile(), "rw")) {
        file.setLength(DISK_BYTES);
      }
    }
    MemberFiles.mirrorctl(
            "create",
            "test",
            disks.get(0),
            disks.get(1),
            "--cluster",
            "c",
            "--bad-block-log",
            "--no-checksums",
            "--assume-clean")
        .run();
    return disks;
  }

  private List<Path> writeWithBadSectors() throws Exception {
    List<Path> disks = create();
    long data = MemberFiles.superblock(disks.getFirst()).dataOffset();
    // Each unit has a bad sector, because half of the units are read from the other disk.
    DiskFault[] bad =
        LongStream.range(0, UNITS)
            .mapToObj(
                unit -> DiskFault.onWrite(data + unit * UNIT / SectorRange.SECTOR_BYTES + 100))
            .toArray(DiskFault[]::new);
    try (var faulty = FuseFaultyFile.inFrontOf(disks.getFirst(), directory.resolve("faulty"), bad);
        var nodes = new ClusterNodes(directory, Duration.ofSeconds(10))) {
      String assemble = "m=%s,%s".formatted(faulty.path(), disks.get(1));
      NodeProcess first = nodes.start("n1", "--assemble", assemble);
      NodeProcess second = nodes.start("n2", "--assemble", assemble);
      byte[] written = written();
      byte[] read = new byte[written.length];
      try (NbdDevice writer = connect(first);
          NbdDevice reader = connect(second)) {
        for (int at = 0; at < written.length; at += UNIT) {
          writer.write(at, ByteBuffer.wrap(written, at, UNIT).slice(), WriteOption.NONE);
          reader.read(at, ByteBuffer.wrap(read, at, UNIT).slice());
        }
      }
      assertThat(read).isEqualTo(written);
      for (NodeProcess node : List.of(first, second)) {
        assertThat(states(node)).containsExactly("in-sync", "in-sync");
        assertThat(detail(node).members().getFirst().badBytes()).isBetween(UNITS * 4096L, 1L << 20);
      }
      nodes.stopCleanly();
    }
    return disks;
  }
}

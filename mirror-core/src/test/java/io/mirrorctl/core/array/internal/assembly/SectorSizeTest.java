package io.mirrorctl.core.array.internal.assembly;

import static io.mirrorctl.core.array.ArrayRig.DISK_BYTES;
import static io.mirrorctl.core.array.ArrayRig.assemble;
import static io.mirrorctl.core.array.ArrayRig.assertArrayRefuses;
import static io.mirrorctl.core.array.ArrayRig.awaitInSync;
import static io.mirrorctl.core.array.ArrayRig.bytes;
import static io.mirrorctl.core.array.ArrayRig.closeAndReopen;
import static io.mirrorctl.core.array.ArrayRig.read;
import static io.mirrorctl.core.array.ArrayRig.reopen;
import static io.mirrorctl.core.array.ArrayRig.rewrite;
import static io.mirrorctl.core.array.ArrayRig.superblock;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.array.InProcessTestCluster;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.array.NextBitmap;
import io.mirrorctl.core.array.TestNode;
import io.mirrorctl.core.array.internal.member.DiskWatchdog;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.simulation.SimDisk;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;

/** Tests that an array's sector size is recorded once and changes only on request. */
class SectorSizeTest {
  private static final long SECONDS = 1_500_000_000L;
  private static final long MICROSECONDS = 123_456L << 40;
  private static final NextBitmap CLUSTERED =
      new NextBitmap(BitmapKind.CLUSTERED, 4, "c", ArrayRig.CHUNK);

  private static List<SimDisk> create(BitmapKind kind, int sectorBytes) throws IOException {
    List<SimDisk> disks =
        List.of(
            new SimDisk("a", DISK_BYTES, sectorBytes), new SimDisk("b", DISK_BYTES, sectorBytes));
    ArrayRig.createArray(kind, disks);
    return disks;
  }

  private static List<SimDisk> copy(List<SimDisk> disks, int sectorBytes) {
    List<SimDisk> copies = new ArrayList<>();
    for (SimDisk disk : disks) {
      var copy = new SimDisk(disk.name(), DISK_BYTES, sectorBytes);
      copy.corrupt(0, disk.peek(0, (int) DISK_BYTES));
      copies.add(copy);
    }
    return copies;
  }

  private static int advertised(MirrorArray array) {
    return Math.max(512, array.device().blockSizes().minimum());
  }

  /** Checks two starts, because the first overwrites the history from which it infers the size. */
  private static void assertServes(List<SimDisk> disks, int bytes, boolean warns)
      throws IOException {
    List<SimDisk> open = disks;
    for (int start = 0; start < 2; start++) {
      open = closeAndReopen(open);
      try (LocalMirror mirror = assemble(open)) {
        assertThat(advertised(mirror.array())).isEqualTo(bytes);
        assertThat(mirror.array().notices())
            .filteredOn(notice -> notice.contains("grow test --sector-size 512"))
            .hasSize(warns ? 1 : 0);
        assertThat(superblock(open.getFirst()).logicalBlockSize()).isZero();
      }
    }
  }

  @ParameterizedTest
  @CsvSource({"512, 512", "512, 4096", "4096, 512", "4096, 4096"})
  void anArrayKeepsTheSizeOfItsOriginalDisks(int original, int later) throws IOException {
    assertServes(copy(create(BitmapKind.INTERNAL, original), later), original, false);
  }

  @Test
  void aReplacementDiskInheritsTheSize() throws IOException {
    var small = new SimDisk("small", DISK_BYTES);
    try (LocalMirror mirror = assemble(create(BitmapKind.INTERNAL, 4096))) {
      mirror.array().members().replace("a", small, false);
      awaitInSync(mirror);
    }
    try (LocalMirror mirror =
        assemble(ArrayOptions.DEFAULT.withRun(true), List.of(small.reopen()))) {
      assertThat(advertised(mirror.array())).isEqualTo(4096);
    }
  }

  @Test
  void aLocalMirrorStillAcceptsUnalignedRequests() throws IOException {
    try (LocalMirror mirror = assemble(create(BitmapKind.INTERNAL, 4096))) {
      mirror.write(4090, ArrayRig.filled(7, 13));
      assertThat(read(mirror, 4090, 13)).isEqualTo(bytes(7, 13));
    }
  }

  @ParameterizedTest
  @CsvSource({
    "4096, linux, linux, 9, 4096, false",
    "4096, mirrorctl, mirrorctl, 0, 4096, false",
    "4096, mirrorctl, mirrorctl, 9, 512, false",
    "4096, linux, mirrorctl, 9, 512, true",
    "4096, mirrorctl, linux, 9, 512, true",
    "512, linux, mirrorctl, 9, 512, false"
  })
  void anUnrecordedSizeFollowsFromTheHistory(
      int diskSector, String creator, String lastWriter, long events, int expected, boolean warns)
      throws IOException {
    List<SimDisk> disks = create(BitmapKind.NONE, diskSector);
    for (SimDisk disk : disks) {
      rewrite(
          disk,
          s -> s.newLayout(0).ctime(timeBy(creator)).utime(timeBy(lastWriter)).events(events));
    }
    assertServes(disks, expected, warns);
  }

  private static long timeBy(String program) {
    return program.equals("linux") ? SECONDS : SECONDS | MICROSECONDS;
  }

  @ParameterizedTest
  @CsvSource({"86400, 512, true", "-86400, 4096, false"})
  void aTraceCountsOnlyIfItPrecedesTheLastUpdateByLinux(
      long delaySeconds, int expected, boolean warns) throws IOException {
    List<SimDisk> disks = create(BitmapKind.INTERNAL, 4096);
    assemble(disks).close();
    disks = reopen(disks);
    for (SimDisk disk : disks) {
      long updated = superblock(disk).utimeInstant().getEpochSecond() + delaySeconds;
      rewrite(disk, s -> s.newLayout(0).utime(updated));
    }
    assertServes(disks, expected, warns);
  }

  @ParameterizedTest
  @ValueSource(ints = {0, 1})
  void aRecordOnOneMemberIsEnoughAfterACrash(int unwritten) throws IOException {
    List<SimDisk> disks = create(BitmapKind.NONE, 4096);
    rewrite(disks.get(unwritten), s -> s.newLayout(0).utime(SECONDS).events(8));
    rewrite(disks.get(1 - unwritten), s -> s.utime(SECONDS | MICROSECONDS).events(9));
    assertServes(disks, 4096, false);
  }

  @ParameterizedTest
  @ValueSource(ints = {512, 4096})
  void theOperatorResolvesAnUncertainSize(int chosen) throws IOException {
    List<SimDisk> disks = create(BitmapKind.NONE, 4096);
    for (SimDisk disk : disks) {
      rewrite(disk, s -> s.newLayout(0).utime(SECONDS | MICROSECONDS).events(9));
    }
    try (LocalMirror mirror = assemble(disks)) {
      mirror.array().changeSectorSizeAtStop(chosen);
    }
    assertServes(disks, chosen, false);
  }

  @Test
  void aSizeInferredWithoutTheLargestMemberIsQuestionedWhenItReturns() throws IOException {
    List<SimDisk> disks = List.of(new SimDisk("a", DISK_BYTES), new SimDisk("b", DISK_BYTES, 4096));
    ArrayRig.createArray(BitmapKind.NONE, disks);
    for (SimDisk disk : disks) {
      rewrite(disk, s -> s.newLayout(0).utime(SECONDS).events(9));
    }
    try (LocalMirror mirror = assemble(ArrayOptions.DEFAULT.withRun(true), disks.subList(0, 1))) {
      assertThat(mirror.array().notices()).noneMatch(notice -> notice.contains("--sector-size"));
      mirror.array().members().reAdd(disks.get(1));
      awaitInSync(mirror);
    }
    assertServes(disks, 512, true);
  }

  @Test
  void clusteringIsRefusedIfItWouldChangeTheSize() throws IOException {
    try (LocalMirror mirror = assemble(copy(create(BitmapKind.NONE, 512), 4096))) {
      assertArrayRefuses(
          ArrayException.Reason.PROTECTED,
          "the array has 512-byte sectors",
          () -> mirror.array().changeBitmapAtStop(CLUSTERED));
    }
  }

  @Test
  void removingTheClusteredBitmapKeepsTheSizeOfAnOldArray() throws Exception {
    List<SimDisk> disks = create(BitmapKind.CLUSTERED, 4096);
    for (SimDisk disk : disks) {
      rewrite(disk, s -> s.newLayout(0).utime(SECONDS | MICROSECONDS).events(9));
    }
    try (LocalMirror mirror = assemble(ArrayOptions.DEFAULT.withForce(true), disks)) {
      mirror.array().changeBitmapAtStop(NextBitmap.NONE);
    }
    assertServes(disks, 4096, false);
  }

  @Test
  void aClusterKeepsTheSizeOnDisksWithSmallerSectors() throws Exception {
    try (var cluster = new InProcessTestCluster(copy(create(BitmapKind.CLUSTERED, 4096), 512))) {
      assertThat(advertised(cluster.join().array())).isEqualTo(4096);
      assertThat(advertised(cluster.join().array())).isEqualTo(4096);
    }
  }

  @Test
  void aClusterServesLargerSectorsOnlyByForceAndKeepsTheRecord() throws Exception {
    List<SimDisk> disks = copy(create(BitmapKind.CLUSTERED, 512), 4096);
    try (var cluster = new InProcessTestCluster(disks)) {
      var port = new TestNode(cluster, 0, disks);
      DiskWatchdog watch = DiskWatchdog.withoutTimeout();
      assertArrayRefuses(
          ArrayException.Reason.PROTECTED,
          "4096-byte sectors of a, b",
          () -> AssembledArrayState.read("test", disks, ArrayOptions.DEFAULT, port, watch));
      AssembledArrayState forced =
          AssembledArrayState.read(
              "test", disks, ArrayOptions.DEFAULT.withForce(true), port, watch);
      assertThat(forced.sectorSize().bytes()).isEqualTo(512);
      assertThat(forced.sectorSize().warning("test", forced.maxSectorBytes(), true)).isPresent();
    }
  }
}

package io.mirrorctl.core.array;

import static io.mirrorctl.core.array.ArrayRig.assemble;
import static io.mirrorctl.core.array.ArrayRig.awaitInSync;
import static io.mirrorctl.core.array.ArrayRig.reopen;
import static io.mirrorctl.core.array.ArrayRig.rewrite;
import static io.mirrorctl.core.array.ArrayRig.superblock;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.simulation.SimDisk;
import java.io.IOException;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Tests that {@code ctime} is in whole seconds and equal on all members, as mdadm requires. */
class CreationTimeTest {
  private static final long SECONDS = 1_500_000_000L;
  private static final long LEGACY = SECONDS | (123_456L << 40);

  private static List<SimDisk> legacy(List<SimDisk> disks) throws IOException {
    for (SimDisk disk : disks) {
      rewrite(disk, s -> s.ctime(LEGACY).newLayout(0));
    }
    return disks;
  }

  private static void assertCtime(List<SimDisk> disks, long expected) throws IOException {
    for (SimDisk disk : disks) {
      assertThat(superblock(disk).ctime()).as(disk.name()).isEqualTo(expected);
    }
  }

  @Test
  void aNewArrayHasWholeSeconds() throws IOException {
    List<SimDisk> disks = ArrayRig.newDisks(2);
    assertCtime(disks, superblock(disks.getFirst()).utimeInstant().getEpochSecond());
  }

  /** Each bit of the argument stands for a disk that was migrated before the crash. */
  @ParameterizedTest
  @ValueSource(ints = {0b000, 0b001, 0b010, 0b011})
  void assemblyCompletesTheMigrationOnMembersAndSpares(int migrated) throws IOException {
    List<SimDisk> disks = ArrayRig.disks(3);
    ArrayRig.createArray(BitmapKind.INTERNAL, disks.subList(0, 2), disks.get(2));
    legacy(disks);
    for (int i = 0; i < disks.size(); i++) {
      if (((migrated >> i) & 1) != 0) {
        rewrite(disks.get(i), s -> s.ctime(SECONDS).events(1));
      }
    }
    try (LocalMirror mirror = assemble(disks)) {
      assertThat(mirror.array().status().degraded()).isFalse();
      assertCtime(disks, SECONDS);
    }
  }

  @ParameterizedTest
  @ValueSource(longs = {LEGACY, SECONDS})
  void aDegradedArrayOnlyContinuesAMigrationAndReAddCompletesIt(long first) throws IOException {
    List<SimDisk> disks = legacy(ArrayRig.newDisks(3));
    rewrite(disks.getFirst(), s -> s.ctime(first));
    try (LocalMirror mirror = assemble(ArrayOptions.DEFAULT.withRun(true), disks.subList(0, 2))) {
      assertCtime(disks.subList(0, 2), first);
      mirror.array().members().reAdd(disks.get(2));
      awaitInSync(mirror);
    }
    assertCtime(reopen(disks), SECONDS);
  }

  @Test
  void theNextChangeMigratesARunningCluster() throws Exception {
    List<SimDisk> disks = ClusteredArrayRig.clustered(2);
    try (var cluster = new InProcessTestCluster(disks)) {
      cluster.joinIdle();
      legacy(disks);
      cluster.joinIdle().array().members().growSize(2048, true, false);
      assertCtime(disks, SECONDS);
    }
  }
}

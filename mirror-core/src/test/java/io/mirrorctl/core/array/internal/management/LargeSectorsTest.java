package io.mirrorctl.core.array.internal.management;

import static io.mirrorctl.core.array.ArrayRig.DISK_BYTES;
import static io.mirrorctl.core.array.ArrayRig.assertEqualData;
import static io.mirrorctl.core.array.ArrayRig.awaitInSync;
import static io.mirrorctl.core.array.ArrayRig.bytes;
import static io.mirrorctl.core.array.ArrayRig.disks;
import static io.mirrorctl.core.array.ArrayRig.filled;
import static io.mirrorctl.core.array.ArrayRig.read;
import static io.mirrorctl.core.array.ArrayRig.reopen;
import static io.mirrorctl.core.array.ArrayRig.rewrite;
import static io.mirrorctl.core.array.ArrayRig.superblock;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.simulation.SimDisk;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicBoolean;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;

/** Tests adding a disk with 4096-byte sectors to an array whose disks have 512-byte sectors. */
class LargeSectorsTest {
  private static final int SECTOR = 512;

  private final SimDisk large = new SimDisk("large", DISK_BYTES, 4096);

  private static List<SimDisk> arrayOn(List<SimDisk> disks, BitmapKind kind) throws IOException {
    ArrayRig.createArray(kind, disks);
    return disks;
  }

  @ParameterizedTest
  @EnumSource(
      value = BitmapKind.class,
      names = {"INTERNAL", "NONE"})
  void theBlockSizeThatClientsSeeIsUnchanged(BitmapKind kind) throws Exception {
    List<SimDisk> disks = arrayOn(disks(2), kind);
    List<SimDisk> all = List.of(disks.get(0), disks.get(1), large);
    try (LocalMirror mirror = ArrayRig.assemble(disks)) {
      BlockDevice client = mirror.device();
      client.write(0, filled(1, 8192), WriteOption.NONE);
      mirror.array().members().growMembers(3);
      mirror.array().members().add(large, false);
      awaitInSync(mirror);

      client.write(SECTOR, filled(2, SECTOR), WriteOption.NONE);
      client.writeZeroes(3 * SECTOR, SECTOR, WriteOption.NONE);
      client.discard(4096 + SECTOR, 4096, WriteOption.NONE);

      assertThat(client.blockSizes().minimum()).isLessThanOrEqualTo(SECTOR);
      assertThat(read(mirror, 0, SECTOR)).isEqualTo(bytes(1, SECTOR));
      assertThat(read(mirror, SECTOR, SECTOR)).isEqualTo(bytes(2, SECTOR));
      assertThat(read(mirror, 2 * SECTOR, SECTOR)).isEqualTo(bytes(1, SECTOR));
      assertThat(read(mirror, 3 * SECTOR, SECTOR)).isEqualTo(bytes(0, SECTOR));
      assertThat(read(mirror, 4 * SECTOR, SECTOR)).isEqualTo(bytes(1, SECTOR));
      assertEqualData(disks.get(0), disks.get(1), large);
    }
    try (LocalMirror mirror = ArrayRig.assemble(reopen(all))) {
      assertThat(mirror.array().status().degraded()).isFalse();
      assertThat(read(mirror, SECTOR, SECTOR)).isEqualTo(bytes(2, SECTOR));
    }
  }

  @Test
  void theDiskReplacesAnotherDiskAndCanReturn() throws Exception {
    List<SimDisk> disks = arrayOn(disks(2), BitmapKind.INTERNAL);
    try (LocalMirror mirror = ArrayRig.assemble(disks)) {
      mirror.array().members().replace("disk1", large, false);
      awaitInSync(mirror);
      mirror.array().members().fail("large");
      mirror.array().members().remove("large");
    }
    List<SimDisk> left = reopen(disks.subList(0, 1));
    try (LocalMirror mirror = ArrayRig.assemble(left)) {
      mirror.device().write(SECTOR, filled(3, SECTOR), WriteOption.NONE);
      SimDisk again = large.reopen();
      mirror.array().members().reAdd(again);
      awaitInSync(mirror);
      mirror.device().write(2 * SECTOR, filled(4, SECTOR), WriteOption.NONE);
      assertThat(mirror.array().status().degraded()).isFalse();
      assertEqualData(left.getFirst(), again);
    }
  }

  /**
   * Each client writes its own sectors, and eight such sectors share one sector of the new disk.
   */
  @Test
  void noWriteToAnAdjacentSectorIsLostWhileTheDiskIsAdded() throws Exception {
    List<SimDisk> disks = arrayOn(disks(2), BitmapKind.INTERNAL);
    int clients = 8;
    var done = new AtomicBoolean();
    try (LocalMirror mirror = ArrayRig.assemble(disks);
        ExecutorService threads = Executors.newFixedThreadPool(clients)) {
      BlockDevice device = mirror.device();
      List<Future<Integer>> last = new ArrayList<>();
      for (int i = 0; i < clients; i++) {
        long at = (long) i * SECTOR;
        Callable<Integer> client =
            () -> {
              int fill = 0;
              while (!done.get()) {
                fill = fill % 100 + 1;
                device.write(at, filled(fill, SECTOR), WriteOption.NONE);
                assertThat(read(mirror, at, SECTOR)).isEqualTo(bytes(fill, SECTOR));
              }
              return fill;
            };
        last.add(threads.submit(client));
      }
      try {
        mirror.array().members().growMembers(3);
        mirror.array().members().add(large, false);
        awaitInSync(mirror);
      } finally {
        done.set(true);
      }
      for (int i = 0; i < clients; i++) {
        int fill = last.get(i).get();
        assertThat(read(mirror, (long) i * SECTOR, SECTOR)).isEqualTo(bytes(fill, SECTOR));
      }
      assertThat(ArrayRig.state(mirror, large)).isInstanceOf(MemberState.InSync.class);
      assertEqualData(disks.get(0), disks.get(1), large);
    }
  }

  @Test
  void theDiskIsAddedEvenIfLinuxHasRecordedABlockSizeOf512() throws Exception {
    List<SimDisk> disks = arrayOn(disks(2), BitmapKind.INTERNAL);
    for (SimDisk disk : disks) {
      rewrite(disk, s -> s.logicalBlockSize(512));
    }
    try (LocalMirror mirror = ArrayRig.assemble(disks)) {
      mirror.array().members().growMembers(3);
      mirror.array().members().add(large, false);
      awaitInSync(mirror);
      mirror.device().write(SECTOR, filled(3, SECTOR), WriteOption.NONE);
      assertEqualData(disks.get(0), disks.get(1), large);
    }
    List<SimDisk> again = reopen(List.of(disks.get(0), disks.get(1), large));
    try (LocalMirror mirror = ArrayRig.assemble(again)) {
      assertThat(mirror.array().status().degraded()).isFalse();
      assertThat(mirror.device().blockSizes().minimum()).isEqualTo(512);
      assertThat(superblock(again.getLast()).logicalBlockSize()).isEqualTo(512);
    }
  }

  @Test
  void anArrayThatEndsInsideASectorNeedsRoomForAllOfIt() throws Exception {
    List<SimDisk> disks = arrayOn(disks(2), BitmapKind.INTERNAL);
    long sectors = superblock(disks.getFirst()).size() - 6;
    for (SimDisk disk : disks) {
      rewrite(disk, s -> s.size(sectors));
    }
    try (LocalMirror mirror = ArrayRig.assemble(disks)) {
      mirror.array().members().growMembers(3);
      mirror.array().members().add(large, false);
      awaitInSync(mirror);
      long end = mirror.device().sizeBytes();
      mirror.device().write(end - SECTOR, filled(9, SECTOR), WriteOption.NONE);
      assertThat(read(mirror, end - SECTOR, SECTOR)).isEqualTo(bytes(9, SECTOR));
      assertThat(ArrayRig.state(mirror, large)).isInstanceOf(MemberState.InSync.class);
    }
    var odd =
        List.of(
            new SimDisk("odd0", DISK_BYTES - 2 * SECTOR),
            new SimDisk("odd1", DISK_BYTES - 2 * SECTOR));
    arrayOn(odd, BitmapKind.INTERNAL);
    try (LocalMirror mirror = ArrayRig.assemble(odd)) {
      SimDisk other = new SimDisk("other", DISK_BYTES, 4096);
      assertThatThrownBy(() -> mirror.array().members().add(other, false))
          .isInstanceOf(ArrayException.class)
          .hasMessageContaining(
              "is not a multiple of that, and odd0 is too small for the next multiple")
          .hasMessageContaining("mirrorctl grow test --size");
    }
  }

  @Test
  void aClusteredArrayRejectsTheDisk() throws Exception {
    List<SimDisk> disks = arrayOn(disks(2), BitmapKind.CLUSTERED);
    var options = ArrayOptions.DEFAULT.withForce(true);
    try (LocalMirror mirror = ArrayRig.assemble(options, disks)) {
      assertThatThrownBy(() -> mirror.array().members().add(large, false))
          .isInstanceOf(ArrayException.class)
          .hasMessageContaining("large has sectors of 4096 bytes");
    }
  }
}

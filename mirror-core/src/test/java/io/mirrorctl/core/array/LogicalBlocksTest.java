package io.mirrorctl.core.array;

import static io.mirrorctl.core.array.ArrayRig.DISK_BYTES;
import static io.mirrorctl.core.array.ArrayRig.assertEqualData;
import static io.mirrorctl.core.array.ArrayRig.awaitInSync;
import static io.mirrorctl.core.array.ArrayRig.disks;
import static io.mirrorctl.core.array.ArrayRig.filled;
import static io.mirrorctl.core.array.ArrayRig.reopen;
import static io.mirrorctl.core.array.ArrayRig.rewrite;
import static io.mirrorctl.core.array.ArrayRig.superblock;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import com.google.common.collect.ImmutableSortedSet;
import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.simulation.SimDisk;
import java.io.IOException;
import java.util.List;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Tests arrays whose superblocks record the array's logical block size, as current Linux does. */
class LogicalBlocksTest {

  private static List<SimDisk> arrayOf(int logicalBlockSize) throws IOException {
    List<SimDisk> disks = disks(2);
    ArrayRig.createArray(BitmapKind.INTERNAL, disks);
    for (SimDisk disk : disks) {
      rewrite(disk, s -> s.logicalBlockSize(logicalBlockSize));
    }
    return disks;
  }

  @ParameterizedTest
  @ValueSource(ints = {0, 512, 4096})
  void theRecordedBlockSizeIsPreservedAndNewMembersInheritIt(int bytes) throws Exception {
    List<SimDisk> disks = arrayOf(bytes);
    SimDisk added = new SimDisk("added", DISK_BYTES);
    try (LocalMirror mirror = ArrayRig.assemble(disks)) {
      assertThat(mirror.array().status().logicalBlockBytes()).isEqualTo(bytes);
      mirror.array().members().add(added, false);
      mirror.array().members().growMembers(3);
      awaitInSync(mirror);
      assertThat(superblock(added).logicalBlockSize()).isEqualTo(bytes);
    }
    for (SimDisk disk : reopen(List.of(disks.get(0), disks.get(1), added))) {
      assertThat(superblock(disk).isClean()).isTrue();
      assertThat(superblock(disk).logicalBlockSize()).isEqualTo(bytes);
    }
  }

  @Test
  void theBlockSizeIsPreservedIfOneMemberDoesNotRecordIt() throws Exception {
    List<SimDisk> disks = arrayOf(4096);
    rewrite(disks.getFirst(), s -> s.logicalBlockSize(0));
    ArrayRig.assemble(disks).close();
    for (SimDisk disk : reopen(disks)) {
      assertThat(superblock(disk).logicalBlockSize()).isEqualTo(4096);
    }
  }

  @Test
  void clientsReadAndWriteWholeBlocks() throws Exception {
    try (LocalMirror mirror = ArrayRig.assemble(arrayOf(4096))) {
      BlockDevice device = mirror.device();
      assertThat(device.blockSizes().minimum()).isEqualTo(4096);
      assertThat(device.sizeBytes() % 4096).isZero();
      device.write(4096, filled(1, 4096), WriteOption.NONE);
      assertThatThrownBy(() -> device.write(512, filled(1, 512), WriteOption.NONE))
          .hasMessageContaining("not aligned to whole blocks of 4096 bytes");
    }
  }

  @Tag("slow")
  @Test
  void aBlockSizeChangeTakesEffectWhenTheArrayStops() throws Exception {
    List<SimDisk> disks = arrayOf(512);
    try (LocalMirror mirror = ArrayRig.assemble(disks)) {
      mirror.array().changeLogicalBlockSizeAtStop(4096);
      mirror.device().write(512, filled(1, 512), WriteOption.NONE);
    }
    List<SimDisk> again = reopen(disks);
    try (LocalMirror mirror = ArrayRig.assemble(again)) {
      assertThat(mirror.device().blockSizes().minimum()).isEqualTo(4096);
      mirror.array().members().replace("disk1", new SimDisk("large", DISK_BYTES, 4096), false);
      awaitInSync(mirror);
      assertThatThrownBy(() -> mirror.array().changeLogicalBlockSizeAtStop(512))
          .isInstanceOf(ArrayException.class)
          .hasMessageContaining("large has sectors of 4096 bytes");
      assertThatThrownBy(() -> mirror.array().changeLogicalBlockSizeAtStop(1000))
          .isInstanceOf(ArrayException.class);
    }
  }

  @Test
  void aNewArrayHasTheRequestedBlockSize() throws Exception {
    List<SimDisk> disks =
        List.of(new SimDisk("a", DISK_BYTES - 1024), new SimDisk("b", DISK_BYTES));
    ArrayCreation.plan(creation(disks, 4096), Env.system()).write();
    assertThat(superblock(disks.getFirst()).size() % 8).isZero();
    try (LocalMirror mirror = ArrayRig.assemble(disks)) {
      assertThat(mirror.array().status().logicalBlockBytes()).isEqualTo(4096);
    }
    List<SimDisk> large = List.of(new SimDisk("large", DISK_BYTES, 4096));
    assertThatThrownBy(() -> ArrayCreation.plan(creation(large, 512), Env.system()))
        .isInstanceOf(ArrayException.class)
        .hasMessageContaining("use 4096");
  }

  private static ArrayCreation.Request creation(List<SimDisk> disks, int logicalBlockSize) {
    return new ArrayCreation.Request(
        "any:test",
        disks,
        ImmutableSortedSet.of(),
        List.of(),
        List.of(),
        BitmapKind.INTERNAL,
        1,
        "",
        0,
        0,
        true,
        false,
        false,
        logicalBlockSize);
  }

  @Test
  void anArrayThatEndsInsideABlockIsServedToItsLastWholeOne() throws Exception {
    List<SimDisk> disks = arrayOf(4096);
    long sectors = superblock(disks.getFirst()).size() - 6;
    for (SimDisk disk : disks) {
      rewrite(disk, s -> s.size(sectors).dataSize(sectors));
    }
    try (LocalMirror mirror = ArrayRig.assemble(disks)) {
      assertThat(mirror.device().sizeBytes()).isEqualTo(sectors / 8 * 4096);
    }
  }

  @Test
  void aDiskWithLargerSectorsIsAcceptedIfTheyMatchTheBlockSize() throws Exception {
    SimDisk large = new SimDisk("large", DISK_BYTES, 4096);
    List<SimDisk> disks = arrayOf(4096);
    try (LocalMirror mirror = ArrayRig.assemble(disks)) {
      mirror.array().members().add(large, false);
      mirror.array().members().growMembers(3);
      awaitInSync(mirror);
      mirror.device().write(8192, filled(7, 4096), WriteOption.NONE);
      assertEqualData(disks.getFirst(), disks.getLast(), large);
    }
  }

  @Test
  void aClusteredArrayRejectsAMemberWhoseSectorsExceedItsBlockSize() throws Exception {
    List<SimDisk> disks = disks(1);
    disks.add(new SimDisk("large", DISK_BYTES, 4096));
    ArrayRig.createArray(BitmapKind.CLUSTERED, disks);
    for (SimDisk disk : disks) {
      rewrite(disk, s -> s.logicalBlockSize(512));
    }
    assertThatThrownBy(() -> ArrayRig.assemble(ArrayOptions.DEFAULT.withForce(true), disks))
        .isInstanceOf(ArrayException.class)
        .hasMessageContaining("large has sectors of 4096 bytes");
  }
}

package io.mirrorctl.core.array.internal.atomic;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.assertj.core.api.Assertions.catchThrowable;

import io.mirrorctl.core.array.ArrayInternals;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.CrashBench;
import io.mirrorctl.core.array.DiskImage;
import io.mirrorctl.core.array.InProcessTestCluster;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.array.NextBitmap;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.DeviceFeature;
import io.mirrorctl.core.block.ForwardingDevice;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.RedoArea;
import io.mirrorctl.core.format.RedoRecordCodec;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.core.simulation.SimFault;
import io.mirrorctl.core.simulation.SimOperation;
import java.io.IOException;
import java.lang.reflect.Proxy;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.Test;

/** Tests the startup of an array with a redo area after various histories. */
class RedoStartTest {
  private static final long DATA_START = 2048;
  private static final long CLIENT_BYTES = RedoBench.SECTORS * 512L;
  private static final long WHOLE_BYTES = RedoBench.DISK_BYTES - (1 << 20);
  private static final int ENTRY_SECTOR = RedoBench.SECTORS;

  private final List<SimDisk> disks = disks();

  private static List<SimDisk> disks() {
    try {
      return RedoBench.disks(RedoBench.create(BitmapKind.INTERNAL));
    } catch (IOException e) {
      throw new AssertionError(e);
    }
  }

  private static MirrorArray assemble(List<SimDisk> disks) throws IOException {
    return assemble(disks, false);
  }

  private static MirrorArray assemble(List<SimDisk> disks, boolean force) throws IOException {
    return MirrorArray.assemble(
        "start",
        disks,
        ArrayOptions.DEFAULT.withForce(force),
        ClusterPort.singleNode(),
        CrashBench.env(Runnable::run));
  }

  private static SectorRange onDisk(long first, int count) {
    return new SectorRange(DATA_START + first, DATA_START + first + count);
  }

  private static byte[] read(MirrorArray array, long offset, int length) throws IOException {
    byte[] data = new byte[length];
    array.device().read(offset, ByteBuffer.wrap(data));
    return data;
  }

  @Test
  void dataThatAnotherProgramWroteOverTheRedoAreaIsPreserved() throws IOException {
    RedoBench.simulateForeignUse(disks, ENTRY_SECTOR, ArrayRig.bytes(9, 512), false);

    MirrorArray array = assemble(disks);

    assertThat(array.device().sizeBytes()).isEqualTo(WHOLE_BYTES);
    assertThat(read(array, CLIENT_BYTES, 512)).containsOnly(9);
    array.redo().erase();
    assertThat(read(array, CLIENT_BYTES, 512)).containsOnly(9);
  }

  @Test
  void theAreaStaysIfAnotherProgramHasWrittenNothingThere() throws IOException {
    MirrorArray before = assemble(disks);
    before.device().writeAtomically(0, ArrayRig.filled(1, 4096));
    before.close();
    List<SimDisk> again = ArrayRig.reopen(disks);
    RedoBench.simulateForeignUse(again, 0, ArrayRig.bytes(9, 512), false);

    MirrorArray array = assemble(again);

    assertThat(array.device().sizeBytes()).isEqualTo(CLIENT_BYTES);
    assertThat(array.device().features()).contains(DeviceFeature.ATOMIC_WRITES);
    assertThat(array.notices()).isEmpty();
  }

  @Test
  void aLeftoverEntryOnOneMemberIsNotReplayedAfterUseByAnotherProgram() throws IOException {
    List<SimDisk> left = RedoBench.disks(imagesAfterInPlaceWrite());
    // The entry has been completed on this member.
    left.getFirst().corrupt((DATA_START + ENTRY_SECTOR) * 512, new byte[4096]);
    byte[] newer = ArrayRig.bytes(9, 512);
    RedoBench.simulateForeignUse(left, 0, newer, false);
    MirrorArray _ = assemble(left);

    SimDisk alone = DiskImage.of(left.get(1)).disk("alone", RedoBench.DISK_BYTES);
    MirrorArray array = RedoBench.assemble(List.of(alone), Runnable::run);

    assertThat(read(array, 0, 512)).isEqualTo(newer);
  }

  /**
   * Returns images in which the zeroes are in place on both disks and are also in both redo areas.
   */
  private List<DiskImage> imagesAfterInPlaceWrite() throws IOException {
    List<DiskImage> left = new ArrayList<>();
    disks
        .get(1)
        .setHook(operation -> {
          if (operation.kind() == SimOperation.Kind.WRITE
              && operation.touches(onDisk(ENTRY_SECTOR, 1))) {
            disks.forEach(disk -> left.add(DiskImage.of(disk)));
          }
        });
    assemble(disks).device().writeAtomically(0, ArrayRig.filled(0, 4096));
    return left.subList(left.size() - 2, left.size());
  }

  @Test
  void anUnwritableRedoSlotDoesNotPreventAssembly() throws IOException {
    disks.forEach(disk -> disk.inject(SimFault.writes(onDisk(ENTRY_SECTOR, 1), IoFailure.MEDIUM)));

    MirrorArray array = assemble(disks);

    assertThat(array.device().features()).doesNotContain(DeviceFeature.ATOMIC_WRITES);
    assertThat(array.device().sizeBytes()).as("as after the next start").isEqualTo(WHOLE_BYTES);
    assertThat(read(array, 0, 512)).containsOnly(0);
    assertThat(ArrayRig.superblock(disks.getFirst()).keepsRedo()).isFalse();
  }

  @Test
  void anUnreadableRedoSlotIsDiscardedWithForce() throws IOException {
    disks.forEach(disk -> disk.inject(SimFault.reads(onDisk(ENTRY_SECTOR, 1), IoFailure.MEDIUM)));

    assertThatThrownBy(() -> assemble(disks)).hasMessageContaining("--force discards the write");

    List<SimDisk> again = ArrayRig.reopen(disks);
    again.forEach(disk -> disk.inject(SimFault.reads(onDisk(ENTRY_SECTOR, 1), IoFailure.MEDIUM)));
    assertThat(read(assemble(again, true), 0, 512)).containsOnly(0);
  }

  @Test
  void anArrayWithoutAnAreaStartsThoughItsEndCannotBeRead() throws IOException {
    MirrorArray before = assemble(disks);
    before.redo().erase();
    before.close();
    List<SimDisk> again = ArrayRig.reopen(disks);
    for (SimDisk disk : again) {
      disk.inject(SimFault.reads(onDisk(WHOLE_BYTES / 512 - 1, 1), IoFailure.OTHER));
    }

    MirrorArray array = assemble(again);

    assertThat(array.device().sizeBytes()).isEqualTo(WHOLE_BYTES);
  }

  @Test
  void nothingIsWrittenAtomicallyOnceTheArrayIsBeingStopped() throws IOException {
    MirrorArray array = assemble(disks);
    BlockDevice device = array.device();
    List<Throwable> refused = new ArrayList<>();
    disks
        .getFirst()
        .setHook(operation -> {
          if (refused.isEmpty() && operation.kind() == SimOperation.Kind.FLUSH) {
            refused.add(catchThrowable(() -> device.writeAtomically(0, ArrayRig.filled(1, 512))));
          }
        });
    array.close();
    assertThat(refused).first().isInstanceOf(DeviceException.class);
    assertThat(refused.getFirst()).hasMessageContaining("being stopped");
  }

  private static BlockDevice allHoles(BlockDevice disk) {
    return new ForwardingDevice(disk) {
      @Override
      public List<Extent> extents(long offset, long length) {
        return List.of(new Extent(length, true, true));
      }
    };
  }

  @Test
  void aHoleInWhichAReaderSeesAWriteIsReportedAsData() throws IOException {
    List<DiskImage> left = new ArrayList<>();
    disks
        .getFirst()
        .setHook(operation -> {
          if (left.isEmpty()
              && operation.kind() == SimOperation.Kind.WRITE
              && operation.touches(onDisk(0, 8))) {
            disks.forEach(disk -> left.add(DiskImage.of(disk)));
          }
        });
    assemble(disks).device().writeAtomically(0, ArrayRig.filled(1, 4096));

    MirrorArray array =
        MirrorArray.assemble(
            "left",
            RedoBench.disks(left).stream().map(RedoStartTest::allHoles).toList(),
            ArrayOptions.DEFAULT.withReadOnly(true),
            ClusterPort.singleNode(),
            CrashBench.env(Runnable::run));

    assertThat(read(array, 0, 4096)).containsOnly(1);
    assertThat(array.device().extents(0, 4096)).noneMatch(BlockDevice.Extent::zero);
  }

  /** The only redo entry would belong to the first node. */
  @Test
  void anArrayWithAnAreaGetsNoBitmapForMoreNodes() throws IOException {
    MirrorArray before = assemble(disks);
    before.changeBitmapAtStop(NextBitmap.NONE);
    before.close();

    MirrorArray array = assemble(ArrayRig.reopen(disks));

    var clustered = new NextBitmap(BitmapKind.CLUSTERED, 4, "c", 0);
    assertThatThrownBy(() -> array.changeBitmapAtStop(clustered)).hasMessageContaining("unmap");
  }

  /** Another program has given the array a clustered bitmap. */
  @Test
  void anAreaWithTooFewSlotsIsAbandonedOnAllNodes() throws Exception {
    List<SimDisk> clustered = ArrayRig.disks(2);
    ArrayRig.createArray(BitmapKind.CLUSTERED, clustered);
    Superblock own = ArrayRig.superblock(clustered.getFirst());
    long bytes = own.size() * SectorRange.SECTOR_BYTES;
    var area = new RedoArea(RedoArea.startOffsetFor(bytes, 1, 4096), 1, 4096);
    ByteBuffer label = ByteBuffer.allocate(RedoArea.BLOCK_BYTES);
    RedoRecordCodec.encodeInto(label, area, own.setUuid());
    for (SimDisk disk : clustered) {
      disk.corrupt(own.dataOffset() * SectorRange.SECTOR_BYTES + area.labelOffset(), label.array());
      ArrayRig.rewrite(disk, superblock -> superblock.keepsRedo(true));
    }
    try (InProcessTestCluster cluster = new InProcessTestCluster(clustered)) {
      for (int node = 0; node < 2; node++) {
        BlockDevice device = cluster.join().array().device();
        assertThat(device.sizeBytes()).isEqualTo(bytes);
        assertThat(device.features()).doesNotContain(DeviceFeature.ATOMIC_WRITES);
      }
    }
  }

  /** This node hides the end of the array, and other nodes must not treat it as data. */
  @Test
  void aNodeThatFailsToRecordAnAreaAdmitsNoNodeThatIsUnawareOfIt() throws IOException {
    MirrorArray before = assemble(disks);
    before.redo().erase();
    before.close();
    ClusterPort alone = ClusterPort.singleNode();
    List<Object> reportedUses = new ArrayList<>();
    var port =
        (ClusterPort)
            Proxy.newProxyInstance(
                ClusterPort.class.getClassLoader(),
                new Class<?>[] {ClusterPort.class},
                (_, method, args) -> {
                  if (method.getName().equals("redo")) {
                    reportedUses.add(args[0]);
                  } else if (method.getName().equals("transact") && !reportedUses.isEmpty()) {
                    throw new IOException("the cluster cannot be asked");
                  }
                  return method.invoke(alone, args);
                });
    MirrorArray array =
        MirrorArray.assemble(
            "start",
            ArrayRig.reopen(disks),
            ArrayOptions.DEFAULT,
            port,
            CrashBench.env(Runnable::run));

    assertThatThrownBy(() -> ArrayInternals.of(array).redo().create(false, 4096))
        .hasMessageContaining("be asked");

    assertThat(array.device().sizeBytes()).isEqualTo(CLIENT_BYTES);
    assertThat(reportedUses).last().isEqualTo(ClusterPort.RedoUse.KEPT);
  }
}

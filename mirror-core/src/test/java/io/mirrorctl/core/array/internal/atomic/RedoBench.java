package io.mirrorctl.core.array.internal.atomic;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.array.ArrayCreation;
import io.mirrorctl.core.array.ArrayInternals;
import io.mirrorctl.core.array.ArrayRig;
import io.mirrorctl.core.array.CrashBench;
import io.mirrorctl.core.array.DiskImage;
import io.mirrorctl.core.array.InProcessTestCluster;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.SectorRange;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.simulation.SimDisk;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Executor;

/** A single-threaded fixture of small two-member arrays that have a redo area. */
final class RedoBench {
  /** The number of sectors available to clients. */
  static final int SECTORS = 2 * CrashBench.CHUNK_SECTORS;

  private static final int MAX_BYTES = 4096;
  private static final int AREA_BYTES = MAX_BYTES + 2 * 4096;
  static final long DISK_BYTES = (1 << 20) + SECTORS * 512L + AREA_BYTES;

  private RedoBench() {}

  /** Returns the two disks of a stopped array. */
  static List<DiskImage> create(BitmapKind kind) throws IOException {
    List<SimDisk> disks = new ArrayList<>();
    for (int i = 0; i < 2; i++) {
      disks.add(new SimDisk("disk" + i, DISK_BYTES));
    }
    ArrayCreation.plan(
            new ArrayCreation.Request(
                "any:redo",
                disks,
                List.of(),
                List.of(),
                kind,
                InProcessTestCluster.SLOTS,
                kind == BitmapKind.CLUSTERED ? "c" : "",
                kind == BitmapKind.NONE ? 0 : CrashBench.CHUNK_SECTORS * 512L,
                0,
                true,
                false,
                false),
            CrashBench.env(Runnable::run))
        .write();
    MirrorArray array = assemble(disks, Runnable::run);
    ArrayInternals.of(array).redo().create(false, MAX_BYTES);
    assertThat(array.device().sizeBytes()).isEqualTo(SECTORS * 512L);
    array.close();
    return disks.stream().map(DiskImage::of).toList();
  }

  static MirrorArray assemble(List<? extends BlockDevice> disks, Executor io) throws IOException {
    return CrashBench.assemble(disks, true, io);
  }

  static List<SimDisk> disks(List<DiskImage> images) {
    List<SimDisk> disks = new ArrayList<>();
    for (int i = 0; i < images.size(); i++) {
      disks.add(images.get(i).disk("disk" + i, DISK_BYTES));
    }
    return disks;
  }

  /** Reads exactly the sectors that are available to clients. */
  static byte[] read(MirrorArray array) throws IOException {
    byte[] data = new byte[SECTORS * 512];
    array.device().read(0, ByteBuffer.wrap(data));
    return data;
  }

  /** Returns the disk position of the only entry in the redo area. */
  static long entryOffset(long dataOffset) {
    return dataOffset * SectorRange.SECTOR_BYTES + SECTORS * 512L;
  }

  /**
   * Simulates temporary use of the array by Linux or an earlier release, which is unaware of the
   * redo area and writes the superblocks before the data.
   *
   * @param keepsRedoFlag a planted bug: whether the flag for the redo area stays set
   */
  static void simulateForeignUse(
      List<SimDisk> disks, int sector, byte[] data, boolean keepsRedoFlag) throws IOException {
    for (SimDisk disk : disks) {
      Superblock own = ArrayRig.superblock(disk);
      ArrayRig.rewrite(
          disk,
          superblock ->
              superblock.events(own.events() + 1).utime(own.utime()).keepsRedo(keepsRedoFlag));
      disk.corrupt((own.dataOffset() + sector) * SectorRange.SECTOR_BYTES, data);
    }
  }
}

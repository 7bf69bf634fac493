package io.mirrorctl.cluster.simulation;

import io.mirrorctl.core.block.AlignedBuffers;
import io.mirrorctl.core.env.Invariant;
import io.mirrorctl.core.format.RedoArea;
import io.mirrorctl.core.format.RedoRecordCodec;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockCodec;
import io.mirrorctl.core.format.SuperblockReadResult;
import io.mirrorctl.core.simulation.SectorOracle;
import io.mirrorctl.core.simulation.SimDisk;
import java.nio.ByteBuffer;

/**
 * A group of sectors for testing atomic writes, located at the end of the array. Every client
 * writes to these sectors, and always overwrites all of them with one atomic write. A read must see
 * either all or none of a write.
 *
 * @param history the history of the first sector; the other sectors have the same versions
 */
record AtomicWriteTestRegion(SectorLinearizabilityChecker history) {
  static final int SECTORS = 4;

  private static final int MAX_BYTES = 4096;

  /** Returns the number of sectors that the redo area occupies at the end of the array. */
  static int redoSectors() {
    long array = SimulatedCluster.ARRAY_SECTORS * 512L;
    return (int) (array - RedoArea.startOffsetFor(array, SimulatedCluster.SLOTS, MAX_BYTES)) / 512;
  }

  /** Initializes the redo area on a member that is not yet in use. */
  static void prepare(SimDisk disk) {
    ByteBuffer block =
        ByteBuffer.wrap(disk.peek(SimulatedCluster.SUPERBLOCK_OFFSET, SuperblockCodec.BLOCK_BYTES));
    SuperblockReadResult read =
        SuperblockCodec.decode(
            block, SimulatedCluster.SUPERBLOCK_OFFSET / 512, disk.sizeBytes() / 512);
    Invariant.check(read instanceof SuperblockReadResult.Valid, "%s", read);
    Superblock superblock = ((SuperblockReadResult.Valid) read).superblock();
    long array = SimulatedCluster.ARRAY_SECTORS * 512L;
    var area =
        new RedoArea(
            RedoArea.startOffsetFor(array, SimulatedCluster.SLOTS, MAX_BYTES),
            SimulatedCluster.SLOTS,
            MAX_BYTES);
    ByteBuffer label = AlignedBuffers.shared().acquire(RedoArea.BLOCK_BYTES);
    RedoRecordCodec.encodeInto(label, area, superblock.setUuid());
    disk.corrupt(SimulatedCluster.DATA_OFFSET + area.labelOffset(), bytes(label));
    AlignedBuffers.shared().release(label);
    disk.corrupt(
        SimulatedCluster.SUPERBLOCK_OFFSET,
        bytes(SuperblockCodec.encode(superblock.toBuilder().keepsRedo(true).build())));
  }

  private static byte[] bytes(ByteBuffer from) {
    byte[] bytes = new byte[from.remaining()];
    from.duplicate().get(bytes);
    return bytes;
  }

  int firstSector() {
    return history.sector();
  }

  /**
   * Returns the version number found in the data of a read, and checks that all sectors of the
   * region have the same version. The region starts at offset {@code at} in {@code data}.
   */
  int version(SectorOracle oracle, byte[] data, int at) {
    int version = oracle.version(firstSector(), data, at);
    for (int i = 1; i < SECTORS; i++) {
      int other = oracle.version(firstSector() + i, data, at + 512 * i);
      Invariant.check(
          version == other,
          "an atomic write is only partly applied: sector %d has version %d, and sector"
              + " %d has %d",
          firstSector(),
          version,
          firstSector() + i,
          other);
    }
    return version;
  }
}

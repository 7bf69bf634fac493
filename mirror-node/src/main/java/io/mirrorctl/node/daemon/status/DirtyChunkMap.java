package io.mirrorctl.node.daemon.status;

import io.mirrorctl.core.array.ArrayStatus;
import io.mirrorctl.core.array.MemberState;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.format.BitmapSlotImage;
import io.mirrorctl.core.format.MemberMetadata;
import io.mirrorctl.node.daemon.ArrayDetail;
import io.mirrorctl.node.daemon.arrays.RunningArray;
import io.mirrorctl.node.daemon.arrays.RunningArrayRegistry;
import io.mirrorctl.node.daemon.meter.MeteredDisk;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;

/**
 * A coarse map of the dirty chunks in one bitmap slot. The component names are JSON keys.
 *
 * @param cells one digit for each part of the array, from 0 (no chunk is dirty) to 9 (all chunks
 *     are dirty)
 */
record DirtyChunkMap(int slot, long dirtyChunks, String cells) {
  private static final int CELLS = 120;

  /**
   * Reads the dirty chunk maps of the given bitmap slots from an in-sync disk. This method reads
   * the disk directly, so these reads do not delay the array and are not counted in its statistics.
   */
  static List<DirtyChunkMap> of(
      RunningArray array, List<ArrayDetail.Slot> slots, RunningArrayRegistry arrays)
      throws IOException {
    Optional<MeteredDisk> disk =
        array.status().members().stream()
            .filter(member -> member.state() instanceof MemberState.InSync)
            .map(ArrayStatus.MemberStatus::disk)
            .findFirst()
            .flatMap(arrays::disk);
    return disk.isPresent() && !slots.isEmpty() ? of(disk.get().device(), slots) : List.of();
  }

  private static List<DirtyChunkMap> of(BlockDevice disk, List<ArrayDetail.Slot> slots)
      throws IOException {
    MemberMetadata metadata = MemberMetadata.read(disk);
    List<DirtyChunkMap> maps = new ArrayList<>();
    for (ArrayDetail.Slot slot : slots) {
      try {
        BitmapSlotImage bits = metadata.readSlot(disk, slot.slot());
        maps.add(
            new DirtyChunkMap(
                slot.slot(),
                bits.dirtyChunks(),
                cells(bits.geometry().chunks(), bits.dirtyRanges())));
      } catch (IllegalArgumentException e) {
        throw new IOException(e.getMessage(), e); // The slot was being written while it was read.
      }
    }
    return maps;
  }

  static String cells(long chunks, List<BitmapSlotImage.ChunkRange> ranges) {
    int cells = (int) Math.min(CELLS, chunks);
    var dirty = new long[cells];
    for (BitmapSlotImage.ChunkRange range : ranges) {
      for (int cell = cellOf(range.first(), cells, chunks);
          cell <= cellOf(range.last(), cells, chunks);
          cell++) {
        dirty[cell] +=
            Math.min(range.last() + 1, firstChunkOf(cell + 1, cells, chunks))
                - Math.max(range.first(), firstChunkOf(cell, cells, chunks));
      }
    }
    var text = new StringBuilder(cells);
    for (int cell = 0; cell < cells; cell++) {
      long all = firstChunkOf(cell + 1, cells, chunks) - firstChunkOf(cell, cells, chunks);
      text.append(Math.ceilDiv(9 * dirty[cell], all));
    }
    return text.toString();
  }

  private static long firstChunkOf(int cell, int cells, long chunks) {
    return Math.ceilDiv(cell * chunks, cells);
  }

  private static int cellOf(long chunk, int cells, long chunks) {
    return (int) (chunk * cells / chunks);
  }
}

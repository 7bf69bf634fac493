package io.mirrorctl.scsi;

import static io.mirrorctl.scsi.CommandAccessType.READ;
import static io.mirrorctl.scsi.CommandAccessType.WRITE;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.scsi.protocol.CdbLayout;
import io.mirrorctl.scsi.protocol.CheckCondition;
import io.mirrorctl.scsi.protocol.ScsiResult;
import io.mirrorctl.scsi.protocol.ScsiStatusException;
import io.mirrorctl.scsi.protocol.Sense;
import io.mirrorctl.scsi.protocol.UnmapList;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.List;

/**
 * The thin provisioning commands, which deallocate unneeded blocks and report which blocks are
 * allocated.
 */
final class ProvisioningCommands {
  static final List<ScsiCommandDefinition> COMMANDS =
      List.of(
          ScsiCommandDefinition.of(
                  "UNMAP", "42 00 00000000 1f ffff 00", WRITE, ProvisioningCommands::unmap)
              .onlyIf(LogicalUnitProperties::thin)
              .withUnmapList()
              .withDataOut(task -> task.cdb().u16(7)),
          ScsiCommandDefinition.of(
                  "GET LBA STATUS",
                  "9e/12 ffffffffffffffff ffffffff 00 00",
                  READ,
                  ProvisioningCommands::getLbaStatus)
              .withLayout(CdbLayout.ADDRESS_ONLY));

  private static final int ALLOCATION_OFFSET = 10;

  /**
   * The number of bytes that UNMAP processes in one step. A step takes less than a second even if
   * the device has to write the zeroes.
   */
  private static final int PIECE_BYTES = 32 << 20;

  private ProvisioningCommands() {}

  /**
   * Executes UNMAP. The unmapped blocks always read as zeroes, regardless of which operations the
   * underlying device supports.
   */
  private static ScsiResult unmap(ScsiTask task) throws ScsiStatusException, IOException {
    LogicalUnit unit = task.unit();

    UnmapList list = UnmapList.read(task.parameters(), unit.blocks());
    int size = unit.blockSize();
    ScsiCommandBlockIo.runInPieces(
        task,
        list.blocks() * size,
        PIECE_BYTES,
        (at, length) ->
            list.forEachInSlice(
                at / size,
                length / size,
                (first, count) ->
                    unit.device().writeZeroes(first * size, count * size, WriteOption.NONE)));
    return ScsiResult.GOOD;
  }

  private static ScsiResult getLbaStatus(ScsiTask task) throws ScsiStatusException, IOException {
    LogicalUnit unit = task.unit();
    long unitBlocks = unit.blocks();
    if (task.firstBlock() == unitBlocks) {
      throw new CheckCondition(Sense.LBA_OUT_OF_RANGE);
    }
    long allocation = task.cdb().u32(ALLOCATION_OFFSET);
    var runs = new BlockRuns(task.firstBlock(), unit.blockSize(), allocation);
    if (!unit.properties().thin()) {
      runs.addMapped(unitBlocks * unit.blockSize());
    }
    for (long at = task.offset(); runs.needsMore(unitBlocks); ) {
      task.checkNotAborted();
      for (BlockDevice.Extent extent :
          unit.device().extents(at, unitBlocks * unit.blockSize() - at)) {
        at += extent.length();
        if (extent.hole()) {
          runs.addHole(at - extent.length(), at);
        } else {
          runs.addMapped(at);
        }
      }
    }
    ByteBuffer data = runs.encode();
    return ScsiResult.of(data, allocation);
  }

  /**
   * Builds the parameter data of GET LBA STATUS, which lists the allocated and unallocated blocks.
   * A partially mapped block counts as mapped.
   */
  static final class BlockRuns {
    private static final int HEADER_BYTES = 8;
    private static final int DESCRIPTOR_BYTES = 16;

    /** The maximum number of descriptors, regardless of the initiator's allocation length. */
    private static final int MAX_DESCRIPTORS = 1024;

    private static final long MAX_RUN_BLOCKS = 0xffffffffL;
    private static final byte DEALLOCATED = 1;

    /** A range of consecutive blocks with the same provisioning status. */
    private record Run(long first, long end, boolean mapped) {}

    private final int blockSize;
    private final int capacity;
    private final Deque<Run> runs = new ArrayDeque<>();
    private long end;

    /**
     * Creates an empty list.
     *
     * @param first the first block to report
     * @param allocation the initiator's allocation length in bytes
     */
    BlockRuns(long first, int blockSize, long allocation) {
      this.end = first;
      this.blockSize = blockSize;
      this.capacity =
          Math.clamp((allocation - HEADER_BYTES) / DESCRIPTOR_BYTES, 1, MAX_DESCRIPTORS);
    }

    /**
     * Returns whether the caller should add more block ranges. The argument is the unit's size in
     * blocks.
     */
    boolean needsMore(long blocks) {
      return end < blocks && runs.size() <= capacity;
    }

    /**
     * Adds a mapped range that extends from the end of the previous range to the given byte offset.
     */
    void addMapped(long offset) {
      add(offset / blockSize, true);
    }

    /** Adds a deallocated extent for the blocks that lie entirely between two byte offsets. */
    void addHole(long from, long to) {
      add(Math.ceilDiv(from, blockSize), true);
      add(to / blockSize, false);
    }

    private void add(long upTo, boolean mapped) {
      if (upTo <= end) {
        return;
      }
      Run last = runs.peekLast();
      if (last != null && last.mapped == mapped) {
        runs.removeLast();
        runs.add(new Run(last.first, upTo, mapped));
      } else {
        runs.add(new Run(end, upTo, mapped));
      }
      end = upTo;
    }

    /** Returns the encoded parameter data, from position 0 to the limit. */
    ByteBuffer encode() {
      ByteBuffer data =
          ByteBuffer.allocate(HEADER_BYTES + capacity * DESCRIPTOR_BYTES).position(HEADER_BYTES);
      for (Run run : runs) {
        for (long at = run.first; at < run.end && data.hasRemaining(); at += MAX_RUN_BLOCKS) {
          data.putLong(at).putInt((int) Math.min(MAX_RUN_BLOCKS, run.end - at));
          data.put(run.mapped ? 0 : DEALLOCATED).put(new byte[3]);
        }
      }
      return data.putInt(0, data.position() - Integer.BYTES).flip();
    }
  }
}

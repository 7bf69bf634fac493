package io.mirrorctl.core.array;

import io.mirrorctl.core.array.internal.assembly.AssemblyPlan;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.ForwardingDevice;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.format.BitmapHeaderCodec;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockCodec;
import io.mirrorctl.core.format.SuperblockReadResult;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Set;
import java.util.concurrent.atomic.AtomicBoolean;

/**
 * A planted bug: while a member is being rebuilt, the bitmap written to all other members has no
 * bit set.
 */
final class EarlyBitClearingBug extends ForwardingDevice {
  private static final long SUPERBLOCK = Superblock.SUPER_OFFSET * 512;
  private static final long SLOT = SUPERBLOCK + 4096;

  private final AtomicBoolean rebuilding;

  /**
   * Wraps a disk.
   *
   * @param rebuilding the rebuild flag that all members share
   */
  EarlyBitClearingBug(BlockDevice disk, AtomicBoolean rebuilding) {
    super(disk);
    this.rebuilding = rebuilding;
  }

  @Override
  public void write(long offset, ByteBuffer from, Set<WriteOption> options) throws IOException {
    if (offset == SLOT && rebuilding.get()) {
      ByteBuffer cleared = ByteBuffer.allocate(from.remaining());
      cleared.put(0, from, from.position(), BitmapHeaderCodec.BYTES);
      super.write(offset, cleared, options);
      return;
    }
    super.write(offset, from, options);
    if (offset == SUPERBLOCK
        && SuperblockCodec.decode(
                from.duplicate().rewind(), Superblock.SUPER_OFFSET, sizeBytes() / 512)
            instanceof SuperblockReadResult.Valid(Superblock superblock)) {
      rebuilding.set(!(AssemblyPlan.activeState(superblock) instanceof MemberState.InSync));
    }
  }
}

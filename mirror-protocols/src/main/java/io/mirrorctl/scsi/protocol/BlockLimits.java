package io.mirrorctl.scsi.protocol;

/** The size limits for a single command, as reported to initiators in the Block Limits page. */
public final class BlockLimits {
  /**
   * The largest transfer, in bytes, that is executed without being split. See {@code
   * OversizedCommandSplitter} for larger commands.
   */
  public static final int MAX_TRANSFER_BYTES = 16 << 20;

  /** The maximum number of blocks of a COMPARE AND WRITE. */
  public static final int MAX_COMPARE_BLOCKS = 255;

  /** The maximum number of blocks of a WRITE ATOMIC. */
  public static final int MAX_ATOMIC_BLOCKS = 256;

  /** The maximum number of blocks of a WRITE SAME. */
  public static final int MAX_WRITE_SAME_BLOCKS = 32_768;

  /** The maximum total number of blocks in one UNMAP command. */
  public static final int MAX_UNMAP_BLOCKS = 1 << 20;

  /** The maximum number of descriptors in one UNMAP command. */
  public static final int MAX_UNMAP_DESCRIPTORS = 1024;

  private BlockLimits() {}
}

package io.mirrorctl.scsi.protocol;

/** How much one command may be about, as the Block Limits page reports to initiators. */
public final class BlockLimits {
  /** Bytes of a command that is carried out whole; see {@code LongCommand} for others. */
  public static final int TRANSFER_BYTES = 16 << 20;

  /** Blocks of a COMPARE AND WRITE. */
  public static final int COMPARED = 255;

  /** Blocks of a WRITE ATOMIC. */
  public static final int ATOMIC = 256;

  /** Blocks of a WRITE SAME. */
  public static final int WRITTEN_SAME = 32_768;

  /** Blocks of an UNMAP in all. */
  public static final int UNMAPPED = 1 << 20;

  /** Descriptors of an UNMAP. */
  public static final int UNMAP_DESCRIPTORS = 1024;

  private BlockLimits() {}
}

package io.mirrorctl.scsi;

/** How much one command may be about, as the Block Limits page reports to initiators. */
final class BlockLimits {
  /** Bytes of a command that is carried out whole; see {@link LongCommand} for others. */
  static final int TRANSFER_BYTES = 16 << 20;

  /** Blocks of a COMPARE AND WRITE. */
  static final int COMPARED = 255;

  /** Blocks of a WRITE ATOMIC. */
  static final int ATOMIC = 256;

  /** Blocks of a WRITE SAME. */
  static final int WRITTEN_SAME = 32_768;

  /** Blocks of an UNMAP in all. */
  static final int UNMAPPED = 1 << 20;

  /** Descriptors of an UNMAP. */
  static final int UNMAP_DESCRIPTORS = 1024;

  private BlockLimits() {}
}

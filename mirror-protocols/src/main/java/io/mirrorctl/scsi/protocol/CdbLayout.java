package io.mirrorctl.scsi.protocol;

/** The layout of the block address and block count fields in a CDB. */
public enum CdbLayout {
  NONE(0, 0, 0, 0),
  SIX(1, 3, 4, 1),
  TEN(2, 4, 7, 2),
  TWELVE(2, 4, 6, 4),
  SIXTEEN(2, 8, 10, 4),
  /** The layout of COMPARE AND WRITE. */
  COMPARE_AND_WRITE(2, 8, 13, 1),
  /** The layout of WRITE ATOMIC. */
  WRITE_ATOMIC(2, 8, 12, 2),
  /** A block address without a block count. */
  ADDRESS_ONLY(2, 8, 0, 0);

  private final int lbaOffset;
  private final int lbaBytes;
  private final int countOffset;
  private final int countBytes;

  CdbLayout(int lbaOffset, int lbaBytes, int countOffset, int countBytes) {
    this.lbaOffset = lbaOffset;
    this.lbaBytes = lbaBytes;
    this.countOffset = countOffset;
    this.countBytes = countBytes;
  }

  /** Returns the address of the first block, unsigned. */
  public long firstBlock(Cdb cdb) {
    return this == SIX ? cdb.u24(1) & 0x1fffff : cdb.number(lbaOffset, lbaBytes);
  }

  /** Returns the number of blocks that the CDB specifies. */
  public long blocks(Cdb cdb) {
    long blocks = cdb.number(countOffset, countBytes);
    return this == SIX && blocks == 0 ? 256 : blocks;
  }

  /** Returns the offset of the block count field. */
  public int countOffset() {
    return countOffset;
  }
}

package io.mirrorctl.scsi.protocol;

/** The layout of the block address and block count fields in a CDB. */
public enum CdbLayout {
  NONE(0, 0, 0, 0),
  SIX(1, 3, 4, 1),
  TEN(2, 4, 7, 2),
  TWELVE(2, 4, 6, 4),
  SIXTEEN(2, 8, 10, 4),
  /** The layout of COMPARE AND WRITE. */
  SIXTEEN_BYTE(2, 8, 13, 1),
  /** The layout of WRITE ATOMIC. */
  SIXTEEN_SHORT(2, 8, 12, 2),
  /** A block address without a block count. */
  SIXTEEN_FROM(2, 8, 0, 0);

  private final int firstAt;
  private final int firstBytes;
  private final int blocksAt;
  private final int blocksBytes;

  CdbLayout(int firstAt, int firstBytes, int blocksAt, int blocksBytes) {
    this.firstAt = firstAt;
    this.firstBytes = firstBytes;
    this.blocksAt = blocksAt;
    this.blocksBytes = blocksBytes;
  }

  /** Returns the address of the first block, unsigned. */
  public long first(Cdb cdb) {
    return this == SIX ? cdb.u24(1) & 0x1fffff : cdb.number(firstAt, firstBytes);
  }

  /** Returns the number of blocks that the CDB specifies. */
  public long blocks(Cdb cdb) {
    long blocks = cdb.number(blocksAt, blocksBytes);
    return this == SIX && blocks == 0 ? 256 : blocks;
  }

  /** Returns the offset of the block count field. */
  public int blocksAt() {
    return blocksAt;
  }
}

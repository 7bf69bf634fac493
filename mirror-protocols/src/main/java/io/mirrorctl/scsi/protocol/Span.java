package io.mirrorctl.scsi.protocol;

/** Where a CDB names the blocks that it is about. */
public enum Span {
  NONE(0, 0, 0, 0),
  SIX(1, 3, 4, 1),
  TEN(2, 4, 7, 2),
  TWELVE(2, 4, 6, 4),
  SIXTEEN(2, 8, 10, 4),
  /** COMPARE AND WRITE. */
  SIXTEEN_BYTE(2, 8, 13, 1),
  /** WRITE ATOMIC. */
  SIXTEEN_SHORT(2, 8, 12, 2),
  /** A place alone. */
  SIXTEEN_FROM(2, 8, 0, 0);

  private final int firstAt;
  private final int firstBytes;
  private final int blocksAt;
  private final int blocksBytes;

  Span(int firstAt, int firstBytes, int blocksAt, int blocksBytes) {
    this.firstAt = firstAt;
    this.firstBytes = firstBytes;
    this.blocksAt = blocksAt;
    this.blocksBytes = blocksBytes;
  }

  /** The first block, unsigned. */
  public long first(Cdb cdb) {
    return this == SIX ? cdb.u24(1) & 0x1fffff : cdb.number(firstAt, firstBytes);
  }

  /** How many, as the CDB says it. */
  public long blocks(Cdb cdb) {
    long blocks = cdb.number(blocksAt, blocksBytes);
    return this == SIX && blocks == 0 ? 256 : blocks;
  }

  /** Where the field of the number of blocks begins. */
  public int blocksAt() {
    return blocksAt;
  }
}

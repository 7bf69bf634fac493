package io.mirrorctl.core.array;

import com.google.common.collect.ImmutableList;
import io.mirrorctl.core.env.Api;
import io.mirrorctl.core.format.BitmapKind;
import java.util.UUID;

/**
 * A snapshot of the state of an array.
 *
 * @param uuid the array's UUID (set_uuid)
 * @param setName the name in the superblock
 * @param sizeSectors the size of the array
 * @param logicalBlockBytes the smallest unit that clients read or write, as recorded in the
 *     superblocks, or 0 if the superblocks record no size
 * @param bitmapChunkBytes the bitmap chunk size, or 0 if there is no bitmap
 * @param dirtyChunks the number of bits set in this node's slot
 * @param neededChunks the number of chunks in which in-sync members might differ
 * @param degraded whether any role has no in-sync member
 */
@Api
public record ArrayStatus(
    UUID uuid,
    String setName,
    long sizeSectors,
    long events,
    int raidDisks,
    boolean readOnly,
    boolean degraded,
    int logicalBlockBytes,
    BitmapKind bitmapKind,
    long bitmapChunkBytes,
    int slots,
    int slot,
    long dirtyChunks,
    long neededChunks,
    ImmutableList<MemberStatus> members) {

  /** Creates the status of an array whose superblocks record no logical block size. */
  public ArrayStatus(
      UUID uuid,
      String setName,
      long sizeSectors,
      long events,
      int raidDisks,
      boolean readOnly,
      boolean degraded,
      BitmapKind bitmapKind,
      long bitmapChunkBytes,
      int slots,
      int slot,
      long dirtyChunks,
      long neededChunks,
      ImmutableList<MemberStatus> members) {
    this(
        uuid,
        setName,
        sizeSectors,
        events,
        raidDisks,
        readOnly,
        degraded,
        0,
        bitmapKind,
        bitmapChunkBytes,
        slots,
        slot,
        dirtyChunks,
        neededChunks,
        members);
  }

  /**
   * The status of one member.
   *
   * @param role the member's role, or -1 for spares and faulty members
   * @param state the member's state; see {@link MemberState}
   * @param readErrors the number of read errors since assembly
   * @param badSectors the number of sectors in the member's bad-block log; these sectors are read
   *     from other members
   * @param deviceUuid the disk's own UUID
   */
  public record MemberStatus(
      String disk,
      int devNumber,
      int role,
      MemberState state,
      int readErrors,
      long badSectors,
      boolean writeMostly,
      UUID deviceUuid) {}
}

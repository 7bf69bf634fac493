package io.mirrorctl.node.daemon;

import com.fasterxml.jackson.annotation.JsonInclude;
import java.util.List;
import java.util.Optional;
import java.util.OptionalLong;

/**
 * An array as {@code detail} shows it; the names are the keys of its JSON.
 *
 * @param name under which this node knows it
 * @param setName the name in the superblocks
 * @param state clean, active, degraded, resyncing, recovering or failed
 * @param logicalBlockBytes as the superblocks record it; 0, and left out for the sake of older
 *     readers, if they do not
 * @param slots of the bitmap that somebody has
 * @param notices what assembly found worth saying, and what the node's configuration lacks to find
 *     the array so again
 * @param checksums empty, and left out for the sake of older readers, if the array has none
 */
public record ArrayDetail(
    String name,
    String setName,
    String uuid,
    String level,
    long sizeBytes,
    String state,
    boolean readOnly,
    long events,
    int raidDisks,
    @JsonInclude(JsonInclude.Include.NON_DEFAULT) int logicalBlockBytes,
    Bitmap bitmap,
    List<Member> members,
    List<Slot> slots,
    @JsonInclude(JsonInclude.Include.ALWAYS) Optional<SyncState> sync,
    List<String> notices,
    @JsonInclude(JsonInclude.Include.NON_ABSENT) Optional<ChecksumState> checksums) {

  /** Of an array without checksums. */
  public ArrayDetail(
      String name,
      String setName,
      String uuid,
      String level,
      long sizeBytes,
      String state,
      boolean readOnly,
      long events,
      int raidDisks,
      int logicalBlockBytes,
      Bitmap bitmap,
      List<Member> members,
      List<Slot> slots,
      Optional<SyncState> sync,
      List<String> notices) {
    this(
        name,
        setName,
        uuid,
        level,
        sizeBytes,
        state,
        readOnly,
        events,
        raidDisks,
        logicalBlockBytes,
        bitmap,
        members,
        slots,
        sync,
        notices,
        Optional.empty());
  }

  /**
   * The checksums of an array.
   *
   * @param coveredBytes how much of the array has them; the rest gets them in the background
   * @param verifyReads all, cached, or none on a shared array
   * @param unresolvedBlocks how often a block of 4096 bytes matched its checksum on no disk, on
   *     this node since assembly
   */
  public record ChecksumState(long coveredBytes, String verifyReads, long unresolvedBlocks) {}

  /** The write-intent bitmap; its kind is clustered, internal or none. */
  public record Bitmap(String kind, long chunkBytes) {}

  /**
   * A disk.
   *
   * @param index its role; -1 for spares and faulty disks
   * @param state in-sync, recovering, replacing, spare or faulty
   * @param readErrors since assembly
   * @param badBytes in its bad-block log: they are read and written elsewhere
   * @param cause why it is faulty
   * @param wrongBlocks of 4096 bytes that did not match their checksums while another disk did, on
   *     this node since assembly; 0 is left out for the sake of older readers
   */
  @JsonInclude(JsonInclude.Include.NON_ABSENT)
  public record Member(
      int index,
      String path,
      String state,
      int readErrors,
      long badBytes,
      boolean writeMostly,
      Optional<String> cause,
      @JsonInclude(JsonInclude.Include.NON_DEFAULT) long wrongBlocks) {

    /** Without wrong blocks. */
    public Member(
        int index,
        String path,
        String state,
        int readErrors,
        long badBytes,
        boolean writeMostly,
        Optional<String> cause) {
      this(index, path, state, readErrors, badBytes, writeMostly, cause, 0);
    }
  }

  /**
   * A slot of the bitmap and the node that holds it.
   *
   * @param state active, or needs-takeover if that node died or left unfinished work
   * @param dirtyChunks that it may have written; known only of this node's own slot
   */
  @JsonInclude(JsonInclude.Include.ALWAYS)
  public record Slot(int slot, String node, String state, OptionalLong dirtyChunks) {}
}

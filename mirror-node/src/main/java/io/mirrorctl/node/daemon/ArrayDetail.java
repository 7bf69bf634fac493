package io.mirrorctl.node.daemon;

import com.fasterxml.jackson.annotation.JsonInclude;
import io.mirrorctl.core.env.Api;
import java.util.List;
import java.util.Optional;
import java.util.OptionalLong;

/**
 * The state of an array as shown by {@code detail}. The names of the record components are the JSON
 * keys.
 *
 * @param name the name under which this node knows the array
 * @param setName the name in the superblocks
 * @param state clean, active, incomplete, degraded, resyncing, recovering or failed
 * @param logicalBlockBytes the logical block size recorded in the superblocks, or 0 if the
 *     superblocks record no size. The JSON omits a value of 0 for compatibility with older readers
 * @param slots the bitmap slots that are in use
 * @param notices noteworthy findings from assembly. The list also names any settings that the
 *     node's configuration needs in order to repeat this assembly
 * @param checksums the state of the checksums; empty if the array has no checksums. The JSON omits
 *     an empty value for compatibility with older readers
 */
@Api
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

  /** Creates the details of an array without checksums. */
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
   * The state of an array's checksums.
   *
   * @param coveredBytes the number of bytes that have checksums; the remaining checksums are
   *     computed in the background
   * @param verifyReads {@code all}; a node of release 0.6 can report {@code cached}
   * @param unresolvedBlocks the number of times that this node has found no copy of a 4096-byte
   *     block that matches its checksum, counted since assembly
   */
  public record ChecksumState(long coveredBytes, String verifyReads, long unresolvedBlocks) {}

  /**
   * The write-intent bitmap of an array. The {@code kind} is {@code clustered}, {@code internal} or
   * {@code none}.
   */
  public record Bitmap(String kind, long chunkBytes) {}

  /**
   * A member disk of an array.
   *
   * @param index the member's role, or -1 for spares and faulty disks
   * @param state in-sync, recovering, replacing, spare or faulty
   * @param readErrors the number of read errors since assembly
   * @param badBytes the number of bytes in the member's bad-block log; I/O to those bytes uses the
   *     other members
   * @param cause the reason why the member is faulty
   * @param wrongBlocks the number of 4096-byte blocks that failed checksum verification on this
   *     disk but passed on another disk. This node counts the blocks from the time of assembly. The
   *     JSON omits a value of 0 for compatibility with older readers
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

    /** Creates a member without checksum errors. */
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
   * A bitmap slot and the node that holds it.
   *
   * @param state active, or needs-takeover if that node died or left unfinished work
   * @param dirtyChunks the number of chunks that the node may have written; known only for this
   *     node's own slot
   */
  @JsonInclude(JsonInclude.Include.ALWAYS)
  public record Slot(int slot, String node, String state, OptionalLong dirtyChunks) {}
}

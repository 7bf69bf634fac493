package io.mirrorctl.core.array.internal.integrity;

import io.mirrorctl.core.array.internal.member.MirrorLeg;
import io.mirrorctl.core.checksum.BlockChecksums;
import java.nio.ByteBuffer;
import java.util.Collections;
import java.util.Map;
import java.util.Optional;

/**
 * The rules that select the source among the copies of one block. Resync, rebuild, grow, read
 * repair, verified reads, {@code check --mend} and {@code repair} all use these rules.
 *
 * <p>The rules maintain invariant I15: data that matches its checksum is never overwritten by data
 * that does not, unless a client may have written the block since the checksum was computed.
 *
 * <ol>
 *   <li>A copy that matches a valid checksum wins, whichever member holds it.
 *   <li>Otherwise, if a client may have read the block, the copy on the member that serves reads
 *       wins (I10).
 *   <li>Otherwise, the copy that a majority of the in-sync members hold wins. Without a majority, a
 *       copy that matches the last known checksum wins, and failing that, the copy on the member
 *       that serves reads.
 * </ol>
 *
 * <p>Only the first rule proves that the chosen copy is correct. The other rules preserve flushed
 * writes only because every in-sync member has those writes, so these rules must never be applied
 * to a member that is being rebuilt.
 */
final class RepairSourceSelector {
  private RepairSourceSelector() {}

  /**
   * Returns a member whose copy matches the checksum; empty if none does or there is no checksum.
   */
  static Optional<MirrorLeg> matching(Map<MirrorLeg, ByteBuffer> copies, int checksum) {
    return copies.keySet().stream()
        .filter(leg -> BlockChecksums.of(0, copies.get(leg)).get(0) == checksum)
        .findFirst();
  }

  /**
   * Chooses among the copies of in-sync members when no valid checksum decides.
   *
   * @param reader the member that serves reads of the block
   * @param lastKnown a checksum that a later write may have superseded
   */
  static MirrorLeg withoutProof(
      Map<MirrorLeg, ByteBuffer> copies, MirrorLeg reader, int lastKnown, boolean mayHaveBeenRead) {
    if (mayHaveBeenRead) {
      return reader;
    }
    return majority(copies).or(() -> matching(copies, lastKnown)).orElse(reader);
  }

  private static Optional<MirrorLeg> majority(Map<MirrorLeg, ByteBuffer> copies) {
    return copies.keySet().stream()
        .filter(leg -> 2 * Collections.frequency(copies.values(), copies.get(leg)) > copies.size())
        .findFirst();
  }
}
